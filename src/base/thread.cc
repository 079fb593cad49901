#include "base/thread.h"

#include <fmt/format.h>
#include <pthread.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cmath>
#include <system_error>

#include "base/cgroup.h"
#include "base/check.h"

namespace vectron {
namespace {

// Gives a thread one ninth of the CPU time of a normal thread. An even lower priority would cause
// priority inversion: a starved thread that holds a lock (a Vectron mutex, an allocator lock or the
// kernel's mmap lock) blocks every thread that needs that lock. With niceness 19, such stalls
// lasted several seconds on a busy machine.
constexpr int kBackgroundNiceness = 10;

std::atomic<bool> is_realtime_enabled{false};

// Switches the calling thread to the lowest SCHED_FIFO priority. Returns 0 or an errno value.
int UseFifoScheduling() {
  sched_param param{};
  param.sched_priority = 1;
  return pthread_setschedparam(pthread_self(), SCHED_FIFO, &param);
}

// On failure, the thread keeps its priority.
void ApplyPriority(ThreadPriority priority) {
  if (priority == ThreadPriority::kLatencyCritical) {
    if (is_realtime_enabled.load()) UseFifoScheduling();
  } else if (priority == ThreadPriority::kBackground) {
    setpriority(PRIO_PROCESS, static_cast<id_t>(syscall(SYS_gettid)), kBackgroundNiceness);
  }
}

}  // namespace

Status EnableRealtimePriority() {
  // Test the permission on a temporary thread. If the calling thread switched to SCHED_FIFO, every
  // thread that it creates later would inherit that policy.
  int error = 0;
  std::thread([&error] { error = UseFifoScheduling(); }).join();
  if (error != 0) {
    return InvalidArgument(
        fmt::format("cannot use SCHED_FIFO ({}); the process needs CAP_SYS_NICE or an "
                    "RLIMIT_RTPRIO of at least 1",
                    std::generic_category().message(error)));
  }
  is_realtime_enabled.store(true);
  return OkStatus();
}

Thread::Thread(const std::string& name, ThreadPriority priority, std::function<void()> body)
    : thread_([name = name.substr(0, 15), priority, body = std::move(body)]() noexcept {
        pthread_setname_np(pthread_self(), name.c_str());
        ApplyPriority(priority);
        body();
      }) {}

Thread::~Thread() { VECTRON_CHECK(!thread_.joinable()); }

void Thread::Join() {
  if (thread_.joinable()) thread_.join();
}

int UsableCores() {
  cpu_set_t set;
  CPU_ZERO(&set);
  if (sched_getaffinity(0, sizeof(set), &set) != 0) return 1;
  static const std::optional<double> quota = ReadCgroupLimits().cpu_cores;
  const double cores = std::max(1, CPU_COUNT(&set));
  return static_cast<int>(std::ceil(std::min(cores, quota.value_or(cores))));
}

}  // namespace vectron
