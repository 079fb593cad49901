#pragma once

namespace vectron::bench {

// Selects wall time, the calling thread's CPU time or the process's CPU time.
enum class ClockType { kWall, kThread, kProcess };

// Returns seconds since an arbitrary origin. Only differences are meaningful.
double Seconds(ClockType clock_type);

}  // namespace vectron::bench
