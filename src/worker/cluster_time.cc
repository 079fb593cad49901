#include "worker/cluster_time.h"

#include <algorithm>
#include <cstdlib>

#include "base/logging.h"

namespace vectron::worker {
namespace {

int64_t MillisecondsOf(TimePoint time) {
  return time.time_since_epoch() / std::chrono::milliseconds(1);
}

}  // namespace

void ClusterTime::Update(const cluster::TimeBounds& bounds, TimePoint sent_at) {
  const TimePoint now = clock_.Now();
  MutexLock lock(mutex_);
  reported_ = {bounds.earliest_ms - MillisecondsOf(now),
               bounds.latest_ms - MillisecondsOf(sent_at)};
  const std::chrono::milliseconds jump(reported_.earliest_ms -
                                       trusted_.value_or(reported_).earliest_ms);
  if (std::chrono::abs(jump) >= kJumpMin) {
    if (!jumped_at_.has_value()) {
      jumped_at_ = now;
      VECTRON_LOG_WARN(
          "the cluster's time has jumped by {} s; for an hour, points expire only if "
          "they would by both the old and the new time",
          jump.count() / 1000);
    }
    if (now < *jumped_at_ + kJumpDistrust) return;
  }
  trusted_ = reported_;
  jumped_at_.reset();
}

std::optional<int64_t> ClusterTime::EarliestSeconds() const {
  MutexLock lock(mutex_);
  if (!trusted_.has_value()) return std::nullopt;
  return (MillisecondsOf(clock_.Now()) + std::min(trusted_->earliest_ms, reported_.earliest_ms)) /
         1000;
}

uint32_t ClusterTime::LatestSeconds() const {
  MutexLock lock(mutex_);
  const int64_t latest_ms =
      trusted_.has_value()
          ? MillisecondsOf(clock_.Now()) + std::max(trusted_->latest_ms, reported_.latest_ms)
          : clock_.WallTimeMs();
  return static_cast<uint32_t>(std::clamp<int64_t>(latest_ms / 1000 + 1, 1, UINT32_MAX));
}

}  // namespace vectron::worker
