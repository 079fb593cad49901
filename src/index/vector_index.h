#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/cache_budget.h"
#include "base/error.h"
#include "base/memory_limit.h"
#include "base/runtime.h"
#include "index/vector_source.h"
#include "model/collection.h"

struct roaring_bitmap_s;  // CRoaring's roaring_bitmap_t

namespace vectron::index {

// The internal id of a vector in the index. It is stable while the vector is live. A slot is reused
// only after its vector is deleted, the links to it are repaired, and every search that could have
// seen it has finished.
using Slot = uint32_t;
inline constexpr Slot kNoSlot = ~Slot{0};
// Maximum number of slots. Search candidates and graph links use the highest bit of a Slot as a
// flag, and kNoSlot is reserved.
inline constexpr uint64_t kSlotsMax = (uint64_t{1} << 31) - 1;

// Default for IndexOptions::full_scan_threshold_components. Equivalent to 40,960 vectors of
// dimension 128 or 20,480 of dimension 384, which take about a millisecond to scan.
inline constexpr uint64_t kFullScanThresholdComponents = uint64_t{10} << 20;

struct IndexOptions {
  Runtime* runtime = nullptr;  // Required.
  uint32_t dimension = 0;
  Metric metric = Metric::kL2;
  Quantization quantization = Quantization::kSq8;
  uint32_t m = 16;  // Links per node on upper layers; 2m on layer 0.
  uint32_t ef_construction = 200;
  uint64_t seed = 1;               // Seeds the assignment of node levels.
  uint64_t slots_max = kSlotsMax;  // Put fails beyond this many slots.
  // Quantizer training is postponed while the new codes would exceed this limit. Null means
  // unlimited.
  MemoryLimit* memory = nullptr;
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

// Returns the memory that the code of one vector takes, or 0 without quantization.
size_t CodeBytes(Quantization requested, Metric metric, uint32_t dimension);

// Converts a Hit's distance to the score shown to users. The conversion is monotonic, but different
// distances may yield the same score.
float ScoreOf(Metric metric, float distance);

struct Hit {
  Slot slot = kNoSlot;
  // The exact distance, computed from the f32 vectors. Smaller is nearer for every metric: it is
  // the distance for l2 and manhattan, 1 - similarity for cosine, and the negated inner product for
  // dot. It is an estimate only if SearchOptions::rescore is false.
  float distance = 0;
  // The label of the vector that `distance` was computed from. Looking it up by slot later would be
  // unsafe, because the slot may have been reused.
  uint64_t label = 0;

  bool operator==(const Hit&) const = default;
};

// The strategy of a filtered search.
enum class FilterPlan {
  kAuto,    // Lowest estimated cost. Small indexes are scanned.
  kScan,    // Computes the distance to every match (pre-filtering).
  kTwoHop,  // Traverses only matches, hopping over non-matching nodes (ACORN-1).
  kInline,  // Traverses all nodes and collects the matches. The beam widens as matches get rarer.
};

struct SearchOptions {
  uint32_t k = 10;     // >= 1
  uint32_t ef = 64;    // Beam width. Raised to k if smaller.
  bool exact = false;  // Scan every vector instead of searching the graph.
  // Number of shards that the request searches (>= 1). Each gets an equal share of
  // IndexOptions::full_scan_threshold_components, so adding shards does not add to the cost of
  // scanning.
  uint32_t shard_count = 1;

  // Uses the full vectors throughout, as if there were no codes.
  bool ignore_codes = false;
  // A graph search on codes rescores at least this many times k candidates. It may rescore more if
  // the quantization error bounds require it.
  float oversampling = 1;
  // If false, a search on low-bit codes does not read the full vectors, and both ranks by and
  // returns estimated distances. Has no effect on other searches, including exact ones.
  bool rescore = true;

