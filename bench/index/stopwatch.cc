#include "stopwatch.h"

#include <time.h>

#include "base/runtime.h"

namespace vectron::bench {

double Seconds(ClockType clock_type) {
  if (clock_type == ClockType::kWall) {
    return std::chrono::duration<double>(SystemRuntime().Now().time_since_epoch()).count();
  }
  timespec time{};
  clock_gettime(
      clock_type == ClockType::kThread ? CLOCK_THREAD_CPUTIME_ID : CLOCK_PROCESS_CPUTIME_ID, &time);
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) * 1e-9;
}

}  // namespace vectron::bench
