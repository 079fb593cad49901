#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <utility>

#include "base/clock.h"

namespace vectron::shard {

// Estimates how many events happen per second, as an exponentially weighted moving average.
// Thread-safe, except that calls to Update must not overlap.
class RateMeter {
 public:
  void Add(uint64_t count) { count_.fetch_add(count, std::memory_order_relaxed); }

  // Call about once a second.
  void Update(TimePoint now) {
    constexpr std::chrono::duration<double> kWindow = std::chrono::seconds(10);
    const std::chrono::duration<double> elapsed = now - std::exchange(last_update_, now);
    const auto count = static_cast<double>(count_.exchange(0, std::memory_order_relaxed));
    const double kept = std::max(0.0, 1 - elapsed / kWindow);
    rate_ = kept * rate_ + count / std::max(kWindow, elapsed).count();
  }

  uint64_t per_second() const { return static_cast<uint64_t>(rate_.load()); }

 private:
  std::atomic<uint64_t> count_{0};
  std::atomic<double> rate_{0};
  TimePoint last_update_;
};

}  // namespace vectron::shard
