#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "index/index.h"
#include "index/ivf/ivf_updater.h"

namespace vectron::index {

// The index of a dense field that is too large for a graph in memory. ivf_tree.h describes its
// lists.
//
// A write only queues its vectors, and Maintain inserts all of them at once. If the queue grows
// anyway, the writer inserts them itself, which slows down writes and bounds the memory. A reader
// has an immutable version of the lists and the queue. Dead points stay in the lists until Maintain
// cleans those up. A payload edit only adds to the IvfEdits.
class IvfIndex final : public Index {
 public:
  // See IndexKind in index/factory.h.
  static bool Supports(const VectorConfig& field) { return SupportsIvf(field); }
  static VectorConfig RelevantSettings(VectorConfig field);
  static uint64_t EstimateBytes(const VectorConfig& field, uint64_t count);

  IvfIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved);

  Status Load(std::shared_ptr<const FieldVectors> vectors, const LiveNumbers& live) override;
  Status Add(PointReader* point) override;
  Status EndBatch(const NumberSet* dead, const LiveNumbers& live) override;
  void DropDead(const LiveNumbers& live) override;

  ReaderPtr reader() const override { return state(); }
  IndexStats Stats() const override;
  uint64_t ExpectedBytes(uint64_t count) const override {
    return is_current ? 0 : EstimateBytes(settings(), count);
  }
  Status failure() const override;
  bool NeedsMaintenance() const override;
  StatusOr<bool> Maintain(const LiveNumbers& live) override;
  bool IsSaveDue(SaveRule rule) override;
  Status Save(SaveRule rule, const LiveNumbers& live, Mutex& apply_mutex) override;
  SavedIndex saved() const override;

 private:
  using Cleanup = IvfUpdater::Cleanup;

  struct State final : Reader, IvfState {
    StatusOr<std::vector<ScoredHit>> Search(const SearchQuery& query, const SearchScope& scope,
                                            const SearchOptions& options) const override;
    bool ReadsVectorsFromDisk() const override { return true; }
  };
  using StatePtr = std::shared_ptr<const State>;

  StatePtr state() const;
  // Queues `batch_` and `edited_`. The index then has all numbers below `end`.
  Status Enqueue(Number end, const LiveNumbers& live);
  // Returns whether the writer must insert the queued vectors itself.
  bool IsQueueLong() const;
  bool HasQueuedWork() const;  // For InsertQueued.
  bool IsRenumberingDue() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns the cleanup that should be planned now.
  std::optional<Cleanup> DueCleanup() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  size_t CountDamagedFiles() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Also renumbers the edited members if that is due.
  Status InsertQueued(const LiveNumbers& live) ABSL_EXCLUSIVE_LOCKS_REQUIRED(update_mutex_);
  Status CleanSome(const LiveNumbers& live) ABSL_EXCLUSIVE_LOCKS_REQUIRED(update_mutex_);
  Status CleanAll(Cleanup cleanup, const LiveNumbers& live);
  Status Checkpoint() ABSL_EXCLUSIVE_LOCKS_REQUIRED(update_mutex_);
  // Makes the updater's tree the current one, in the place of the first `batch_count` batches and
  // of the edits that it has `renumbered`.
  void Publish(size_t batch_count, const IvfEdits& renumbered = {})
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(update_mutex_);

  const uint64_t buffer_bytes_;
  // For the writer. The second has the previous and the new number of each edited point.
  IvfBatch batch_;
  std::vector<std::pair<Number, Number>> edited_;
  uint64_t edited_count_ = 0;  // Since the last EndBatch.
  std::atomic<uint64_t> queued_count_{0};
  std::atomic<bool> is_erasing_{false};  // The updater's plan belongs to Save.

  Mutex update_mutex_;  // Held for one step of work, and before mutex_.
  std::unique_ptr<IvfUpdater> updater_ ABSL_GUARDED_BY(update_mutex_);

  mutable Mutex mutex_;
  StatePtr state_ ABSL_GUARDED_BY(mutex_);  // Null until it is loaded.
  Number end_ ABSL_GUARDED_BY(mutex_) = 1;  // `state_` has all numbers below this.
  SavedIndex saved_ ABSL_GUARDED_BY(mutex_);
  std::vector<IvfFilePtr> files_ ABSL_GUARDED_BY(mutex_);  // Those of `saved_`.
  Status failure_ ABSL_GUARDED_BY(mutex_);
  uint64_t unsaved_count_ ABSL_GUARDED_BY(mutex_) = 0;   // Changes since the checkpoint.
  uint64_t unmerged_count_ ABSL_GUARDED_BY(mutex_) = 0;  // Insertions since all chunks merged.
  uint64_t dead_count_ ABSL_GUARDED_BY(mutex_) = 0;      // Deaths since all members were tested.
  // The edits that checkpoints have written since the last renumbering.
  uint64_t written_edit_count_ ABSL_GUARDED_BY(mutex_) = 0;
  bool has_new_files_ ABSL_GUARDED_BY(mutex_) = false;  // Since the last plan.
  size_t damaged_count_ ABSL_GUARDED_BY(mutex_) = 0;    // Of the files, at the last plan.
  bool has_plan_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_cleaned_ ABSL_GUARDED_BY(mutex_) = false;
  // When insertions last added up to a noticeable share of the index, and those since.
  TimePoint busy_at_ ABSL_GUARDED_BY(mutex_);
  uint64_t recent_count_ ABSL_GUARDED_BY(mutex_) = 0;
  TimePoint retry_at_ ABSL_GUARDED_BY(mutex_);  // Of the cleanup, after an error.
};

}  // namespace vectron::index
