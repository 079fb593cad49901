#pragma once

#include <deque>
#include <vector>

#include "base/string_map.h"
#include "base/thread_pool.h"
#include "net/event_loop.h"
#include "net/grpc/server_call.h"
#include "net/grpc/service.h"

namespace vectron::net {

// Delivers the events of gRPC calls to their handlers on one of the server's event loops. Events
// are queued first, so a handler is never called from within the operation that caused the event.
// A handler may do its work on the loop thread (`may_run_inline` in CallHandler::OnRead) only if no
// other received message is waiting. Use this class only on the loop thread.
class CallDispatcher {
 public:
  using Methods = StringMap<const Service::MakeHandler*>;

  // The arguments must outlive the dispatcher. `decode_pool` decodes and handles large or
  // compressed requests.
  CallDispatcher(EventLoop* loop, const Methods* methods, ThreadPool* decode_pool)
      : loop_(*loop), methods_(*methods), decode_pool_(*decode_pool) {}

  void Add(const CallEvent& event);
  // Thread-safe.
  EventLoop& loop() const { return loop_; }

 private:
  // A finished read that has not been delivered to the call's handler yet.
  struct Message {
    ServerCall* call = nullptr;
    bool ok = false;  // False if the read produced no message.
  };

  void Schedule();
  // Delivers a bounded number of events, so that a call with many small messages cannot starve the
  // others.
  void DeliverEvents();
  void DeliverEvent(const CallEvent& event);
  void StartHandler(ServerCall* call);
  void DeliverMessages();

  EventLoop& loop_;
  const Methods& methods_;
  ThreadPool& decode_pool_;
  std::deque<CallEvent> events_;
  std::vector<Message> messages_;
  bool is_scheduled_ = false;
};

}  // namespace vectron::net
