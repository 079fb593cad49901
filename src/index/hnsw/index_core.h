#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>

#include "index/hnsw/code_store.h"
#include "index/hnsw/external_vectors.h"
#include "index/hnsw/graph/graph.h"
#include "index/hnsw/hnsw_options.h"
#include "index/hnsw/label_store.h"
#include "index/hnsw/memory/epoch.h"
#include "index/hnsw/memory/slot_bitmap.h"
#include "index/hnsw/unindexed_queue.h"
#include "index/hnsw/vector_space.h"
#include "index/hnsw/vector_store.h"

namespace vectron::index {

// The state of an HNSW index, shared by searches, updates and checkpointing. Each member documents
// its own thread safety. A slot is a vector's internal id. The "apply thread" is the one thread
// that calls Put and Delete.
//
// Put publishes a vector in three steps, each with release ordering. It writes the vector and its
// quantized code, sets the slot's bit in `live`, and queues the slot in `unindexed` for insertion
// into the graph. Delete clears the bit in `live`. A slot is reused only after all graph edges to
// it are removed and all readers that could have seen it have released their epoch guards.
struct IndexCore {
  IndexCore(const HnswOptions& index_options, const Kernels& kernels)
      : options(index_options),
        vectors(options, epochs, MakeVectorContext()),
        space(options.metric, vectors, kernels),
        graph(options.m, options.seed),
        codes(options, space, graph, epochs, slot_count),
        unindexed(epochs) {}

  // The next three scorers always use low-bit codes, because those are chosen to keep the floats on
  // disk. They skip 8-bit codes while many insertions find them too coarse.
  Scorer MakeSearchScorer(Status* read_error) const {
    return MakeScorerIf(read_error, [](const CodeSet& set) {
      return set.rabitq != nullptr || set.fallback_tracker.fallback_rate() <= 0.5;
    });
  }
  // An insertion falls back to floats if the codes cannot rank the node's candidate neighbors.
  Scorer MakeBuildScorer() const {
    return MakeScorerIf(/*read_error=*/nullptr, [this](const CodeSet& set) {
      return set.rabitq != nullptr || set.fallback_tracker.ShouldTryCodes(BuildFallbackRateMax());
    });
  }
  // A repair of neighbor lists cannot fall back to floats midway.
  Scorer MakeRepairScorer() const {
    return MakeScorerIf(/*read_error=*/nullptr, [this](const CodeSet& set) {
      return set.rabitq != nullptr ||
             set.fallback_tracker.fallback_rate() <= BuildFallbackRateMax();
    });
  }
  // Returns a scorer that uses codes if they exist, no vector was clipped to the quantizer's range,
  // and `predicate` returns true for the codes. Otherwise the scorer uses floats.
  template <typename Predicate>
  Scorer MakeScorerIf(Status* read_error, Predicate&& predicate) const {
    const CodeSet* set = codes.current();
    const bool use = set != nullptr && !set->has_clipped_codes.load(std::memory_order_relaxed) &&
                     predicate(*set);
    return Scorer(space, use ? set : nullptr, read_error);
  }
  uint64_t SlotCount() const { return slot_count.load(std::memory_order_acquire); }

  // These offer slots to `accept`, and return whether it accepted one. FindDuplicate offers up to
  // `count_max` of the duplicates that follow `slot`. FindNear offers the nodes that are few links
  // away from it, and then some arbitrary slots.
  bool FindDuplicate(Slot slot, uint64_t count_max, absl::FunctionRef<bool(Slot)> accept) const;
  bool FindNear(Slot slot, absl::FunctionRef<bool(Slot)> accept) const;

  // Maximum fallback rate (the fraction of insertions that had to fall back from 8-bit codes to
  // floats) at which codes are still used to modify the graph. It is higher if floats are on disk.
  double BuildFallbackRateMax() const { return vectors.is_in_memory() ? 0.02 : 0.25; }

  const HnswOptions options;
  EpochManager epochs;
  std::atomic<uint64_t> slot_count{0};  // Slots ever used. Only the apply thread increases it.
  SlotBitmap live;                      // Written by the apply thread.
  LabelStore labels;
  VectorStore vectors;
  VectorSpace space;
  Graph graph;
  CodeStore codes;  // Unused without quantization.
  UnindexedQueue unindexed;

  std::atomic<uint64_t> live_count{0};
  std::atomic<uint64_t> unindexed_vector_count{0};  // Live vectors not yet in the graph.
  std::atomic<uint64_t> indexed_vector_count{0};    // Nodes in the graph, including deleted ones.
  // Deleted vectors whose slots are not free yet. Incremented before the live bit is cleared.
  std::atomic<uint64_t> dead_count{0};
  // Number of searches that found mostly deleted nodes. A high count starts the removal of deleted
  // nodes from the graph, even if only a small fraction of all nodes is deleted.
  mutable std::atomic<uint64_t> mostly_deleted_search_count{0};

 private:
  ExternalVectors::Context MakeVectorContext() const;
  // See ExternalVectors::Context::approximate_vector.
  bool SubstituteVector(Slot slot, float* vector) const;
};

}  // namespace vectron::index
