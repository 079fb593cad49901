#pragma once

namespace vectron::bench {

// Selects wall time, the calling thread's CPU time or the process's CPU time.
enum class Watch { kWall, kThread, kProcess };

// Returns seconds since an arbitrary origin. Only differences are meaningful.
double Seconds(Watch watch);

}  // namespace vectron::bench
