#pragma once

#include <absl/functional/any_invocable.h>

#include <memory>

#include "base/clock.h"

namespace vectron::net {

class EventLoop;

// A timer on an EventLoop. Postponing or cancelling it makes no system call, so it is cheap enough
// to set for every request. It must be used and destroyed on the loop thread. The callback may
// destroy the timer.
class Timer {
 public:
  // `on_expiry` receives the timer's deadline. It should compare against that deadline, not against
  // the current time, to decide what has timed out. The loop polls its sockets after the deadline
  // and before the callback, so it has seen the data that arrived by the deadline. Later data may
  // still be unread if the loop is busy, so using the current time could cause false timeouts.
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
