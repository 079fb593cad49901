#include "net/event_loop.h"

#include <fmt/format.h>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <exception>
#include <utility>

#include "base/check.h"
#include "base/logging.h"

namespace vectron::net {
namespace {

// Tasks can post further tasks, which form the next batch. At most this many batches run before the
// sockets are polled again. That is enough to handle a request and send its response.
constexpr int kTaskBatchesBetweenPolls = 4;

thread_local const EventLoop* this_loop = nullptr;

}  // namespace

StatusOr<std::unique_ptr<EventLoop>> EventLoop::Start(Runtime* runtime, const Options& options) {
  try {
    return std::unique_ptr<EventLoop>(new EventLoop(runtime, options));
  } catch (const std::exception& error) {
    return Internal(fmt::format("cannot start event loop {}: {}", options.name, error.what()));
  }
}

EventLoop::EventLoop(Runtime* runtime, const Options& options)
    : runtime_(*runtime),
      options_(options),
      io_(std::make_unique<boost::asio::io_context>(/*concurrency_hint=*/1)),
      timer_(std::in_place, this, [this](TimePoint) { RunDelayed(); }),
      thread_(runtime->StartThread(options.name, options.priority, [this] { Run(); })) {}

EventLoop::~EventLoop() { Stop(); }

bool EventLoop::IsLoopThread() const { return this_loop == this; }

bool EventLoop::Post(Task task) {
  {
    MutexLock lock(mutex_);
    if (is_stopped_) return false;
    tasks_.push_back(std::move(task));
    if (std::exchange(is_scheduled_, true)) return true;
  }
  boost::asio::post(*io_, [this] { RunTasks(); });
  return true;
}

bool EventLoop::PostAfter(Duration delay, Task task) {
  return Post([this, when = Now() + delay, task = std::move(task)]() mutable {
    if (!timer_.has_value()) return;
    delayed_tasks_.emplace(when, std::move(task));
    timer_->Set(delayed_tasks_.begin()->first);
  });
}

bool EventLoop::Dispatch(Task task) {
  if (!IsLoopThread()) return Post(std::move(task));
  task();
  return true;
}

void EventLoop::RunAndWait(absl::FunctionRef<void()> task) {
  VECTRON_CHECK(!IsLoopThread());
  bool is_done = false;
  if (!Post([task] { task(); })) return;
  const bool is_posted = Post([&] {
    MutexLock lock(mutex_);
    is_done = true;
    state_changed_.NotifyAll();
  });
  MutexLock lock(mutex_);
  while (is_posted && !is_done) state_changed_.Wait(mutex_);
}

void EventLoop::ForEachConnection(absl::FunctionRef<void(Connection&)> visit) {
  RunAndWait([&] {
    for (const auto& connection : Connections()) visit(*connection);
  });
}

void EventLoop::WaitForConnectionsToClose(TimePoint deadline) {
  MutexLock lock(mutex_);
  while (!connections_.empty()) {
    if (!state_changed_.WaitUntil(mutex_, runtime_, deadline)) return;
  }
}

void EventLoop::Stop() {
  Post([this] { io_->stop(); });
  thread_.Join();
}

void EventLoop::Add(std::shared_ptr<Connection> connection) {
  MutexLock lock(mutex_);
  connections_.insert(std::move(connection));
}

void EventLoop::Remove(const std::shared_ptr<Connection>& connection) {
  MutexLock lock(mutex_);
  connections_.erase(connection);
  if (connections_.empty()) state_changed_.NotifyAll();
}

std::vector<std::shared_ptr<Connection>> EventLoop::Connections() {
  MutexLock lock(mutex_);
  return {connections_.begin(), connections_.end()};
}

void EventLoop::Run() {
  this_loop = this;
  if (options_.serves_requests) MakeCurrent();
  const auto work = boost::asio::make_work_guard(*io_);
  while (!io_->stopped()) RunCatchingExceptions([this] { io_->run(); });
  timer_.reset();
  delayed_tasks_.clear();
  // Callbacks that run during shutdown may post more tasks and open more connections.
  for (;;) {
    io_->restart();
    for (const auto& connection : Connections()) connection->Close();
    RunCatchingExceptions([this] { io_->poll(); });
    MutexLock lock(mutex_);
    is_stopped_ = !is_scheduled_ && connections_.empty();
    if (is_stopped_) return;
  }
}

void EventLoop::RunCatchingExceptions(absl::FunctionRef<void()> work) const {
  if (!options_.catches_exceptions) return work();
  try {
    work();
  } catch (const std::exception& error) {
    VECTRON_LOG_ERROR("uncaught exception in event loop {}: {}", options_.name, error.what());
  }
}

void EventLoop::RunTasks() {
  for (int batch = 0;; ++batch) {
    {
      MutexLock lock(mutex_);
      is_scheduled_ = !tasks_.empty();
      if (!is_scheduled_) return;
      if (batch == kTaskBatchesBetweenPolls) break;
      std::swap(running_tasks_, tasks_);
    }
    waiting_task_count_ = running_tasks_.size();
    for (Task& task : running_tasks_) {
      --waiting_task_count_;
      RunCatchingExceptions([&] { std::exchange(task, nullptr)(); });
    }
    running_tasks_.clear();
  }
  boost::asio::post(*io_, [this] { RunTasks(); });
}

void EventLoop::RunDelayed() {
  const TimePoint now = Now();
  while (!delayed_tasks_.empty() && delayed_tasks_.begin()->first <= now) {
    Post(std::move(delayed_tasks_.extract(delayed_tasks_.begin()).mapped()));
  }
  if (!delayed_tasks_.empty()) timer_->Set(delayed_tasks_.begin()->first);
}

}  // namespace vectron::net
