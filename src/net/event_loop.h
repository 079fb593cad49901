#pragma once

#include <absl/container/flat_hash_set.h>
#include <absl/functional/function_ref.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "base/request_thread.h"
#include "base/runtime.h"
#include "net/timer.h"

namespace boost::asio {
class io_context;
}

namespace vectron::net {

// Base class for connections of any protocol. An EventLoop owns the connection while it is open.
// Use it only on that loop's thread.
class Connection : public std::enable_shared_from_this<Connection> {
 public:
  virtual ~Connection() = default;

  // Closes gracefully. A server connection first finishes its current requests.
  virtual void Drain() { Close(); }
  // Closes immediately and removes the connection from its loop. Idempotent.
  virtual void Close() = 0;

 protected:
  template <typename Derived>
  static std::shared_ptr<Derived> SharedFromThis(Derived* self) {
    return std::static_pointer_cast<Derived>(self->shared_from_this());
  }
};

// An Asio io_context and the one thread that runs it. All I/O of a connection happens on its loop's
// thread, and other threads use Post to run code there. Thread-safe, except where noted.
class EventLoop final : public RequestThread {
 public:
  struct Options {
    std::string name;
    ThreadPriority priority = ThreadPriority::kNormal;
    // If a task or I/O callback throws (most likely std::bad_alloc), log the exception and continue
    // instead of terminating the process.
    bool catches_exceptions = false;
    // Whether the loop is its thread's RequestThread::Current. A shared_ptr must then own it.
    bool serves_requests = false;
  };

  // The clock of `runtime` must be the real one, because Asio's timers use that.
  // Returns INTERNAL if the loop's file descriptors cannot be created.
  static StatusOr<std::unique_ptr<EventLoop>> Start(Runtime* runtime, const Options& options);
  // Stops the loop if it is still running.
  ~EventLoop();
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  // Runs `task` on the loop thread, in posting order. The task must not block. A burst of posts
  // wakes the thread only once. If the loop has stopped, drops the task and returns false.
  bool Post(Task task) override;
  bool PostAfter(Duration delay, Task task);
  // Like Post, but runs `task` immediately if called on the loop thread.
  bool Dispatch(Task task);
  bool IsLoopThread() const;

  // The next four methods block, so they must not be called on the loop thread.

  // Like Post, but returns after the task has run.
  void RunAndWait(absl::FunctionRef<void()> task);
  void ForEachConnection(absl::FunctionRef<void(Connection&)> visit);
  // Returns when all connections have closed, or at `deadline`.
  void WaitForConnectionsToClose(TimePoint deadline);
  // Closes all connections, runs posted tasks, drops delayed tasks, and joins the thread.
  // Idempotent.
  void Stop();

  // Loop thread only.
  void Add(std::shared_ptr<Connection> connection);
  void Remove(const std::shared_ptr<Connection>& connection);
  // Returns whether other tasks wait for the running one. A task that is posted from an I/O
  // callback runs after the callbacks of all other sockets that were ready at the same time.
  bool HasWaitingTasks() const { return waiting_task_count_ > 0; }

  Runtime& runtime() const { return runtime_; }
  TimePoint Now() const { return runtime_.Now(); }
  boost::asio::io_context& io() { return *io_; }

 private:
  EventLoop(Runtime* runtime, const Options& options);

  void Run();
  void RunCatchingExceptions(absl::FunctionRef<void()> work) const;
  void RunTasks();
  void RunDelayed();
  std::vector<std::shared_ptr<Connection>> Connections();

  Runtime& runtime_;
  const Options options_;
  const std::unique_ptr<boost::asio::io_context> io_;

  Mutex mutex_;
  CondVar state_changed_;
  std::vector<Task> tasks_ ABSL_GUARDED_BY(mutex_);
  bool is_scheduled_ ABSL_GUARDED_BY(mutex_) = false;  // RunTasks is queued or running.
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  absl::flat_hash_set<std::shared_ptr<Connection>> connections_ ABSL_GUARDED_BY(mutex_);

  // Accessed only by the loop thread.
  std::vector<Task> running_tasks_;
  size_t waiting_task_count_ = 0;  // Those of `running_tasks_` that have not started.
  std::multimap<TimePoint, Task> delayed_tasks_;
  std::optional<Timer> timer_;  // For `delayed_tasks_`. Empty once the loop is stopping.

  Thread thread_;  // Declared last because it uses the other members.
};

}  // namespace vectron::net
