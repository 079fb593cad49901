#pragma once

#include <cstdint>
#include <string>

namespace vectron {

// Returns for how many whole seconds the machine has been suspended since it booted. The monotonic
// clock stands still meanwhile. The figure comes from the hardware clock, so it may be far off.
int64_t SuspendedSeconds();

// Returns a string that changes whenever the machine boots. If the system has no such id, it
// changes with every process. The monotonic times of two processes are comparable if it is the
// same.
std::string BootId();

}  // namespace vectron
