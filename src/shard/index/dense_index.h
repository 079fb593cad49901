#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "shard/index/checkpoint_policy.h"
#include "shard/index/index.h"
#include "shard/index/recovery_memory_reservation.h"
#include "shard/index/slot_map.h"
#include "shard/index/vector_field_index.h"

namespace vectron::shard {

// The graph of a dense field, or the index of a multivector field. A slot's label is its number.
//
// A write that keeps the vector only relabels its slot, so the graph stays as it is. The same holds
// when the index catches up: a slot whose number has died since the checkpoint is *orphaned*, and a
// later point with the same vector (by its fingerprint) adopts it. So a checkpoint is of use
// however old it is, and even if all points have new numbers.
class DenseIndex final : public Index {
 public:
  // `saved.definition` must be valid.
  DenseIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved);

  Status Load(const std::shared_ptr<const Store>& store, const LiveNumbers& live) override;
  Status Add(PointReader* reader) override;
  Status EndBatch(const NumberSet* dead, const LiveNumbers& live) override;
  void DropDead(const LiveNumbers& live) override;

  IndexPtr Restart() const override;
  bool IsSaveDue(SaveRule rule) override;
  Status Save(SaveRule rule, const LiveNumbers& live, Mutex& apply_mutex) override;
  SavedIndex saved() const override;
  uint64_t memory_bytes() const override;
  uint64_t disk_bytes() const override { return file_bytes_; }

  const VectorConfig& config() const { return config_; }  // See IndexDefinition::field.
  // Whether the disk has space for the next checkpoint only if the last one is deleted first.
  bool NeedsSpaceOfCheckpoint(uint64_t free_bytes) const;
  void ForgetCheckpoint();
  // Makes the index build from the store, instead of loading its checkpoint.
  void StartOverUnlessLoaded();

  // The rest requires that the index has been current.
  VectorFieldIndex& vectors() const { return *vectors_; }
  const SlotMap& slots() const { return slots_; }
  // See VectorFieldIndex::DoBackgroundWork.
  bool DoBackgroundWork(size_t count_max);
  // Whether removing the deleted vectors from the graph would free a good part of its memory.
  bool HasManyDeletedVectors() const;

 private:
  Status LoadCheckpoint(const Store& store, const LiveNumbers& live, const std::string& path,
                        const VectorFieldIndex::Resources& resources);
  // Completes loading. If the checkpoint has no codes, gives its slots their vectors, and deletes
  // those that the store has lost.
  Status RestoreVectors(const Store& store);
  void Delete(index::Slot slot);
  CheckpointPolicy::IndexCounts Counts() const;
  uint64_t EstimateCheckpointBytes() const;

  const std::shared_ptr<IndexContext> context_;
  const VectorConfig config_;
  std::unique_ptr<VectorFieldIndex> vectors_;  // Constant once `is_loaded_` is set.
  std::atomic<bool> is_loaded_{false};
  SlotMap slots_;
  // By fingerprint, in order. An adopted slot is kNoSlot. For the writer.
  std::vector<std::pair<uint64_t, index::Slot>> orphans_;
  std::atomic<uint64_t> change_count_{0};  // Of the insertions and deletions.
  std::atomic<uint64_t> relabel_count_{0};
  CheckpointPolicy policy_;
  RecoveryMemoryReservation reservation_;

  mutable Mutex mutex_;
  SavedIndex saved_ ABSL_GUARDED_BY(mutex_);
  std::atomic<uint64_t> file_bytes_{0};
};

// Returns the memory that a DenseIndex of `count` vectors will require.
uint64_t EstimateGraphBytes(const VectorConfig& config, uint64_t count);

}  // namespace vectron::shard
