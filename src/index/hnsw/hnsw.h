#pragma once

#include <map>
#include <memory>
#include <vector>

#include "base/mutex.h"
#include "index/common/example_search.h"
#include "index/common/slot_stats.h"
#include "index/hnsw/bulk/bulk_builder.h"
#include "index/hnsw/free_slots.h"
#include "index/hnsw/graph/consolidator.h"
#include "index/hnsw/graph/graph_builder.h"
#include "index/hnsw/hnsw_options.h"
#include "index/hnsw/index_core.h"

namespace vectron::index {

struct LiveSlots;
class SlotFilter;
struct SearchScratch;
class VectorRestorer;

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
class Hnsw {
 public:
  static constexpr bool kAllowsLabelInFilter = true;  // See Label.

  // Returns INVALID_ARGUMENT if an option is out of range.
  static StatusOr<std::unique_ptr<Hnsw>> Create(const HnswOptions& options);

  // Loads a file written by WriteCheckpoint. Returns CORRUPTION if it is truncated or modified,
  // INCOMPATIBLE_FORMAT if it has another version, and INVALID_ARGUMENT if its dimension, metric,
  // quantization, m or seed differs from `options`.
  //
  // `options` must have a VectorSource. If NeedsVectors, next call RestoreVector for each live
  // slot. Then call FinishLoad. Until then, the only other methods that may be called are Label,
  // FingerprintOf, ForEachLive and Stats.
  static StatusOr<std::unique_ptr<Hnsw>> Load(const HnswOptions& options, const std::string& path);

  // Returns the width of the codes in the checkpoint of an index with Quantization::kAuto, or 8 if
  // it has none or cannot be read. Reads only the file's header.
  static uint32_t SavedBits(const std::string& path);

  // `options` must be valid.
  explicit Hnsw(const HnswOptions& options);
  ~Hnsw();

  // Returns whether the checkpoint has no codes that can be used: the index is small, has no
  // quantization, was saved by version 1.0, or had codes wider than HnswOptions::bits_max.
  // Otherwise loading needs no vectors, and the cache starts out empty.
  bool NeedsVectors() const { return restorer_ != nullptr; }
  // Gives a live slot of a loaded index its vector. Does nothing if `vector` is not the one that
  // the slot had in the checkpoint. May be called concurrently for different slots.
  void RestoreVector(Slot slot, std::span<const float> vector);
  // Completes loading. Returns the live slots that needed RestoreVector but did not get their
  // vectors. The caller must delete them.
  [[nodiscard]] std::vector<Slot> FinishLoad();

  const HnswOptions& options() const { return core_.options; }
  // For the width of the codes, which any thread may read or limit.
  CodeStore& codes() { return core_.codes; }

  // Stores `vector`, which must have `dimension` finite components, in a free slot.
  // `label` is an opaque value that is returned in hits and saved in checkpoints. Returns
  // INVALID_ARGUMENT for an invalid vector, or OVERLOADED if out of slots or memory.
  StatusOr<Slot> Put(std::span<const float> vector, uint64_t label);

  // Returns the label of `slot`. Call it on the apply thread for a live slot, or from
  // SearchOptions::filter for the slot that it is given.
  uint64_t Label(Slot slot) const { return core_.labels[slot]; }
  // Changes the label of a live slot. Apply thread only. A checkpoint that is being written may get
  // either label.
  void Relabel(Slot slot, uint64_t label);
  // Returns the Fingerprint of a live slot's vector. Apply thread only.
  uint64_t FingerprintOf(Slot slot) const;

  // Marks `slot`, which must be live, as deleted. Searches that start afterwards do not return it.
  void Delete(Slot slot);

  // Inserts up to `count_max` unindexed vectors into the graph and returns the number processed.
  // Returns 0 if there are none, or if other threads have claimed them all. A large backlog is
  // inserted in batches, which the calling threads prepare together. A call that only helped to
  // prepare a batch returns 1. The duration of a call is roughly proportional to `count_max`.
  size_t IndexPending(size_t count_max);

  // Performs a bounded amount of work to repair the links around deleted nodes and free their
  // slots. Returns true if there was work to do.
  bool Consolidate();

  // Reads a bounded number of vectors into the cache, if some are missing and there is room for
  // them. Returns true if there was work to do.
  bool FillCache();
  // Evicts at least `bytes` from the cache, or all of it, and returns the number of bytes evicted.
  // Running searches delay freeing them. The CacheBudget does this itself when memory is short.
  uint64_t ReleaseCache(uint64_t bytes) { return core_.vectors.Release(bytes); }
  // Returns false if a search may have to read from the VectorSource. Cheap.
  bool HasVectorsInMemory() const { return core_.vectors.is_in_memory(); }

