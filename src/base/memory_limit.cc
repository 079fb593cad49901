#include "base/memory_limit.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <malloc.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cinttypes>
#include <cstdio>
#include <string>
#include <utility>

#include "base/coverage_mark.h"
#include "base/logging.h"
#include "base/retry_window.h"

namespace vectron {
namespace {

// Returns the headroom: the part of the memory limit that is kept free for requests, compaction and
// restarts. It is normally one fifth of the limit. That is too little under a small limit, because
// some buffers have a fixed size. The headroom is therefore at least 128 MiB, but never more than a
// third of the limit.
uint64_t HeadroomOf(uint64_t limit_bytes) {
  return std::clamp(uint64_t{128} << 20, limit_bytes / 5, limit_bytes / 3);
}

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

MemoryLimit::MemoryLimit(uint64_t limit_bytes, std::function<uint64_t()> measure)
    : limit_bytes_(limit_bytes),
      high_watermark_bytes_(limit_bytes - HeadroomOf(limit_bytes)),
      critical_bytes_(limit_bytes - HeadroomOf(limit_bytes) / 2),
      measure_(std::move(measure)) {}

bool MemoryLimit::IsFull(uint64_t used_bytes) const {
  const bool is_full = used_bytes >= high_watermark_bytes_ - (was_full_ ? limit_bytes_ / 64 : 0);
  was_full_ = is_full;
  return is_full;
}

MemoryPressure MemoryLimit::Pressure() const {
  const uint64_t used = UsedBytes();
  if (!IsFull(used)) return MemoryPressure::kNormal;
  return used >= critical_bytes_ ? MemoryPressure::kCritical : MemoryPressure::kFull;
}

void MemoryLimit::ClampToFraction(size_t* bytes, uint64_t divisor) const {
  *bytes = std::min<uint64_t>(*bytes, limit_bytes_ / divisor);
}

uint64_t MemoryLimit::GrowthBytesLeft() const {
  const uint64_t used = UsedBytes();
  const uint64_t needed = used + recovery_reserved_bytes_;
  return IsFull(used) || needed >= high_watermark_bytes_ ? 0 : critical_bytes_ - needed;
}

Status MemoryLimit::CheckGrowth(uint64_t bytes) const {
  if (bytes < GrowthBytesLeft()) return OkStatus();
  CoverageMark("short_of_memory");
  if (is_freeing_ && bytes < critical_bytes_ - high_watermark_bytes_)
    return RecoveringError("memory is being freed for new data");
  const uint64_t recovery_mib = recovery_reserved_bytes_ >> 20;
  const std::string recovery_note =
      recovery_mib == 0 ? std::string()
                        : fmt::format(", {} MiB are reserved for crash recovery", recovery_mib);
  const std::string amount = bytes >> 20 == 0 ? "data" : fmt::format("{} MiB of data", bytes >> 20);
  return MakeError(Reason::kMemoryFull,
                   fmt::format("not enough memory to add {}: {} MiB of memory are in "
                               "use{}, and --memory-limit-bytes is {} MiB; you can still read, "
                               "delete points and drop collections",
                               amount, UsedBytes() >> 20, recovery_note, limit_bytes_ >> 20));
}

bool MemoryLimit::Fits(uint64_t bytes) const {
  return bytes < critical_bytes_ && UsedBytes() + reserved_bytes_ < critical_bytes_ - bytes;
}

Status MemoryLimit::Reserve(uint64_t bytes) {
  if (bytes < critical_bytes_) {
    reserved_bytes_ += bytes;
    if (Fits(0)) return OkStatus();
    Unreserve(bytes);
  }
  return MakeError(Reason::kMemoryFull,
                   fmt::format("{} MiB of memory are needed, but {} MiB are in use and "
                               "--memory-limit-bytes is {} MiB",
                               bytes >> 20, UsedBytes() >> 20, limit_bytes_ >> 20));
}

}  // namespace vectron
