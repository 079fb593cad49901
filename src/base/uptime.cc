#include "base/uptime.h"

#include <atomic>
#include <chrono>
#include <ctime>
#include <fstream>

#include "base/clock.h"
#include "base/runtime.h"

namespace vectron {
namespace {

Duration ReadSystemClock(clockid_t id) {
  timespec time{};
  clock_gettime(id, &time);
  return std::chrono::seconds(time.tv_sec) + Duration(time.tv_nsec);
}

}  // namespace

int64_t SuspendedSeconds() {
  // A delay between the two readings lowers their difference, so the largest one is the best.
  static std::atomic<Duration::rep> largest{0};
  const Duration since_boot = ReadSystemClock(CLOCK_BOOTTIME);
  const Duration::rep suspended = (since_boot - ReadSystemClock(CLOCK_MONOTONIC)).count();
  Duration::rep known = largest.load(std::memory_order_relaxed);
  while (known < suspended) {
    if (largest.compare_exchange_weak(known, suspended)) known = suspended;
  }
  return Duration(known) / std::chrono::seconds(1);
}

std::string BootId() {
  std::string id;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> id;
  return id.empty() ? std::to_string(ProcessInstanceId()) : id;
}

}  // namespace vectron