  // Restricts the results to slots that are in `filter_slots` (if not null) and for which `filter`
  // (if not empty) returns true.
  //
  // Prefer the bitmap, because its matches can be counted and enumerated without testing every
  // slot. It must not change during the search, and may contain deleted or nonexistent slots. The
  // predicate is called many times on the searching thread and must be cheap. Slots are reused, so
  // a caller that caches them must check the labels of the hits.
  const roaring_bitmap_s* filter_slots = nullptr;
  std::function<bool(Slot)> filter;
  // Ignores the slots that Put or Relabel has given a larger label. A caller whose labels only grow
  // thus searches the index as of an earlier moment, less what was deleted or relabeled since. A
  // slot that is relabeled during the search may be returned with its new label.
  uint64_t label_max = UINT64_MAX;
  // Approximate number of live slots that pass the filter. Estimated by sampling if absent.
  std::optional<uint64_t> filter_count;
  FilterPlan filter_plan = FilterPlan::kAuto;  // Override only in tests and benchmarks.
  // Compares two labels to break ties between hits with equal scores, including ties at the k-th
  // result. If this function is empty, ties are broken by slot. A graph search is approximate, so
  // it may not consider every tied vector if there are thousands of them.
  std::function<bool(uint64_t, uint64_t)> label_less;
  // A pagination cursor, like Lucene's searchAfter. Only hits after the cursor are returned: those
  // with a worse score, and those with an equal score for which is_label_after(label) is true (none
  // if the function is empty). The index keeps no state between pages.
  struct After {
    float score = 0;
    std::function<bool(uint64_t label)> is_label_after;
  };
  std::optional<After> after;
};

// Returns whether `vector_count` vectors are within this shard's share of
// IndexOptions::full_scan_threshold_components.
inline bool IsSmallEnoughToScan(uint64_t vector_count, const IndexOptions& index,
                                const SearchOptions& search) {
  constexpr uint64_t kRowOverheadComponents = 128;  // Fixed cost of scanning one vector.
  return vector_count * (index.dimension + kRowOverheadComponents) <=
         index.full_scan_threshold_components / search.shard_count;
}

struct IndexStats {
  uint64_t live_count = 0;              // Vectors that were put and not deleted.
  uint64_t deleted_count = 0;           // Deleted vectors whose slots are not reusable yet.
  uint64_t unindexed_vector_count = 0;  // Unindexed live vectors, which searches scan.
  uint64_t slot_count = 0;              // High-water mark of slots.
  uint64_t memory_bytes = 0;            // Memory that the index requires.
  uint64_t value_count = 0;             // Components of all live vectors.
  uint64_t cached_bytes = 0;            // Memory for original vectors, besides memory_bytes.
  // Fraction of recent insertions that had to be repeated on the full-precision vectors because the
  // quantized codes were too inaccurate.
  double fallback_rate = 0;
};

// An HNSW index (Malkov and Yashunin, "Efficient and robust approximate nearest neighbor search
// using Hierarchical Navigable Small World graphs", TPAMI 2020) over vectors of one dimension and
// metric.
//
// Put makes a vector searchable immediately. Background threads later call IndexPending to insert
// it into the graph. Every search also scans the unindexed vectors, so it sees everything that was
// put before it started.
//
// Thread safety: Put and Delete must be called by one thread at a time (the apply thread). Search,
// GetVector, IndexPending, Consolidate, WriteCheckpoint, Stats and the methods for the cache may
// run on any number of threads, concurrently with each other and with Put and Delete. Readers take
// no locks.
//
// A search that runs concurrently with a replacement (Put of the new vector, then Delete of the old
// one) sees at least one of the two slots.
class VectorIndex {
 public:
  // Returns INVALID_ARGUMENT if an option is out of range.
  static StatusOr<std::unique_ptr<VectorIndex>> Create(const IndexOptions& options);

  // Loads a file written by WriteCheckpoint. Returns CORRUPTION if it is truncated or modified,
  // INCOMPATIBLE_FORMAT if it has another version, and INVALID_ARGUMENT if its dimension, metric,
  // quantization, m or seed differs from `options`.
  //
  // `options` must have a VectorSource. If NeedsVectors, next call RestoreVector for each live
  // slot. Then call FinishLoad. Until then, the only other methods that may be called are Label,
  // FingerprintOf, ForEachLive and Stats.
  static StatusOr<std::unique_ptr<VectorIndex>> Load(const IndexOptions& options,
                                                     const std::string& path);

  virtual ~VectorIndex() = default;

  // Returns whether the checkpoint has no codes: the index is small, has no quantization, or was
  // saved by version 1.0. Otherwise loading needs no vectors, and the cache starts out empty.
  virtual bool NeedsVectors() const = 0;
  // Gives a live slot of a loaded index its vector. Does nothing if `vector` is not the one that
  // the slot had in the checkpoint. May be called concurrently for different slots.
  virtual void RestoreVector(Slot slot, std::span<const float> vector) = 0;
  // Completes loading. Returns the live slots that needed RestoreVector but did not get their
  // vectors. The caller must delete them.
  [[nodiscard]] virtual std::vector<Slot> FinishLoad() = 0;

  virtual const IndexOptions& options() const = 0;

