#include "net/timer.h"

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <utility>

#include "net/event_loop.h"

namespace vectron::net {

struct Timer::State : std::enable_shared_from_this<State> {
  State(EventLoop* loop, absl::AnyInvocable<void(TimePoint)> callback)
      : timer(loop->io()), on_expiry(std::move(callback)) {}

  void Arm() {
    if (deadline >= armed_expiry) return;
    armed_expiry = deadline;
    timer.expires_at(armed_expiry);
    timer.async_wait(
        [self = shared_from_this(), at = armed_expiry](boost::system::error_code error) {
          if (error || at != self->armed_expiry) return;
          self->armed_expiry = TimePoint::max();
          if (at < self->deadline) return self->Arm();
          self->on_expiry(std::exchange(self->deadline, TimePoint::max()));
        });
  }

  boost::asio::steady_timer timer;
  absl::AnyInvocable<void(TimePoint)> on_expiry;
  TimePoint deadline = TimePoint::max();
  // When Asio's timer fires. Never later than `deadline`.
  TimePoint armed_expiry = TimePoint::max();
};

Timer::Timer(EventLoop* loop, absl::AnyInvocable<void(TimePoint)> on_expiry)
    : state_(std::make_shared<State>(loop, std::move(on_expiry))) {}

Timer::~Timer() {
  state_->deadline = TimePoint::max();
  state_->timer.cancel();
}

void Timer::Set(TimePoint deadline) {
  state_->deadline = deadline;
  state_->Arm();
}

}  // namespace vectron::net
