#pragma once

#include <chrono>
#include <functional>

#include "base/clock.h"

namespace vectron::testing {

// Polls `condition` until it is true. Returns false after 20 s.
inline bool Eventually(const std::function<bool()>& condition) {
  const TimePoint until = SystemClock().Now() + std::chrono::seconds(20);
  while (!condition()) {
    if (SystemClock().Now() > until) return false;
    SleepUntil(SystemClock().Now() + std::chrono::milliseconds(5));
  }
  return true;
}

}  // namespace vectron::testing
