#pragma once

#include <deque>
#include <vector>

#include "base/string_map.h"
#include "base/thread_pool.h"
#include "net/event_loop.h"
#include "net/grpc/server_call.h"
#include "net/grpc/service.h"

namespace vectron::net {

// Delivers call events to their handlers on one of the server's event loops. Events are queued
// first, so a handler is never called from within the operation that caused the event. The queue
// also shows whether other calls are waiting, which decides the `may_run_inline` argument of
// CallHandler::OnRead. Loop thread only.
class CallDispatcher {
 public:
  using Methods = StringMap<const Service::MakeHandler*>;

  // The arguments must outlive the dispatcher. `decode_pool` handles large requests.
  CallDispatcher(EventLoop* loop, const Methods* methods, ThreadPool* decode_pool)
      : loop_(*loop), methods_(*methods), decode_pool_(*decode_pool) {}

  void Add(const CallEvent& event);
  // Thread-safe.
  EventLoop& loop() const { return loop_; }

 private:
  struct Message {
    ServerCall* call = nullptr;
    bool ok = false;
  };

  void Schedule();
  // Delivers a bounded number of events, so that a call with many small messages cannot starve the
  // others.
  void DeliverEvents();
  void DeliverEvent(const CallEvent& event);
  void Serve(ServerCall* call);
  void DeliverMessages();

  EventLoop& loop_;
  const Methods& methods_;
  ThreadPool& decode_pool_;
  std::deque<CallEvent> events_;
  std::vector<Message> messages_;
  bool is_scheduled_ = false;
};

}  // namespace vectron::net