  // Stores `vector`, which must have `dimension` finite components, in a free slot.
  // `label` is an opaque value that is returned in hits and saved in checkpoints. Returns
  // INVALID_ARGUMENT for an invalid vector, or OVERLOADED if out of slots or memory.
  virtual StatusOr<Slot> Put(std::span<const float> vector, uint64_t label) = 0;

  // Returns the label of `slot`. Call it on the apply thread for a live slot, or from
  // SearchOptions::filter for the slot that it is given.
  virtual uint64_t Label(Slot slot) const = 0;
  // Changes the label of a live slot. Apply thread only. A checkpoint that is being written may get
  // either label.
  virtual void Relabel(Slot slot, uint64_t label) = 0;
  // Returns the Fingerprint of a live slot's vector. Apply thread only.
  virtual uint64_t FingerprintOf(Slot slot) const = 0;

  // Marks `slot`, which must be live, as deleted. Searches that start afterwards do not return it.
  virtual void Delete(Slot slot) = 0;

  // Inserts up to `count_max` unindexed vectors into the graph and returns the number processed.
  // Returns 0 if there are none, or if other threads have claimed them all. A large backlog is
  // inserted in batches, which the calling threads prepare together. A call that only helped to
  // prepare a batch returns 1. The duration of a call is roughly proportional to `count_max`.
  virtual size_t IndexPending(size_t count_max) = 0;

  // Performs a bounded amount of work to repair the links around deleted nodes and free their
  // slots. Returns true if there was work to do.
  virtual bool Consolidate() = 0;

  // Reads a bounded number of vectors into the cache, if some are missing and there is room for
  // them. Returns true if there was work to do.
  virtual bool FillCache() = 0;
  // Evicts at least `bytes` from the cache, or all of it, and returns the number of bytes evicted.
  // Running searches delay freeing them. The CacheBudget does this itself when memory is short.
  virtual uint64_t ReleaseCache(uint64_t bytes) = 0;
  // Returns false if a search may have to read from the VectorSource. Cheap.
  virtual bool HasVectorsInMemory() const = 0;

  // Returns up to k nearest live vectors that pass the filter, nearest first. Ties are broken by
  // `label_less` or by slot. Returns INVALID_ARGUMENT for an invalid query, or an error if the
  // request has exhausted its work budget, timed out or been cancelled (see base/budget.h).
  virtual StatusOr<std::vector<Hit>> Search(std::span<const float> query,
                                            const SearchOptions& options) const = 0;

  // Returns the exact distance, as defined for Hit, between `query` and a live slot.
  virtual StatusOr<float> Distance(std::span<const float> query, Slot slot) const = 0;
  // Like the above, for a vector that need not be in the index.
  virtual StatusOr<float> Distance(std::span<const float> query,
                                   std::span<const float> vector) const = 0;

  // Returns a bit-exact copy of the stored vector, or POINT_NOT_FOUND if `slot` is not live.
  virtual StatusOr<std::vector<float>> GetVector(Slot slot) const = 0;

  // A point-in-time view of the slots' contents, which can be checkpointed while updates continue.
  // It must be taken on the apply thread, between calls to Put and Delete.
  class Snapshot {
   public:
    virtual ~Snapshot() = default;
  };
  virtual std::unique_ptr<Snapshot> TakeSnapshot() = 0;

  // Creates and fsyncs a checkpoint at `path`, without renaming it. The live slots are
  // exactly as of `snapshot`, but the graph's links are copied while they keep changing. Load
  // therefore drops links to newer vectors and treats vectors without saved links as unindexed. The
  // write rate is limited to `bytes_per_second_max` unless it is 0. Blocks on disk I/O.
  // Thread-safe.
  virtual Status WriteCheckpoint(const Snapshot& snapshot, const std::string& path,
                                 uint64_t bytes_per_second_max) const = 0;

  // Returns true once every vector deleted before `snapshot` has been removed from the graph, so
  // that no later checkpoint contains it. Until then, each call makes Consolidate run even if the
  // number of deleted vectors is below its threshold. Thread-safe.
  virtual bool PurgeDeleted(const Snapshot& snapshot) = 0;
  // Returns the labels of the live vectors in slot ranges that are mostly empty. These vectors
  // prevent the memory of their ranges from being released. The caller can compact the index by
  // putting each of these vectors again and deleting its old slot. Thread-safe.
  virtual std::vector<uint64_t> LabelsToRelocate() = 0;

  virtual IndexStats Stats() const = 0;

  // Calls `visit` for each live slot in ascending order.
  virtual void ForEachLive(const std::function<void(Slot slot, uint64_t label)>& visit) const = 0;
};

}  // namespace vectron::index
