#include "base/mutex.h"

#include <pthread.h>

#include <ctime>

namespace vectron {

// Not std::condition_variable::wait_for, which follows the wall clock if the standard library was
// configured for an old C library. A wall clock that is set back would then stall every timer.
bool CondVar::WaitFor(Mutex& mutex, std::chrono::nanoseconds timeout) {
  const auto end = std::chrono::steady_clock::now().time_since_epoch() + timeout;
  const auto seconds = std::chrono::floor<std::chrono::seconds>(end);
  const timespec deadline{.tv_sec = seconds.count(), .tv_nsec = (end - seconds).count()};
  return pthread_cond_clockwait(cond_.native_handle(), mutex.mutex_.native_handle(),
                                CLOCK_MONOTONIC, &deadline) == 0;
}

}  // namespace vectron
