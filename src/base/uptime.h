#pragma once

#include <cstdint>
#include <string>

#include "base/clock.h"

namespace vectron {

// Returns the monotonic time of `clock`, plus the time for which the machine has been suspended.
// For the system's clock, the values of two processes are comparable if their BootId is the same.
int64_t UptimeMs(const Clock& clock);

// Returns a string that changes whenever the machine boots. If the system has no such id, it
// changes with every process.
std::string BootId();

}  // namespace vectron
