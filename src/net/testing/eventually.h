#pragma once

#include <chrono>
#include <functional>

#include "base/clock.h"

namespace vectron::testing {

// Polls `holds` until it is true. Returns false after 20 s.
inline bool Eventually(const std::function<bool()>& holds) {
  const TimePoint until = SystemClock().Now() + std::chrono::seconds(20);
  while (!holds()) {
    if (SystemClock().Now() > until) return false;
    SleepUntil(SystemClock().Now() + std::chrono::milliseconds(5));
  }
  return true;
}

}  // namespace vectron::testing
