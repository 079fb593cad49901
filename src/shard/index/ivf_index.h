#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "index/ivf/ivf_updater.h"
#include "shard/index/index.h"

namespace vectron::shard {

// The index of a dense field that is too large for a graph in memory (index/ivf/ivf_tree.h).
//
// A write only queues its vectors, and the upkeep inserts them into the lists. If the queue grows
// anyway, the writer inserts them itself, which slows down writes and bounds the memory. Like
// postings, the index is immutable in a view, and dead numbers stay until a cleanup.
class IvfIndex final : public Index {
 public:
  // What an index of wide vectors needs, for planning.
  static constexpr uint64_t kMemoryBytesPerVector = 32;

  // `saved.definition` must be valid.
  IvfIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved);

  Status Load(const std::shared_ptr<const Store>& store, const LiveNumbers& live) override;
  Status Add(PointReader* reader) override;
  Status EndBatch(const NumberSet* dead, const LiveNumbers& live) override;
  void DropDead(const LiveNumbers& live) override;

  index::IvfStatePtr ivf() const override;
  Status failure() const override;
  IndexPtr Restart() const override;
  bool HasUpkeep() const override;
  StatusOr<bool> DoUpkeep(const LiveNumbers& live) override;
  bool IsSaveDue(SaveRule rule) override;
  Status Save(SaveRule rule, const LiveNumbers& live, Mutex& apply_mutex) override;
  SavedIndex saved() const override;
  uint64_t memory_bytes() const override;
  uint64_t disk_bytes() const override;

  uint64_t queued_count() const { return queued_count_; }

 private:
  using Cleanup = index::IvfUpdater::Cleanup;

  // Queues `batch_`. The index then has all numbers below `end`.
  Status Enqueue(Number end, const LiveNumbers& live);
  // Returns the cleanup that should be planned now.
  std::optional<Cleanup> DueCleanup() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  size_t CountDamagedFiles() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Status InsertSome(const LiveNumbers& live) ABSL_EXCLUSIVE_LOCKS_REQUIRED(update_mutex_);
  Status CleanSome(const LiveNumbers& live) ABSL_EXCLUSIVE_LOCKS_REQUIRED(update_mutex_);
  Status CleanAll(Cleanup cleanup, const LiveNumbers& live);
  Status Checkpoint() ABSL_EXCLUSIVE_LOCKS_REQUIRED(update_mutex_);
  // Makes the updater's tree the current one, in the place of the first `batch_count` batches.
  void Publish(size_t batch_count) ABSL_EXCLUSIVE_LOCKS_REQUIRED(update_mutex_);

  const std::shared_ptr<IndexContext> context_;
  const VectorConfig config_;
  const uint64_t buffer_bytes_;
  index::IvfBatch batch_;  // For the writer.
  std::atomic<uint64_t> queued_count_{0};
  std::atomic<bool> is_erasing_{false};  // The updater's plan belongs to Save.

  Mutex update_mutex_;  // Held for one step of work, and before mutex_.
  std::unique_ptr<index::IvfUpdater> updater_ ABSL_GUARDED_BY(update_mutex_);

  mutable Mutex mutex_;
  index::IvfStatePtr state_ ABSL_GUARDED_BY(mutex_);  // Null until it is loaded.
  Number end_ ABSL_GUARDED_BY(mutex_) = 1;            // `state_` has all numbers below this.
  SavedIndex saved_ ABSL_GUARDED_BY(mutex_);
  std::vector<index::IvfFilePtr> files_ ABSL_GUARDED_BY(mutex_);  // Those of `saved_`.
  Status failure_ ABSL_GUARDED_BY(mutex_);
  uint64_t unsaved_count_ ABSL_GUARDED_BY(mutex_) = 0;   // Insertions since the checkpoint.
  uint64_t unmerged_count_ ABSL_GUARDED_BY(mutex_) = 0;  // And since all chunks were merged.
  uint64_t dead_count_ ABSL_GUARDED_BY(mutex_) = 0;      // Deaths since all members were tested.
  bool has_new_files_ ABSL_GUARDED_BY(mutex_) = false;   // Since the last plan.
  size_t damaged_count_ ABSL_GUARDED_BY(mutex_) = 0;     // Of the files, at the last plan.
  bool has_plan_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_cleaned_ ABSL_GUARDED_BY(mutex_) = false;
  // When insertions last added up to a noticeable share of the index, and those since.
  TimePoint busy_at_ ABSL_GUARDED_BY(mutex_);
  uint64_t recent_count_ ABSL_GUARDED_BY(mutex_) = 0;
  TimePoint retry_at_ ABSL_GUARDED_BY(mutex_);  // Of the cleanup, after an error.
};

}  // namespace vectron::shard
