#pragma once

#include <sys/types.h>

#include <cstdint>

#include "base/clock.h"
#include "base/error.h"

namespace vectron::bench {

// The user and system CPU time that process `pid` has used so far. Returns UNAVAILABLE if the
// process does not exist.
StatusOr<Duration> ProcessCpuTime(pid_t pid);

}  // namespace vectron::bench
