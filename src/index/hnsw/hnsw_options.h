#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "base/cache_budget.h"
#include "base/memory_governor.h"
#include "base/runtime.h"
#include "index/common/search_options.h"
#include "index/common/vector_source.h"
#include "model/collection.h"

namespace vectron::index {

// Default for HnswOptions::full_scan_threshold_components. Equivalent to 40,960 vectors of
// dimension 128 or 20,480 of dimension 384, which take about a millisecond to scan.
inline constexpr uint64_t kFullScanThresholdComponents = uint64_t{10} << 20;

struct HnswOptions {
  Runtime* runtime = nullptr;  // Required.
  uint32_t dimension = 0;
  Metric metric = Metric::kL2;
  Quantization quantization = Quantization::kSq8;
  uint32_t bits_max = 8;  // For Quantization::kAuto: the widest codes for which there is memory.
  // For Quantization::kAuto: the codes keep 8 bits while they take less memory than this. So few
  // fit into the CPU's cache, where narrower ones are no faster.
  uint64_t narrowed_bytes_min = 32 << 20;
  // If set, the index holds about this share of its field, and that threshold is for the whole.
  const std::atomic<double>* collection_share = nullptr;
  uint32_t m = 16;  // Links per node on upper layers; 2m on layer 0.
  uint32_t ef_construction = 200;
  uint64_t seed = 1;               // Seeds the assignment of node levels.
  uint64_t slots_max = kSlotsMax;  // Put fails beyond this many slots.
  // Quantizer training is postponed while the new codes would exceed this limit. Null means
  // unlimited.
  MemoryGovernor* memory = nullptr;
  const std::atomic<bool>* is_closing = nullptr;  // If set, training stops once this is true.
  // If this is not null, Load reports to it the memory that it allocates.
  MemoryReservation* load_reservation = nullptr;
  // Has the original vectors, of which the index keeps a cache. A search fails if it cannot read
  // one. If null, as in tests and benchmarks, the index keeps all vectors and cannot be loaded.
  std::shared_ptr<const VectorSource> vector_source;
  // Limits the cache, and must outlive the index. Null means unlimited. Without quantization, the
  // vectors are required instead of cached, because a graph search reads thousands of them.
  CacheBudget* cache_budget = nullptr;
  bool on_disk = false;  // Caches only the vectors that were read last. Requires quantization.
  // A collection is searched exhaustively if vector count * (dimension + 128) is at most this
  // value, because exact results are cheap at that size. The 128 accounts for the fixed cost of
  // scanning a vector. The limit is divided among the shards (see SearchOptions::shard_count). Set
  // it to 0 to disable this rule in tests and benchmarks of the graph.
  uint64_t full_scan_threshold_components = kFullScanThresholdComponents;
  // The number of unindexed vectors at which IndexPending starts to insert them in batches (see
  // BulkBuilder). Tests and benchmarks change it to select one way of inserting.
  uint64_t bulk_backlog_min = 4096;
  // The type in which vectors are expected to fit. They take only that much memory if they do.
  Datatype datatype = Datatype::kFloat32;
};

inline constexpr uint32_t kMMin = 2;
inline constexpr uint32_t kMMax = 256;
inline constexpr uint32_t kEfConstructionMax = 10'000;

// Returns whether `vector_count` vectors are within this shard's share of
// HnswOptions::full_scan_threshold_components.
inline bool IsSmallEnoughToScan(uint64_t vector_count, const HnswOptions& index,
                                const SearchOptions& search) {
  constexpr uint64_t kRowOverheadComponents = 128;  // Fixed cost of scanning one vector.
  return vector_count * (index.dimension + kRowOverheadComponents) <=
         index.full_scan_threshold_components / search.shard_count;
}

}  // namespace vectron::index
