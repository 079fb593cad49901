#pragma once

#include <algorithm>
#include <chrono>
#include <optional>
#include <string_view>
#include <utility>

#include "base/clock.h"
#include "base/error.h"

namespace vectron {

inline constexpr char kRecoveringDetail[] = "recovering";

// Returns the UNAVAILABLE error of a replica that is recovering, for example by replaying its log.
inline Status RecoveringError(std::string_view message) {
  return MakeError(Reason::kUnavailable, message, {{kRecoveringDetail, "true"}});
}
inline bool IsRecovering(const Status& status) {
  for (const auto& [key, value] : DetailsOf(status)) {
    if (key == kRecoveringDetail) return true;
  }
  return false;
}

// Limits the total time spent retrying, so that a request that cannot succeed fails long before its
// deadline.
//
// Adds up the intervals between consecutive failures. The caller stops retrying once the sum
// reaches kLength. A STARTING error or RecoveringError resets the sum, so a request can wait for a
// recovering replica until the request's deadline. This class never interrupts an attempt in
// flight. Not thread-safe.
class RetryWindow {
 public:
  // Long enough for failure detection, several elections and a leader transfer.
  static constexpr std::chrono::seconds kLength{6};

  void RecordFailure(const Status& failure, TimePoint now) {
    const TimePoint previous = std::exchange(last_failure_, now).value_or(now);
    used_ += std::min<Duration>(now - previous, kTimePerAttemptMax);
    if (IsRecovering(failure) || ReasonOf(failure) == Reason::kStarting) used_ = Duration::zero();
  }

  bool IsExhausted() const { return used_ >= kLength; }

 private:
  // Each interval between two failures is capped at this value, so that a single slow attempt, or a
  // pause of this process, cannot exhaust the window.
  static constexpr std::chrono::seconds kTimePerAttemptMax{3};

  std::optional<TimePoint> last_failure_;
  Duration used_ = Duration::zero();
};

}  // namespace vectron
