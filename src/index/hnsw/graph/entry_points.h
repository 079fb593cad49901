#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/mutex.h"
#include "index/hnsw/graph/candidate_pool.h"
#include "index/hnsw/memory/slab_array.h"
#include "index/hnsw/memory/slot_bitmap.h"

namespace vectron::index {

// A bounded set of the graph nodes with the highest scores, in descending order of score. Searches
// use these nodes as extra entry points into regions that greedy traversal would not reach. A Graph
// has two such sets, with different scores:
// - In extra_entry_points(), the score is the distance from the node to its parent in the spanning
//   tree that keeps the graph connected. A high score indicates an outlier or an isolated cluster.
// - In max_norm_nodes(), the score is the norm of the node's vector.
//
// Thread-safe. Readers take no lock, and may see a node twice or miss it during a concurrent
// update.
class EntryPointSet {
 public:
  static constexpr size_t kCountMax = 4096;

  // Adds `node` if its score, `node.distance`, is among the highest and memory is available. If
  // the node is already present, keeps the higher score.
  void Offer(Candidate node);
  // Like Offer for each of `nodes`, none of which may be present, but much faster if they are many.
  void OfferAll(std::vector<Candidate> nodes);
  void Remove(const SlotBitmap& removing);

  size_t size() const { return size_.load(std::memory_order_acquire); }
  // `rank` must be less than a value returned by size(). The caller must hold one epoch guard
  // (epoch-based memory reclamation) across both calls.
  Candidate operator[](size_t rank) const { return nodes_[rank].load(std::memory_order_acquire); }

  uint64_t memory_bytes() const { return nodes_.memory_bytes(); }

 private:
  bool WouldAccept(float distance) const {
    return size() < kCountMax || distance > (*this)[kCountMax - 1].distance;
  }

  Mutex mutex_;  // Serializes writers.
  TypedSlabArray<std::atomic<Candidate>> nodes_;
  std::atomic<size_t> size_{0};
};

}  // namespace vectron::index
