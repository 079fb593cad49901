#pragma once

#include <map>
#include <memory>
#include <vector>

#include "base/mutex.h"
#include "index/bulk/bulk_builder.h"
#include "index/free_slots.h"
#include "index/graph/consolidator.h"
#include "index/graph/graph_builder.h"
#include "index/index_core.h"
#include "index/vector_index.h"

namespace vectron::index {

struct LiveSlots;
class SlotFilter;
struct SearchScratch;
class VectorRestorer;

// The HNSW implementation of VectorIndex. Owns the index components and manages the slot lifecycle.
// Put stores a vector in a slot, and IndexPending later adds it to the graph. Delete leaves a
// tombstone, and Consolidate later reclaims the slot. See VectorIndex for thread safety.
class HnswIndex final : public VectorIndex {
 public:
  // `options` must be valid.
  explicit HnswIndex(const IndexOptions& options);
  ~HnswIndex() override;

  bool NeedsVectors() const override { return restorer_ != nullptr; }
  void RestoreVector(Slot slot, std::span<const float> vector) override;
  std::vector<Slot> FinishLoad() override;
  const IndexOptions& options() const override { return core_.options; }
  StatusOr<Slot> Put(std::span<const float> vector, uint64_t label) override;
  uint64_t Label(Slot slot) const override { return core_.labels[slot]; }
  void Relabel(Slot slot, uint64_t label) override;
  uint64_t FingerprintOf(Slot slot) const override;
  void Delete(Slot slot) override;
  size_t IndexPending(size_t count_max) override;
  bool Consolidate() override;
  bool FillCache() override;
  uint64_t ReleaseCache(uint64_t bytes) override { return core_.vectors.Release(bytes); }
  bool HasVectorsInMemory() const override { return core_.vectors.is_in_memory(); }
  StatusOr<std::vector<Hit>> Search(std::span<const float> query,
                                    const SearchOptions& options) const override;
  StatusOr<float> Distance(std::span<const float> query, Slot slot) const override;
  StatusOr<float> Distance(std::span<const float> query,
                           std::span<const float> vector) const override;
  StatusOr<std::vector<float>> GetVector(Slot slot) const override;
  std::unique_ptr<Snapshot> TakeSnapshot() override;
  Status WriteCheckpoint(const Snapshot& snapshot, const std::string& path,
                         uint64_t bytes_per_second_max) const override;
  bool PurgeDeleted(const Snapshot& snapshot) override;
  std::vector<uint64_t> LabelsToRelocate() override;
  IndexStats Stats() const override;
  void ForEachLive(const std::function<void(Slot slot, uint64_t label)>& visit) const override;

  // Exposes the internals for tests.
  const IndexCore& core() const { return core_; }

  // Loads a checkpoint. The index must be empty and not yet in use.
  Status Restore(const std::string& path);

 private:
  class SnapshotImpl;

  StatusOr<float> DistanceTo(std::span<const float> query, const std::byte* row) const;
  void RebuildEntryPoints();
  void UpdateExactCodes();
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
