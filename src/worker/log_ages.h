#pragma once

#include <deque>

#include "base/clock.h"
#include "base/ids.h"

namespace vectron::worker {

// Finds the entries of a replica's log that are older than a time to live, by the monotonic clock
// alone. It is late by at most a sixteenth of that time. Not thread-safe.
class LogAges {
 public:
  // Call often, with an index that was applied before `now`. Returns an index that was applied at
  // least `ttl` ago, or 0.
  LogIndex Update(LogIndex applied, TimePoint now, Duration ttl) {
    constexpr int kSamplesPerTtl = 16;
    while (!samples_.empty() && now - samples_.front().time >= ttl) {
      expired_ = samples_.front();
      samples_.pop_front();
    }
    if (samples_.empty() || now - samples_.back().time >= ttl / kSamplesPerTtl)
      samples_.push_back({applied, now});
    // The time to live may have been raised.
    return now - expired_.time >= ttl ? expired_.index : LogIndex();
  }

 private:
  struct Sample {
    LogIndex index;
    TimePoint time;
  };

  std::deque<Sample> samples_;
  Sample expired_;
};

}  // namespace vectron::worker
