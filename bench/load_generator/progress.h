#pragma once

#include <cstdint>
#include <string>

#include "base/clock.h"
#include "base/mutex.h"

namespace vectron::bench {

// Shows the progress of a long task on stderr: a progress bar on a terminal, otherwise one line
// every few seconds. Thread-safe.
class Progress {
 public:
  // `total` is the number of items to process, or 0 if unknown. `unit` names the items, such as
  // "points". Prints nothing if `quiet` is set.
  Progress(std::string label, std::string unit, uint64_t total, bool quiet);
  // Prints the final state.
  ~Progress();
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;

  void Update(uint64_t done);

 private:
  void Draw(TimePoint now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string label_;
  const std::string unit_;
  const uint64_t total_;
  const bool quiet_;
  const bool terminal_;
  const TimePoint start_;
  Mutex mutex_;
  uint64_t done_ ABSL_GUARDED_BY(mutex_) = 0;
  TimePoint next_draw_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::bench
