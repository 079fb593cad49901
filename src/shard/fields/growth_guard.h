#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>

#include "base/budget.h"
#include "base/memory_limit.h"

namespace vectron::shard {

// Keeps a column (the in-memory index of one payload field) from exceeding the process's memory
// limit. A column can be a hundred times larger than the payloads that it indexes, so checking the
// size of each write is not enough. Not thread-safe.
class GrowthGuard {
 public:
  GrowthGuard() = default;  // no limit
  // `is_declared` is true if the user created a payload index on the field. Such a column may grow
  // until memory usage is halfway between high_watermark_bytes(), where writes start to be
  // rejected, and the memory limit. Any other column is only a cache, and stops growing when memory
  // usage reaches 7/8 of high_watermark_bytes(). A null `memory` means no limit.
  GrowthGuard(const MemoryLimit* memory, bool is_declared)
      : memory_(memory), is_declared_(is_declared) {}

  // Returns true if about `bytes` more may be allocated and the current request's work budget
  // (base/budget.h) has not run out.
  bool Admit(size_t bytes) {
    if (!ChargeWork(work::kLookup)) return false;
    unmeasured_bytes_ += bytes;

    admitted_bytes_ += bytes;
    if (memory_ == nullptr || unmeasured_bytes_ < kBytesPerMeasurement) return true;
    const uint64_t required_bytes = std::exchange(unmeasured_bytes_, 0);
    if (is_declared_) return memory_->Fits(required_bytes);
    return memory_->UsedBytes() + required_bytes < memory_->high_watermark_bytes() / 8 * 7;
  }
  bool is_declared() const { return is_declared_; }
  void set_is_declared(bool is_declared) { is_declared_ = is_declared; }
  // An estimate of the column's size.
  uint64_t admitted_bytes() const { return admitted_bytes_; }

 private:
  static constexpr size_t kBytesPerMeasurement = 256 << 10;

  const MemoryLimit* memory_ = nullptr;
  bool is_declared_ = false;
  size_t unmeasured_bytes_ = 0;

  uint64_t admitted_bytes_ = 0;
};

}  // namespace vectron::shard
