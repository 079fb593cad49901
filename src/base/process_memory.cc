#include "base/process_memory.h"

#include <fcntl.h>
#include <malloc.h>
#include <unistd.h>

#include <atomic>
#include <cinttypes>
#include <cstdio>

#include "base/logging.h"

namespace vectron {
namespace {

// The file stays open, so that measuring works when the process is out of file descriptors.
// Returns -1 if it cannot be opened. The next call then tries again.
int StatmDescriptor() {
  static std::atomic<int> shared{-1};
  int current = shared.load();
  if (current >= 0) return current;
  const int opened = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
  if (opened < 0 || shared.compare_exchange_strong(current, opened)) return opened;
  close(opened);
  return current;
}

}  // namespace

uint64_t AnonymousMemoryBytes() {
  static std::atomic<bool> was_failing{false};
  char text[128] = {};
  uint64_t resident_pages = 0;
  uint64_t file_pages = 0;
  if (pread(StatmDescriptor(), text, sizeof(text) - 1, 0) <= 0 ||
      std::sscanf(text, "%*s %" SCNu64 " %" SCNu64, &resident_pages, &file_pages) != 2) {
    if (!was_failing.exchange(true)) {
      VECTRON_LOG_ERROR(
          "cannot read /proc/self/statm: the memory limit is off until it can be read");
    }
    return 0;
  }
  if (was_failing.load(std::memory_order_relaxed) && was_failing.exchange(false)) {
    VECTRON_LOG_INFO("/proc/self/statm is readable: the memory limit is on again");
  }
  return (resident_pages - file_pages) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
}

void ReleaseFreeHeap() {
#if defined(__GLIBC__)
  malloc_trim(0);
#endif
}

}  // namespace vectron
