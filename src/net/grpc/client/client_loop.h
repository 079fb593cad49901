#pragma once

#include <absl/container/flat_hash_map.h>

#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/mutex.h"
#include "base/thread.h"
#include "net/grpc/client/client_connection.h"
#include "net/owned_fd.h"

namespace vectron::net {

// An epoll event loop for client connections. Its thread receives responses and runs the callbacks
// of calls. Thread-safe, except for methods marked as loop thread only.
class ClientLoop {
 public:
  struct Options {
    std::string name;
    ThreadPriority priority = ThreadPriority::kNormal;
  };

  // Returns INTERNAL if the loop's file descriptors cannot be set up.
  static StatusOr<std::unique_ptr<ClientLoop>> Start(const Options& options);
  // Stops the loop if it is still running.
  ~ClientLoop();
  ClientLoop(const ClientLoop&) = delete;
  ClientLoop& operator=(const ClientLoop&) = delete;

  // Fails all calls, runs posted tasks, drops delayed tasks, and joins the thread. Idempotent. Must
  // not be called from the loop thread.
  void Stop();

  // Runs `task` on the loop thread, in posting order. The task must not block. If the loop has
  // stopped, drops the task and returns false.
  bool Post(std::function<void()> task);
  bool PostAfter(Duration delay, std::function<void()> task);
  bool IsThisThread() const;

  // Used by ClientConnection -----------------------------------------------

  // Loop thread only.
  Status Add(std::shared_ptr<ClientConnection> connection);
  void Close(ClientConnection* connection);
  void ScheduleFlush(ClientConnection* connection);
  // Sets whether epoll reports writability for the connection. Thread-safe.
  void Watch(ClientConnection* connection, bool writable);
  // Queues events for delivery on the loop thread. Never runs callbacks inline, so the caller may
  // hold locks that they take. Thread-safe.
  void Dispatch(ClientEvents events);
  // Called when a call with a deadline or a cancellation flag starts.
  void OnPolledCall();

 private:
  ClientLoop(const Options& options, OwnedFd poll, OwnedFd wake);

  void Run();
  void Wake();
  Duration TimeToSleep(TimePoint now);
  void RunTasks();
  void RunTimers(TimePoint now);
  void OnTick(TimePoint now);
  void CloseAll();
  void FlushAll();
  void DeliverEvents();

  const OwnedFd poll_;
  const OwnedFd wake_;  // An eventfd.

  Mutex mutex_;
  std::vector<std::function<void()>> tasks_ ABSL_GUARDED_BY(mutex_);
  bool stops_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;

  // Number of calls with a deadline or a cancellation flag. The loop ticks faster while it is
  // nonzero.
  std::atomic<int64_t> polled_calls_{0};
  std::atomic<bool> is_idle_{false};

  // Accessed only by the loop thread.
  absl::flat_hash_map<ClientConnection*, std::shared_ptr<ClientConnection>> connections_;
  std::vector<ClientConnection*> flush_queue_;
  std::deque<ClientEvent> events_;
  std::multimap<TimePoint, std::function<void()>> timers_;
  Duration idle_tick_;
  TimePoint next_tick_;
  TimePoint fast_tick_until_;
  Thread thread_;  // Declared last because it uses the other members.
};

}  // namespace vectron::net
