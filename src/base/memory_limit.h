#pragma once

#include <atomic>
#include <cstdint>
#include <functional>

#include "base/error.h"

namespace vectron {

// Returns the resident anonymous memory of this process, which the kernel cannot evict.
uint64_t AnonymousMemoryBytes();

// Returns the allocator's free pages to the system. May take several milliseconds.
void ReleaseFreeHeap();

// How close a process is to its memory limit. The numeric values are sent to peers and must not
// change.
enum class MemoryPressure : uint8_t {
  kNormal = 0,
  kFull = 1,      // writes that add data are rejected
  kCritical = 2,  // in addition, lagging replicas on this node stop catching up with their leaders
};

// The memory limit of a process, and how close the process is to it (ADR 53). Usage is read from
// the kernel instead of being tracked per allocation, so no allocation is missed. Stored data may
// use only part of the limit. The rest is headroom for requests, compaction and restarts.
// Thread-safe.
class MemoryLimit {
 public:
  // `measure` returns the bytes in use.
  explicit MemoryLimit(uint64_t limit_bytes,
                       std::function<uint64_t()> measure = AnonymousMemoryBytes);

  uint64_t limit_bytes() const { return limit_bytes_; }
  // The usage at which the pressure becomes kFull. The pressure becomes kCritical halfway between
  // this value and the limit. To avoid flapping, the pressure returns to kNormal only when the
  // usage falls below high_watermark_bytes() - limit_bytes() / 64.
  uint64_t high_watermark_bytes() const { return high_watermark_bytes_; }
  // UsedBytes and Pressure measure the usage on every call, which takes one system call.
  uint64_t UsedBytes() const { return measure_(); }
  MemoryPressure Pressure() const;

  // Lowers `*bytes`, the configured size of a cache or queue, to at most limit_bytes() / divisor.
  void ClampToFraction(size_t* bytes, uint64_t divisor) const;

  // Returns how many bytes one write may add. At kNormal pressure, this is the number of bytes left
  // until the pressure would become kCritical. At higher pressure, it is 0. Memory reserved with
  // UpdateRecoveryMemoryReservation counts as used.
  uint64_t GrowthBytesLeft() const;
  // Fails unless `bytes` is less than GrowthBytesLeft: with UNAVAILABLE, which callers retry, if
  // memory is about to be freed, and otherwise with MEMORY_FULL.
  Status CheckGrowth(uint64_t bytes) const;
  bool is_freeing() const { return is_freeing_; }
  void set_is_freeing(bool is_freeing) { is_freeing_ = is_freeing; }
  // A restart loads each shard's last checkpoint. If data was deleted after the checkpoint, the
  // restart needs more memory than is now in use, so the shard reserves the difference. This
  // function changes such a reservation from `from_bytes` to `to_bytes`.
  void UpdateRecoveryMemoryReservation(uint64_t from_bytes, uint64_t to_bytes) {
    recovery_reserved_bytes_ += to_bytes - from_bytes;
  }

  // Returns whether the pressure would stay below kCritical if the usage grew by `bytes` plus all
  // bytes reserved with Reserve.
  bool Fits(uint64_t bytes) const;
  // Reserves memory for a large allocation, so that concurrent allocations do not rely on the same
  // free memory. Returns MEMORY_FULL if it does not fit. On success, call Unreserve after
  // allocating.
  Status Reserve(uint64_t bytes);
  void Unreserve(uint64_t bytes) { reserved_bytes_ -= bytes; }

 private:
  bool IsFull(uint64_t used_bytes) const;

  const uint64_t limit_bytes_;
  const uint64_t high_watermark_bytes_;
  const uint64_t critical_bytes_;
  const std::function<uint64_t()> measure_;
  mutable std::atomic<bool> was_full_{false};
  std::atomic<bool> is_freeing_{false};
  std::atomic<uint64_t> reserved_bytes_{0};
  std::atomic<uint64_t> recovery_reserved_bytes_{0};
};

}  // namespace vectron
