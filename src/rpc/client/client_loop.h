#pragma once

#include <absl/container/flat_hash_map.h>

#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/error.h"
#include "common/mutex.h"
#include "common/thread.h"
#include "rpc/client/client_connection.h"
#include "rpc/owned_fd.h"

namespace vectron::rpc {

// A thread that receives what servers answer over the connections to them, and tells the calls.
// Thread-safe, but for what is said of the loop's thread.
class ClientLoop {
 public:
  struct Options {
    std::string name;
    ThreadPriority priority = ThreadPriority::kNormal;
  };

  // INTERNAL if the system does not give what a loop needs.
  static StatusOr<std::unique_ptr<ClientLoop>> Start(const Options& options);
  // Stops, if that was not done.
  ~ClientLoop();
  ClientLoop(const ClientLoop&) = delete;
  ClientLoop& operator=(const ClientLoop&) = delete;

  // Breaks all calls, runs what was posted, drops what is to run later, joins the thread.
  // Idempotent; not from the loop's thread.
  void Stop();

  // Runs `task`, which must not block, on the loop's thread; in order. False once it has stopped:
  // the task is dropped.
  bool Post(std::function<void()> task);
  bool PostAfter(Duration delay, std::function<void()> task);
  bool IsThisThread() const;

  // For its connections ----------------------------------------------------

  // On the loop's thread.
  Status Add(std::shared_ptr<ClientConnection> connection);
  void Close(ClientConnection* connection);
  void SettleLater(ClientConnection* connection);
  // Any thread. `room`: the socket took no more, tell when it does.
  void Watch(ClientConnection* connection, bool room);
  // Any thread, also with locks held that calls take: they are told a little later.
  void Tell(ClientEvents events);
  // A call has begun whose caller may cease to wait.
  void OnWatchedCall();

 private:
  ClientLoop(const Options& options, OwnedFd poll, OwnedFd wake);

  void Run();
  void Wake();
  Duration TimeToSleep(TimePoint now);
  void RunTasks();
  void RunTimers(TimePoint now);
  void OnTick(TimePoint now);
  void CloseAll();
  void SettleAll();
  void TellCalls();

  const OwnedFd poll_;
  const OwnedFd wake_;  // an eventfd

  Mutex mutex_;
  std::vector<std::function<void()>> tasks_ ABSL_GUARDED_BY(mutex_);
  bool stops_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;

  // Calls whose callers may cease to wait: they are looked at often.
  std::atomic<int64_t> watched_calls_{0};
  std::atomic<bool> dozes_{false};

  // Of the thread.
  absl::flat_hash_map<ClientConnection*, std::shared_ptr<ClientConnection>> connections_;
  std::vector<ClientConnection*> unsettled_;
  std::deque<ClientEvent> events_;
  std::multimap<TimePoint, std::function<void()>> timers_;
  Duration idle_tick_;
  TimePoint next_tick_;
  TimePoint watched_until_;
  Thread thread_;  // last: it uses the rest
};

}  // namespace vectron::rpc
