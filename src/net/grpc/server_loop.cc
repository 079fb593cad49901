#include "net/grpc/server_loop.h"

#include <fmt/format.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/check.h"
#include "base/logging.h"
#include "net/grpc/status.h"

namespace vectron::net {
namespace {

using std::chrono::milliseconds;

constexpr size_t kReceiveBytes = 256 << 10;
constexpr int kEventsPerTurn = 64;
// Maximum call events dispatched before the sockets are polled again.
constexpr int kCallEventsPerTurn = 256;
// Maximum iterations by which a tick is postponed while sockets still have unread data.
constexpr int kTurnsWithoutTickMax = 16;
// Decoding runs at about 1 GB/s, so a larger message would delay other calls by tens of
// microseconds.
constexpr size_t kLargeBytes = 64 << 10;
constexpr milliseconds kTickPeriodMax{250};
// How long an idle client has to close its connection during shutdown.
constexpr milliseconds kClientCloseTimeout{1'000};

thread_local const ServerLoop* this_loop = nullptr;

class UnknownMethod final : public CallHandler {
 public:
  void OnStart(ServerCall* call) override {
    call->Finish(ToGrpcStatus(MakeError(
        Reason::kUnknownRoute, fmt::format("unknown method {}", call->method().substr(0, 256)))));
  }
  void OnRead(bool /*ok*/, bool /*may_run_inline*/) override {}
};

// Returns a period short enough for all of the timeouts.
milliseconds TickPeriod(const Http2ConnectionOptions& options) {
  const milliseconds shortest =
      std::min({options.keepalive_interval, options.keepalive_timeout, options.handshake_timeout,
                options.idle_timeout, options.request_timeout});
  return std::clamp(shortest / 4, milliseconds(1), kTickPeriodMax);
}

}  // namespace

ServerLoop::ServerLoop(const std::string& name, const Environment& environment,
                       ThreadPriority priority)
    : name_(name),
      environment_(environment),
      priority_(priority),
      tick_period_(TickPeriod(environment.connections)),
      poll_(epoll_create1(EPOLL_CLOEXEC)),
      wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
      timer_(timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK)) {}

ServerLoop::~ServerLoop() { Stop(); }

Status ServerLoop::Start() {
  for (const OwnedFd* fd : {&wake_, &timer_}) {
    epoll_event event{.events = EPOLLIN, .data = {.ptr = const_cast<OwnedFd*>(fd)}};
    if (epoll_ctl(poll_.get(), EPOLL_CTL_ADD, fd->get(), &event) != 0) {
      return Internal(fmt::format("cannot set up the gRPC event loop: {}", std::strerror(errno)));
    }
  }
  thread_ = std::make_unique<Thread>(name_, priority_, [this] { Run(); });
  return OkStatus();
}

void ServerLoop::Add(AdmittedSocket socket) {
  PostToInbox([&](Inbox& inbox) { inbox.sockets.push_back(std::move(socket)); });
}

void ServerLoop::Drain() {
  if (thread_ == nullptr) return;
  PostToInbox([](Inbox& inbox) { inbox.drains = true; });
  MutexLock lock(mutex_);
  while (!is_drained_) drained_cond_.Wait(mutex_);
}

void ServerLoop::AbortCalls() {
  PostToInbox([](Inbox& inbox) { inbox.aborts_calls = true; });
}

void ServerLoop::Stop() {
  if (thread_ == nullptr) return;
  PostToInbox([](Inbox& inbox) { inbox.stops = true; });
  thread_->Join();
  thread_ = nullptr;
}

bool ServerLoop::IsThisThread() const { return this_loop == this; }

template <typename Change>
void ServerLoop::PostToInbox(Change&& change) {
  bool is_first = false;
  {
    MutexLock lock(mutex_);
    is_first = inbox_.empty();
    change(inbox_);
  }
  if (is_first) VECTRON_CHECK(eventfd_write(wake_.get(), 1) == 0);
}

void ServerLoop::Dispatch(const CallEvents& events) {
  const bool on_loop_thread = IsThisThread();
  std::vector<CallEvent> elsewhere;
  for (const CallEvent& event : events) {
    if (event.kind == CallEvent::Kind::kClosed) {
      event.call->OnClosed();
    } else {
      on_loop_thread ? events_.push_back(event) : elsewhere.push_back(event);
    }
  }
  if (elsewhere.empty()) return;
  PostToInbox([&](Inbox& inbox) {
    inbox.events.insert(inbox.events.end(), elsewhere.begin(), elsewhere.end());
  });
}

void ServerLoop::Watch(Http2Connection* connection, bool readable, bool writable) {
  epoll_event event{.events = 0, .data = {.ptr = connection}};
  if (readable) event.events |= EPOLLIN;
  if (writable) event.events |= EPOLLOUT;
  // This fails only if the connection has not been added yet or was already removed.
  epoll_ctl(poll_.get(), EPOLL_CTL_MOD, connection->fd(), &event);
}

void ServerLoop::Run() {
  this_loop = this;
  std::vector<char> buffer(kReceiveBytes);
  std::array<epoll_event, kEventsPerTurn> ready;
  while (!stops_ || !connections_.empty()) {
    const int timeout = events_.empty() ? -1 : 0;
    const int count = epoll_wait(poll_.get(), ready.data(), kEventsPerTurn, timeout);
    bool is_woken = false;
    bool ticks = false;
    for (int i = 0; i < count; ++i) {
      const epoll_event& event = ready[static_cast<size_t>(i)];
      if (event.data.ptr == &wake_) {
        is_woken = true;
      } else if (event.data.ptr == &timer_) {
        ticks = true;
      } else {
        auto* connection = static_cast<Http2Connection*>(event.data.ptr);
        if (!connection->OnReady(event.events, buffer)) Close(connection);
      }
    }
    if (is_woken) ProcessInbox();
    // Check timeouts only after reading all ready sockets, so that a busy loop does not make
    // clients look late.
    if (ticks && (count < kEventsPerTurn || ++turns_without_tick_ > kTurnsWithoutTickMax)) OnTick();
    DeliverEvents();
    FlushAll();
  }
}

void ServerLoop::ProcessInbox() {
  eventfd_t ignored = 0;
  eventfd_read(wake_.get(), &ignored);
  Inbox inbox;
  {
    MutexLock lock(mutex_);
    std::swap(inbox, inbox_);
  }
  for (const CallEvent& event : inbox.events) events_.push_back(event);
  for (AdmittedSocket& socket : inbox.sockets) AddConnection(std::move(socket));
  if (inbox.drains) {
    drains_ = true;
    for (const auto& [connection, owner] : connections_) connection->Drain();
    MutexLock lock(mutex_);
    is_drained_ = true;
    drained_cond_.NotifyAll();
  }
  if (inbox.aborts_calls) {
    const grpc::Status cause(grpc::StatusCode::UNAVAILABLE, "the server is shutting down");
    for (const auto& [connection, owner] : connections_) connection->AbortCalls(cause);
  }
  if (inbox.stops) {
    stops_ = true;
    stop_at_ = SystemClock().Now() + kClientCloseTimeout;
  }
}

void ServerLoop::AddConnection(AdmittedSocket socket) {
  if (drains_ || stops_) return;
  auto connection = std::make_shared<Http2Connection>(
      environment_.connections, this, std::move(socket), &environment_.calls->received_bytes);
  epoll_event event{.events = EPOLLIN, .data = {.ptr = connection.get()}};
  if (epoll_ctl(poll_.get(), EPOLL_CTL_ADD, connection->fd(), &event) != 0) {
    VECTRON_LOG_WARN("cannot add a gRPC connection to the event loop: {}", std::strerror(errno));
    return;
  }
  if (connections_.empty()) SetTicking(true);
  Http2Connection* const added = connection.get();
  connections_.emplace(added, std::move(connection));
}

void ServerLoop::SetTicking(bool ticks) {
  const auto period = std::chrono::nanoseconds(ticks ? tick_period_ : milliseconds(0)).count();
  constexpr int64_t kSecond = 1'000'000'000;
  const timespec span{.tv_sec = period / kSecond, .tv_nsec = period % kSecond};
  const itimerspec setting{.it_interval = span, .it_value = span};
  VECTRON_CHECK(timerfd_settime(timer_.get(), 0, &setting, nullptr) == 0);
}

void ServerLoop::OnTick() {
  uint64_t ignored = 0;
  if (read(timer_.get(), &ignored, sizeof(ignored)) < 0) return;
  turns_without_tick_ = 0;
  const TimePoint now = SystemClock().Now();
  const bool is_late = stops_ && now >= stop_at_;
  std::vector<Http2Connection*> expired;
  for (const auto& [connection, owner] : connections_) {
    if (is_late || !connection->OnTick(now)) expired.push_back(connection);
  }
  for (Http2Connection* connection : expired) Close(connection);
}

void ServerLoop::Close(Http2Connection* connection) {
  epoll_ctl(poll_.get(), EPOLL_CTL_DEL, connection->fd(), nullptr);
  connection->Close();
  if (connection->needs_flush) std::erase(flush_queue_, connection);
  connections_.erase(connection);
  if (connections_.empty()) SetTicking(false);
}

void ServerLoop::ScheduleFlush(Http2Connection* connection) {
  if (std::exchange(connection->needs_flush, true)) return;
  flush_queue_.push_back(connection);
}

void ServerLoop::FlushAll() {
  while (!flush_queue_.empty()) {
    Http2Connection* const connection = flush_queue_.back();
    flush_queue_.pop_back();
    connection->needs_flush = false;
    if (!connection->FlushDeferred()) Close(connection);
  }
}

void ServerLoop::DeliverEvents() {
  // Events that the handlers generate are dispatched too, up to the limit.
  for (int delivered = 0; delivered < kCallEventsPerTurn && !events_.empty(); ++delivered) {
    const CallEvent event = events_.front();
    events_.pop_front();
    DeliverEvent(event);
  }
  DeliverMessages();
}

void ServerLoop::DeliverEvent(const CallEvent& event) {
  switch (event.kind) {
    case CallEvent::Kind::kAccepted:
      return Serve(event.call);
    case CallEvent::Kind::kRead:
      return messages_.push_back({event.call, true});
    case CallEvent::Kind::kReadFailed:
      return messages_.push_back({event.call, false});
    case CallEvent::Kind::kWritten:
      return event.call->OnWritten(true);
    case CallEvent::Kind::kWriteFailed:
      return event.call->OnWritten(false);
    case CallEvent::Kind::kClosed:
      return event.call->OnClosed();
    case CallEvent::Kind::kAborted:
      return event.call->OnAborted();
  }
}

void ServerLoop::Serve(ServerCall* call) {
  const auto method = environment_.methods->find(std::string_view(call->method()));
  if (method == environment_.methods->end()) return call->Serve(std::make_shared<UnknownMethod>());
  call->Serve((*method->second)());
}

void ServerLoop::DeliverMessages() {
  for (size_t i = 0; i < messages_.size(); ++i) {
    const Message message = messages_[i];
    const bool is_last = i + 1 == messages_.size();
    // The last handler may do its work inline, so flush the earlier responses first.
    if (is_last && i > 0) FlushAll();
    if (message.ok && message.call->ReadBytes() > kLargeBytes &&
        environment_.decode_pool->TrySubmit(
            [call = message.call] { call->DeliverRead(true, /*may_run_inline=*/false); })) {
      continue;
    }
    message.call->DeliverRead(message.ok, is_last);
  }
  messages_.clear();
}

}  // namespace vectron::net
