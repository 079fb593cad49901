#pragma once

#include <chrono>
#include <functional>

#include "base/runtime.h"

namespace vectron {

// Polls `condition` until it is true. Returns false after 60 s.
inline bool Eventually(const std::function<bool()>& condition) {
  const TimePoint until = SystemRuntime().Now() + std::chrono::seconds(60);
  while (!condition()) {
    if (SystemRuntime().Now() > until) return false;
    SystemRuntime().SleepFor(std::chrono::milliseconds(1));
  }
  return true;
}

}  // namespace vectron
