#include "process_stats.h"

#include <fmt/format.h>
#include <time.h>

namespace vectron::bench {

StatusOr<Duration> ProcessCpuTime(pid_t pid) {
  clockid_t clock{};
  timespec time{};
  if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &time) != 0) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("cannot read the CPU time of process {}", pid));
  }
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

}  // namespace vectron::bench