  // Returns up to k nearest live vectors that pass the filter, nearest first. Ties are broken by
  // `label_less` or by slot. Returns INVALID_ARGUMENT for an invalid query, or an error if the
  // request has exhausted its work budget, timed out or been cancelled (see base/budget.h).
  StatusOr<std::vector<Hit>> Search(std::span<const float> query,
                                    const SearchOptions& options) const;
  // Like Search, for the best matches of a query by examples.
  StatusOr<std::vector<ScoredHit>> SearchByExamples(const ExampleQuery& query,
                                                    const SearchOptions& options) const;

  // Returns the exact distance, as defined for Hit, between `query` and a live slot.
  StatusOr<float> Distance(std::span<const float> query, Slot slot) const;
  // Like the above, for a vector that need not be in the index.
  StatusOr<float> Distance(std::span<const float> query, std::span<const float> vector) const;

  // Returns a bit-exact copy of the stored vector, or POINT_NOT_FOUND if `slot` is not live.
  StatusOr<std::vector<float>> GetVector(Slot slot) const;

  // Call it on the apply thread, between calls to Put and Delete.
  std::unique_ptr<SlotSnapshot> TakeSnapshot();

  // Creates and fsyncs a checkpoint at `path`, without renaming it. The live slots are
  // exactly as of `snapshot`, but the graph's links are copied while they keep changing. Load
  // therefore drops links to newer vectors and treats vectors without saved links as unindexed. The
  // write rate is limited to `bytes_per_second_max` unless it is 0. Blocks on disk I/O.
  // Thread-safe.
  Status WriteCheckpoint(const SlotSnapshot& snapshot, const std::string& path,
                         uint64_t bytes_per_second_max) const;

  // Returns true once every vector deleted before `snapshot` has been removed from the graph, so
  // that no later checkpoint contains it. Until then, each call makes Consolidate run even if the
  // number of deleted vectors is below its threshold. Thread-safe.
  bool PurgeDeleted(const SlotSnapshot& snapshot);
  // Returns the labels of the live vectors in slot ranges that are mostly empty. These vectors
  // prevent the memory of their ranges from being released. The caller can compact the index by
  // putting each of these vectors again and deleting its old slot. Thread-safe.
  std::vector<uint64_t> LabelsToRelocate();

  SlotStats Stats() const;

  // Calls `visit` for each live slot in ascending order.
  void ForEachLive(const std::function<void(Slot slot, uint64_t label)>& visit) const;

  // Exposes the internals for tests.
  const IndexCore& core() const { return core_; }

  // Loads a checkpoint. The index must be empty and not yet in use.
  Status Restore(const std::string& path);

 private:
  class SnapshotImpl;

  StatusOr<float> DistanceTo(std::span<const float> query, const std::byte* row) const;
  void RebuildEntryPoints();
  void UpdateCaching();
  StatusOr<Slot> AllocateSlot();
  Status OutOfMemoryError() const;
  Status Reserve(uint64_t slots);
  void IndexClaimedEntry(const BulkBuilder::Insertion& insertion, LinkScratch* scratch);
  // Returns the sequence number of the oldest open snapshot, or Consolidator::kNoSnapshot.
  uint64_t OldestSnapshot() const;
  // Returns a function that tests whether a slot deleted at `sequence` is live in an open snapshot.
  std::function<bool(Slot slot, uint64_t sequence)> MakeSnapshotPinCheck() const;

  IndexCore core_;
  SlotBitmap removing_;  // Deleted slots that consolidator_ is removing from the graph.
  GraphBuilder builder_;
  BulkBuilder bulk_builder_;
  Consolidator consolidator_;

  std::unique_ptr<VectorRestorer> restorer_;  // Null except between Restore and FinishLoad.
  uint64_t sequence_ = 1;                     // Orders deletions and snapshots. Apply thread only.

  Mutex consolidate_mutex_;  // Held while slots move from consolidator_ to free_.
  FreeSlots free_;

  // The open snapshots, by sequence number. Each snapshot shares ownership of the registry, because
  // a snapshot may outlive the index.
  struct SnapshotRegistry {
    using OpenSnapshots = std::multimap<uint64_t, std::shared_ptr<const LiveSlots>>;

    Mutex mutex;
    OpenSnapshots open_snapshots ABSL_GUARDED_BY(mutex);
  };
  const std::shared_ptr<SnapshotRegistry> snapshots_ = std::make_shared<SnapshotRegistry>();
};

}  // namespace vectron::index
