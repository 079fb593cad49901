#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>

#include "common/mutex.h"
#include "index/graph/candidate_pool.h"
#include "index/memory/slab_array.h"
#include "index/memory/slot_bitmap.h"

namespace vectron::index {

// The nodes that are farthest from their parents (Graph::Parent), the farthest first.
//
// A vector or a group that is far from all others hangs on the rest by a long link, at a node that
// a walk has no reason to come by. As parents join all nodes to a tree, one of each such group has
// its parent outside, and so is here: a walk that ends far from its query looks at these (Walker).
// Taking the longest edges out of a spanning tree is the clustering of Zahn, "Graph-Theoretical
// Methods for Detecting and Describing Gestalt Clusters", 1971.
//
// Thread-safe. Readers take no lock; beside a change they may see a node twice or miss it.
class Landmarks {
 public:
  static constexpr size_t kCountMax = 4096;

  // `node.distance`: to its parent, as Scorer::Gap has it. Kept if it is among the greatest and
  // there is memory; a node that is there already stays as it is.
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
