#include "net/grpc/client/client_loop.h"

#include <fmt/format.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/check.h"
#include "base/logging.h"

namespace vectron::net {
namespace {

using std::chrono::milliseconds;

constexpr size_t kReceiveBytes = 256 << 10;
constexpr int kEventsPerTurn = 64;
// Tick period while calls are polled. Bounds how late a deadline or cancellation is noticed.
constexpr milliseconds kTick{10};
constexpr milliseconds kIdleTickMax{250};
// The loop keeps the fast tick for this long after the last polled call, expecting another one.
constexpr milliseconds kIdleAfter{200};
// A tick this late means that the loop was stalled, so it must not count against the servers.
constexpr milliseconds kStallThreshold{200};

thread_local const ClientLoop* this_loop = nullptr;

}  // namespace

StatusOr<std::unique_ptr<ClientLoop>> ClientLoop::Start(const Options& options) {
  OwnedFd poll(epoll_create1(EPOLL_CLOEXEC));
  OwnedFd wake(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  epoll_event event{.events = EPOLLIN, .data = {.ptr = nullptr}};
  if (!poll || !wake || epoll_ctl(poll.get(), EPOLL_CTL_ADD, wake.get(), &event) != 0) {
    return Internal(
        fmt::format("cannot set up the gRPC client event loop: {}", std::strerror(errno)));
  }
  return std::unique_ptr<ClientLoop>(new ClientLoop(options, std::move(poll), std::move(wake)));
}

ClientLoop::ClientLoop(const Options& options, OwnedFd poll, OwnedFd wake)
    : poll_(std::move(poll)),
      wake_(std::move(wake)),
      idle_tick_(kIdleTickMax),
      next_tick_(SystemClock().Now()),
      fast_tick_until_(next_tick_),
      thread_(options.name, options.priority, [this] { Run(); }) {}

ClientLoop::~ClientLoop() { Stop(); }

void ClientLoop::Stop() {
  {
    MutexLock lock(mutex_);
    stops_ = true;
  }
  Wake();
  thread_.Join();
}

bool ClientLoop::IsThisThread() const { return this_loop == this; }

void ClientLoop::Wake() { eventfd_write(wake_.get(), 1); }

bool ClientLoop::Post(std::function<void()> task) {
  {
    MutexLock lock(mutex_);
    if (is_stopped_) return false;
    tasks_.push_back(std::move(task));
    if (tasks_.size() > 1) return true;
  }
  if (!IsThisThread()) Wake();
  return true;
}

bool ClientLoop::PostAfter(Duration delay, std::function<void()> task) {
  const TimePoint when = SystemClock().Now() + delay;
  return Post(
      [this, when, task = std::move(task)]() mutable { timers_.emplace(when, std::move(task)); });
}

// Connections ------------------------------------------------------------------

Status ClientLoop::Add(std::shared_ptr<ClientConnection> connection) {
  epoll_event event{.events = EPOLLIN | EPOLLOUT, .data = {.ptr = connection.get()}};
  if (epoll_ctl(poll_.get(), EPOLL_CTL_ADD, connection->fd(), &event) != 0) {
    return Internal(
        fmt::format("cannot add a connection to the event loop: {}", std::strerror(errno)));
  }
  const ClientConnectionOptions& options = connection->options();
  const milliseconds shortest =
      std::min({options.connect_timeout, options.keepalive_interval, options.keepalive_timeout});
  idle_tick_ = std::clamp<Duration>(shortest / 4, milliseconds(1), idle_tick_);
  next_tick_ = std::min(next_tick_, SystemClock().Now() + idle_tick_);
  ClientConnection* const added = connection.get();
  connections_.emplace(added, std::move(connection));
  return OkStatus();
}

void ClientLoop::Watch(ClientConnection* connection, bool writable) {
  epoll_event event{.events = EPOLLIN, .data = {.ptr = connection}};
  if (writable) event.events |= EPOLLOUT;
  // This fails only if the connection was already removed.
  epoll_ctl(poll_.get(), EPOLL_CTL_MOD, connection->fd(), &event);
}

void ClientLoop::ScheduleFlush(ClientConnection* connection) {
  if (connection->needs_flush || !connections_.contains(connection)) return;
  connection->needs_flush = true;
  flush_queue_.push_back(connection);
}

void ClientLoop::FlushAll() {
  while (!flush_queue_.empty()) {
    ClientConnection* const connection = flush_queue_.back();
    flush_queue_.pop_back();
    connection->needs_flush = false;
    if (!connection->FlushDeferred()) Close(connection);
  }
}

void ClientLoop::Close(ClientConnection* connection) {
  const auto found = connections_.find(connection);
  if (found == connections_.end()) return;
  epoll_ctl(poll_.get(), EPOLL_CTL_DEL, connection->fd(), nullptr);
  if (connection->needs_flush) std::erase(flush_queue_, connection);
  const std::shared_ptr<ClientConnection> closed = std::move(found->second);
  connections_.erase(found);
  closed->Close();
}

void ClientLoop::CloseAll() {
  while (!connections_.empty()) Close(connections_.begin()->first);
}

// Calls --------------------------------------------------------------------------

void ClientLoop::OnPolledCall() {
  polled_calls_.fetch_add(1);
  if (is_idle_.load() && is_idle_.exchange(false)) Wake();
}

void ClientLoop::Dispatch(ClientEvents events) {
  if (events.empty()) return;
  const auto add = [this](ClientEvents added) {
    for (ClientEvent& event : added) events_.push_back(std::move(event));
  };
  if (IsThisThread()) return add(std::move(events));
  auto shared = std::make_shared<ClientEvents>(std::move(events));
  Post([add, shared] { add(std::move(*shared)); });
}

void ClientLoop::DeliverEvents() {
  while (!events_.empty()) {
    ClientEvent event = std::move(events_.front());
    events_.pop_front();
    if (!event.end.has_value()) {
      event.call->OnMessage(std::move(event.message));
      continue;
    }
    if (event.call->NeedsPolling()) polled_calls_.fetch_sub(1);
    event.call->OnEnd(*std::move(event.end));
  }
}

// Event loop -----------------------------------------------------------------------

void ClientLoop::Run() {
  this_loop = this;
  std::vector<char> buffer(kReceiveBytes);
  std::array<epoll_event, kEventsPerTurn> ready;
  for (;;) {
    const Duration sleep = TimeToSleep(SystemClock().Now());
    const auto timeout = std::chrono::ceil<milliseconds>(sleep).count();
    const int count =
        epoll_wait(poll_.get(), ready.data(), kEventsPerTurn, static_cast<int>(timeout));
    is_idle_.store(false);
    for (int i = 0; i < count; ++i) {
      const epoll_event& event = ready[static_cast<size_t>(i)];
      if (event.data.ptr == nullptr) {
        eventfd_t ignored = 0;
        eventfd_read(wake_.get(), &ignored);
        continue;
      }
      auto* connection = static_cast<ClientConnection*>(event.data.ptr);
      if (!connection->OnReady(event.events, buffer)) Close(connection);
    }
    RunTasks();
    const TimePoint now = SystemClock().Now();
    RunTimers(now);
    // Check timeouts only after reading the sockets, so that unread data is not mistaken for a
    // timeout.
    if (now >= next_tick_) OnTick(now);
    DeliverEvents();
    FlushAll();
    bool is_last = false;
    {
      MutexLock lock(mutex_);
      is_last = stops_;
    }
    if (is_last) break;
  }
  // Callbacks that run during shutdown may post more work.
  for (;;) {
    const auto dropped = std::exchange(timers_, {});
    CloseAll();
    DeliverEvents();
    {
      MutexLock lock(mutex_);
      is_stopped_ = tasks_.empty() && events_.empty() && connections_.empty() && timers_.empty();
      if (is_stopped_) return;
    }
    RunTasks();
  }
}

Duration ClientLoop::TimeToSleep(TimePoint now) {
  {
    MutexLock lock(mutex_);
    if (!tasks_.empty()) return Duration::zero();
  }
  if (!events_.empty() || !flush_queue_.empty()) return Duration::zero();
  // A thread that starts a polled call while the loop is idle wakes it.
  is_idle_.store(now >= fast_tick_until_ && polled_calls_.load() == 0);
  if (polled_calls_.load() != 0) next_tick_ = std::min<TimePoint>(next_tick_, now + kTick);
  TimePoint until = next_tick_;
  if (!timers_.empty()) until = std::min(until, timers_.begin()->first);
  return std::max(until - now, Duration::zero());
}

void ClientLoop::RunTasks() {
  std::vector<std::function<void()>> tasks;
  {
    MutexLock lock(mutex_);
    std::swap(tasks, tasks_);
  }
  for (const auto& task : tasks) task();
}

void ClientLoop::RunTimers(TimePoint now) {
  while (!timers_.empty() && timers_.begin()->first <= now) {
    const std::function<void()> task = std::move(timers_.begin()->second);
    timers_.erase(timers_.begin());
    task();
  }
}

void ClientLoop::OnTick(TimePoint now) {
  const bool loop_stalled = now - next_tick_ > kStallThreshold;
  if (polled_calls_.load() != 0) fast_tick_until_ = now + kIdleAfter;
  next_tick_ = now + (now < fast_tick_until_ ? std::min<Duration>(kTick, idle_tick_) : idle_tick_);
  std::vector<ClientConnection*> expired;
  for (const auto& [connection, owner] : connections_) {
    if (!connection->OnTick(now, loop_stalled)) expired.push_back(connection);
  }
  for (ClientConnection* connection : expired) Close(connection);
}

}  // namespace vectron::net
