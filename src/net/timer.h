#pragma once

#include <absl/functional/any_invocable.h>

#include <memory>

#include "base/clock.h"

namespace vectron::net {

class EventLoop;

// A timer on an EventLoop. Postponing or cancelling it makes no system call, so it may be set for
// every request. It must be used and destroyed on the loop thread. The callback may destroy it.
class Timer {
 public:
  // `on_expiry` gets the deadline, not the current time, and should use it to decide what has timed
  // out. The loop has polled its sockets since the deadline, but a busy loop may not yet have read
  // data that arrived later, so using the current time could cause false timeouts.
  Timer(EventLoop* loop, absl::AnyInvocable<void(TimePoint deadline)> on_expiry);
  ~Timer();
  Timer(const Timer&) = delete;
  Timer& operator=(const Timer&) = delete;

  // Replaces the previous deadline. The timer fires once.
  void Set(TimePoint deadline);
  void Cancel() { Set(TimePoint::max()); }

 private:
  struct State;
  const std::shared_ptr<State> state_;
};

}  // namespace vectron::net
