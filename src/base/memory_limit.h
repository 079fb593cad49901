#pragma once

#include <atomic>
#include <cstdint>
#include <functional>

#include "base/error.h"

namespace vectron {

// Returns the resident anonymous memory of this process, which the kernel cannot evict.
uint64_t AnonymousMemoryBytes();

// Returns the allocator's free pages to the system. Takes up to milliseconds.
void ReleaseFreeHeap();

// How close a process is to its memory limit. The numeric values are sent to peers and must not
// change.
enum class MemoryPressure : uint8_t {
  kNormal = 0,
  kFull = 1,      // writes that add data are rejected
  kCritical = 2,  // replicas that lag also stop catching up
};

// The memory limit of a process, and how close the process is to it (ADR 53). Usage is read from
// the kernel instead of being tracked per allocation, so no allocation is missed. Data may fill the
// limit except for a headroom that is kept for requests, compaction and restarts. Thread-safe.
class MemoryLimit {
 public:
  // `measure` returns the bytes in use.
  explicit MemoryLimit(uint64_t limit_bytes,
                       std::function<uint64_t()> measure = AnonymousMemoryBytes);

  uint64_t limit_bytes() const { return limit_bytes_; }
  // The usage at which the pressure becomes kFull. The pressure becomes kCritical halfway between
  // this value and the limit. To avoid flapping, it returns to kNormal only when the usage is 1/64
  // of the limit below this value.
  uint64_t full_bytes() const { return full_bytes_; }
  // Each of these measures the usage, which takes one system call.
  uint64_t UsedBytes() const { return measure_(); }
  MemoryPressure Pressure() const;

  // Lowers the size of a cache or queue to at most 1/`divisor` of the limit.
  void Cap(size_t* bytes, uint64_t divisor) const;

  // The bytes that one write may add: 0 at kFull pressure or above, otherwise the bytes left until
  // kCritical. The memory reserved with ChangeRestartBytes counts as used.
  uint64_t GrowthBytesLeft() const;
  // Returns MEMORY_FULL unless `bytes` is less than GrowthBytesLeft.
  Status CheckGrowth(uint64_t bytes) const;
  // Changes the caller's reservation for a restart from `from_bytes` to `to_bytes`. A restart loads
  // the last checkpoint, so it needs more memory than is now in use if data was deleted since then.
  void ChangeRestartBytes(uint64_t from_bytes, uint64_t to_bytes) {
    restart_bytes_ += to_bytes - from_bytes;
  }

  // Returns whether the pressure stays below critical after adding `bytes` and all reservations.
  bool Fits(uint64_t bytes) const;
  // Reserves memory for a large allocation, so that concurrent allocations do not rely on the same
  // free memory. Returns MEMORY_FULL if it does not fit. On success, call Unreserve after
  // allocating.
  Status Reserve(uint64_t bytes);
  void Unreserve(uint64_t bytes) { reserved_bytes_ -= bytes; }

 private:
  bool IsFull(uint64_t used_bytes) const;

  const uint64_t limit_bytes_;
  const uint64_t full_bytes_;
  const uint64_t critical_bytes_;
  const std::function<uint64_t()> measure_;
  mutable std::atomic<bool> was_full_{false};
  std::atomic<uint64_t> reserved_bytes_{0};
  std::atomic<uint64_t> restart_bytes_{0};
};

}  // namespace vectron
