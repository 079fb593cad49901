#include "consensus/hibernation.h"

#include <algorithm>
#include <chrono>

#include "base/clock.h"

namespace vectron::consensus {
namespace {

// A replica that knows no leader waits this many heartbeat intervals before it sends its first
// wake-up message to its peers. If there were an active leader, its heartbeat would arrive sooner.
constexpr int kLeaderlessHeartbeats = 2;
// Maximum interval between the wake-up messages of a leaderless replica.
constexpr std::chrono::seconds kWakeIntervalMax{5};
// A Raft group hibernates (stops ticking and sending heartbeats) after it has been idle for this
// many heartbeat intervals.
constexpr int kIdleHeartbeats = 20;

}  // namespace

void Hibernation::OnRemovalReported() {
  is_removal_reported_ = true;
  hibernated_ = true;
}

bool Hibernation::Wake() {
  idle_ticks_ = 0;
  if (!hibernated_) return false;
  hibernated_ = false;
  is_removal_reported_ = false;
  leaderless_ticks_ = 0;
  return true;
}

bool Hibernation::CountIdleTick(bool is_busy) {
  idle_ticks_ = is_busy ? 0 : idle_ticks_ + 1;
  return idle_ticks_ * options_->tick >= kIdleHeartbeats * options_->heartbeat;
}

bool Hibernation::CountLeaderlessTick() {
  const auto ticks = [&](Duration time) { return time / options_->tick; };
  if (leaderless_ticks_ == 0) {
    next_wake_ticks_ = ticks(kLeaderlessHeartbeats * options_->heartbeat);
  }
  if (++leaderless_ticks_ < next_wake_ticks_) return false;
  next_wake_ticks_ += std::min<int64_t>(leaderless_ticks_, ticks(kWakeIntervalMax));
  return true;
}

bool Hibernation::HasBeenLeaderlessTooLong() const {
  return leaderless_ticks_ * options_->tick > options_->election_max;
}

}  // namespace vectron::consensus
