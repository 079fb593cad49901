#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "index/memory/epoch.h"

namespace vectron::index {

// An allocator with epoch-based reclamation. Retired memory is freed once no reader can still
// access it. Destructors are not run.
//
// Thread safety: one thread at a time, except that any thread may call bytes().
class EpochAllocator {
 public:
  explicit EpochAllocator(EpochManager* epochs) : epochs_(epochs) {}
  EpochAllocator(const EpochAllocator&) = delete;
  EpochAllocator& operator=(const EpochAllocator&) = delete;

  // Returns memory aligned for any scalar type.
  void* Allocate(size_t bytes);
  // Frees `memory` after all current readers have finished. New readers must already be unable to
  // reach `memory`. `bytes` is the allocated size.
  void Retire(void* memory, size_t bytes);
  // Frees `memory` immediately. No reader may be using it.
  void Free(void* memory, size_t bytes);
  // Frees the retired memory that is no longer in use.
  void Collect();

  // Returns the number of bytes allocated and not yet retired or freed.
  uint64_t bytes() const { return bytes_.load(std::memory_order_relaxed); }

 private:
  // Retired allocations are passed to the EpochManager in batches, to amortize its per-call cost.
  static constexpr size_t kRetireBatch = 64;
  struct Batch {
    ~Batch();
    std::vector<void*> allocations;
  };

  EpochManager* const epochs_;
  std::shared_ptr<Batch> retired_ = std::make_shared<Batch>();
  std::atomic<uint64_t> bytes_{0};
};

}  // namespace vectron::index
