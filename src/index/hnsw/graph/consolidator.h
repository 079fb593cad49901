#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "base/mutex.h"
#include "index/hnsw/graph/graph_builder.h"
#include "index/hnsw/memory/epoch.h"

namespace vectron::index {

// Removes deleted nodes (tombstones) from the graph so that their slots can be reused, like delete
// consolidation in FreshDiskANN. (A slot is a node's position in the index's arrays.) A pass starts
// when a tenth of the nodes are deleted, or earlier if many searches find mostly deleted nodes. A
// pass does the following:
// 1. Mark the deleted nodes as `removing`, so that no new links to them are added. If one of them
//    is the entry point, choose a new entry point.
// 2. Wait until the existing epoch guards are released, so that in-flight link insertions finish.
// 3. Give a new parent to every node whose parent is being removed. The parent links form a
//    spanning tree that keeps the graph connected (see GraphBuilder).
// 4. Repair every neighbor list that refers to a node being removed.
// 5. Wait for the epoch guards again, so that no search is still visiting the removed nodes.
// 6. Free the slots.
//
// Each call to Step does a bounded part of this work: it repairs a few hundred neighbor lists or
// scans the tombstones once.
//
// A vector that was deleted before it was added to the graph is in no neighbor list, so its slot
// can be freed without a pass. A vector that is still live in an open snapshot is pinned: its slot
// is not freed, because a checkpoint written from that snapshot may need the vector.
//
// Thread-safe. Only one Step runs at a time; concurrent calls return immediately.
class Consolidator {
 public:
  using SnapshotPinCheck = std::function<bool(Slot slot, uint64_t sequence)>;

  struct Context {
    EpochManager& epochs;
    Graph& graph;
    GraphBuilder& builder;
    const SlotBitmap& live;
    SlotBitmap& removing;  // Written only by the consolidator.
    // Returns the current scorer. Requires an epoch guard.
    std::function<Scorer()> scorer;
    // Returns the sequence number of the oldest open snapshot, or kNoSnapshot.
    std::function<uint64_t()> oldest_snapshot;
    // Returns a function that tests whether a slot deleted at `sequence` is live in any currently
    // open snapshot.
    std::function<SnapshotPinCheck()> make_pin_check;
    const std::atomic<uint64_t>& slot_count;
    std::atomic<uint64_t>& indexed_vector_count;  // Number of nodes in the graph.
    // Deleted slots that are not free yet. The caller increments it before calling AddDead.
    std::atomic<uint64_t>& dead_count;
    // Number of searches that found mostly deleted nodes. Reset at the start and end of a pass.
    std::atomic<uint64_t>& mostly_deleted_search_count;
  };

  static constexpr uint64_t kNoSnapshot = ~uint64_t{0};

  explicit Consolidator(Context context);

  // Registers a deleted slot. `sequence` orders deletions and snapshots and must not decrease
  // between calls. Call only from the apply thread (the index's single writer).
  void AddDead(Slot slot, uint64_t sequence);
  // Returns true if it did any work. Appends freed slots to `freed`.
  bool Step(std::vector<Slot>* freed);

  // Returns true if no slot deleted before `sequence` is left in the graph. Otherwise forces the
  // next pass to start, even below the tombstone threshold.
  bool RequestPurge(uint64_t sequence);

 private:
  // Minimum number of tombstones before FreeNeverIndexed scans them.
  static constexpr uint64_t kTombstoneScanThresholdMin = 4096;

  enum class Phase { kIdle, kWaitForBuilders, kReparent, kRepair, kWaitForReaders };
  struct Tombstone {
    Slot slot;
    uint64_t sequence;
  };

  bool MaybeStartPass() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Removes and returns all entries of dead_. Stores in `*is_pinned` a function that tests whether
  // a snapshot pins an entry. The caller must pass the entries that it does not use to PutBack.
  std::vector<Tombstone> DrainDead(SnapshotPinCheck* is_pinned)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void PutBack(const std::vector<Tombstone>& remaining) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Moves the slots that can be freed from dead_ to removing_slots_.
  void SelectSlotsToRemove() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Frees deleted slots that were never added to the graph. Returns true if it did any work.
  bool FreeNeverIndexed(std::vector<Slot>* freed) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Moves the slots in deferred_ back to dead_ once the oldest snapshot has been released.
  void RequeueDeferred() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void MoveEntryPoint() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ClearRemovedStates() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Free(std::vector<Slot>* freed) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Continues the sweep over all nodes, reparenting or repairing them depending on the phase.
  void Sweep() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Context context_;

  Mutex dead_mutex_;
  std::vector<Tombstone> dead_ ABSL_GUARDED_BY(dead_mutex_);

  Mutex mutex_;
  Phase phase_ ABSL_GUARDED_BY(mutex_) = Phase::kIdle;
  std::vector<Slot> removing_slots_ ABSL_GUARDED_BY(mutex_);
  // Lowest sequence number in removing_slots_.
  uint64_t oldest_removing_sequence_ ABSL_GUARDED_BY(mutex_) = kNoSnapshot;
  bool is_purge_requested_ ABSL_GUARDED_BY(mutex_) = false;
  // Deleted slots that are pinned by snapshots, and the sequence number of the oldest such
  // snapshot.
  std::vector<Tombstone> deferred_ ABSL_GUARDED_BY(mutex_);
  uint64_t deferred_snapshot_ ABSL_GUARDED_BY(mutex_) = kNoSnapshot;
  uint64_t epoch_ ABSL_GUARDED_BY(mutex_) = 0;      // The epoch being waited for.
  uint64_t next_slot_ ABSL_GUARDED_BY(mutex_) = 0;  // Position of the sweep.
  uint64_t end_slot_ ABSL_GUARDED_BY(mutex_) = 0;
  std::unique_ptr<LinkScratch> scratch_ ABSL_GUARDED_BY(mutex_);  // Allocated only during a pass.
  // FreeNeverIndexed scans dead_ when it reaches this size.
  uint64_t tombstone_scan_threshold_ ABSL_GUARDED_BY(mutex_) = kTombstoneScanThresholdMin;
  // Deleted slots that were never added to the graph. They are freed once all epoch guards from
  // before never_indexed_epoch_ are released.
  std::vector<Slot> never_indexed_ ABSL_GUARDED_BY(mutex_);
  uint64_t never_indexed_epoch_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::index
