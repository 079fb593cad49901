#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>

#include "common/mutex.h"
#include "index/graph/candidate_pool.h"
#include "index/memory/slab_array.h"
#include "index/memory/slot_bitmap.h"

namespace vectron::index {

// The nodes that stand out most by some measure, the greatest first: places that walks look at
// because no way of near neighbours leads there. See Graph::landmarks and Graph::longest.
//
// Thread-safe. Readers take no lock; beside a change they may see a node twice or miss it.
class Landmarks {
 public:
  static constexpr size_t kCountMax = 4096;

  // `node.distance` is the measure. Kept if it is among the greatest and there is memory; of a node
  // that is there already, the greater one counts.
  void Offer(Candidate node);
  void Remove(const SlotBitmap& doomed);

  size_t size() const { return size_.load(std::memory_order_acquire); }
  // `rank` is below a size() that was seen under the same epoch guard.
  Candidate operator[](size_t rank) const { return nodes_[rank].load(std::memory_order_acquire); }

  uint64_t memory_bytes() const { return nodes_.memory_bytes(); }

 private:
  bool Takes(float distance) const {
    return size() < kCountMax || distance > (*this)[kCountMax - 1].distance;
  }

  Mutex mutex_;  // among writers
  TypedSlabArray<std::atomic<Candidate>> nodes_;
  std::atomic<size_t> size_{0};
};

}  // namespace vectron::index
