#pragma once

#include <absl/container/flat_hash_map.h>

#include <chrono>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/string_map.h"
#include "base/thread.h"
#include "base/thread_pool.h"
#include "net/grpc/http2_connection.h"
#include "net/grpc/server_call.h"
#include "net/grpc/service.h"
#include "net/owned_fd.h"

namespace vectron::net {

// An epoll event loop. Its thread receives data from client connections and runs the call handlers.
// A connection stays on the same loop for its whole lifetime.
class ServerLoop {
 public:
  struct Environment {
    // The pointers are not owned and must outlive the loop.
    const StringMap<const Service::MakeHandler*>* methods = nullptr;
    // Handles requests that are expensive to decode.
    ThreadPool* decode_pool = nullptr;
    ServerCall::Shared* calls = nullptr;
    Http2ConnectionOptions connections;
  };

  ServerLoop(const std::string& name, const Environment& environment,
             ThreadPriority priority = ThreadPriority::kNormal);
  // Stops the loop if it is still running.
  ~ServerLoop();
  ServerLoop(const ServerLoop&) = delete;
  ServerLoop& operator=(const ServerLoop&) = delete;

  // Returns INTERNAL if the loop's file descriptors cannot be set up.
  Status Start();
  // Takes ownership of a connected, non-blocking socket. Thread-safe.
  void Add(AdmittedSocket socket);
  // After this returns, no new calls are accepted. Each connection closes when its calls finish.
  void Drain();
  // Aborts all calls. Their handlers must still finish them.
  void AbortCalls();
  // Joins the thread. Call after Drain, once no calls are left. Clients get one second to close
  // their connections.
  void Stop();

  // Used by Http2Connection ------------------------------------------------

  // Queues events for delivery on the loop thread, except kClosed, which is delivered inline. May
  // be called from any thread, but not while holding a lock.
  void Dispatch(const CallEvents& events);
  // Sets whether epoll reports readability and writability for the connection. Thread-safe.
  void Watch(Http2Connection* connection, bool readable, bool writable);
  // Schedules a flush of the connection after the current batch of events. Loop thread only.
  void ScheduleFlush(Http2Connection* connection);
  bool IsThisThread() const;
  ServerCall::Shared* shared_calls() const { return environment_.calls; }

 private:
  struct Message {
    ServerCall* call = nullptr;
    bool ok = false;
  };
  // Work that other threads have posted to the loop.
  struct Inbox {
    std::vector<AdmittedSocket> sockets;
    std::vector<CallEvent> events;
    bool drains = false;
    bool aborts_calls = false;
    bool stops = false;

    bool empty() const {
      return sockets.empty() && events.empty() && !drains && !aborts_calls && !stops;
    }
  };

  void Run();
  template <typename Change>
  void PostToInbox(Change&& change);
  void ProcessInbox();
  void AddConnection(AdmittedSocket socket);
  void OnTick();
  void SetTicking(bool ticks);
  void Close(Http2Connection* connection);
  void FlushAll();

  // Dispatches a bounded number of queued events, so that a call with many small messages cannot
  // starve the others.
  void DeliverEvents();
  void DeliverEvent(const CallEvent& event);
  void Serve(ServerCall* call);
  void DeliverMessages();

  const std::string name_;
  const Environment environment_;
  const ThreadPriority priority_;
  const std::chrono::milliseconds tick_period_;
  OwnedFd poll_;
  OwnedFd wake_;   // An eventfd.
  OwnedFd timer_;  // A timerfd, armed while there are connections.

  Mutex mutex_;
  CondVar drained_cond_;
  bool is_drained_ ABSL_GUARDED_BY(mutex_) = false;
  Inbox inbox_ ABSL_GUARDED_BY(mutex_);

  // Accessed only by the loop thread.
  absl::flat_hash_map<Http2Connection*, std::shared_ptr<Http2Connection>> connections_;
  std::vector<Http2Connection*> flush_queue_;
  std::deque<CallEvent> events_;
  std::vector<Message> messages_;
  int turns_without_tick_ = 0;
  bool drains_ = false;
  bool stops_ = false;
  TimePoint stop_at_;
  std::unique_ptr<Thread> thread_;
};

}  // namespace vectron::net
