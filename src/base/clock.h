#pragma once

#include <chrono>
#include <cstdint>

namespace vectron {

using Duration = std::chrono::nanoseconds;
// Monotonic; comparable only within one process.
using TimePoint = std::chrono::time_point<std::chrono::steady_clock, Duration>;
// The time after which the caller no longer waits for a response.
using Deadline = TimePoint;

inline constexpr Deadline kNoDeadline = Deadline::max();

// A source of time: the part of a Runtime that most components need. Thread-safe.
class Clock {
 public:
  virtual ~Clock() = default;

  virtual TimePoint Now() const = 0;
  // Returns milliseconds since the Unix epoch. The value may jump, so use it only for timestamps
  // read by people or other processes, never for timeouts.
  virtual int64_t WallTimeMs() const = 0;
};

}  // namespace vectron
