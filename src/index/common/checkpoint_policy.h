#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

#include "base/clock.h"
#include "base/mutex.h"

namespace vectron::index {

// Decides when to checkpoint a shard's index.
//
// A checkpoint contains the whole HNSW graph. At startup, each vector that changed after
// the last checkpoint must be loaded again (a few microseconds) and inserted into the graph (a few
// hundred microseconds). A checkpoint is therefore due once enough vectors have changed. It is
// postponed while there is a backlog of unindexed vectors (vectors not yet in the graph), because a
// checkpoint taken in the middle of a bulk load is soon outdated. If the backlog lasts too long
// (see `backlog_wait_max`), the checkpoint is written anyway. If that checkpoint contains many
// unindexed vectors, another one follows once they are indexed.
//
// Thread-safe.
class CheckpointPolicy {
 public:
  struct Options {
    // Time between periodic checkpoints.
    std::chrono::milliseconds interval{};
    // A checkpoint is skipped until the number of changed vectors reaches both this fraction of all
    // vectors and `changed_min`.
    double changed_fraction = 0;
    uint64_t changed_min = 0;
    // How long a backlog of unindexed vectors may postpone a checkpoint. While the backlog is
    // shrinking, the limit is kShrinkingBacklogWaitFactor times as long.
    std::chrono::milliseconds backlog_wait_max{};
  };
  static constexpr int kShrinkingBacklogWaitFactor = 5;

  // Counters of the live index or of a checkpoint.
  struct IndexCounts {
    uint64_t vector_count = 0;
    uint64_t change_count = 0;            // Inserts plus deletes. Only differences are meaningful.
    uint64_t unindexed_vector_count = 0;  // Vectors not yet in the HNSW graph.
  };

  CheckpointPolicy(const Options& options, TimePoint now)
      : options_(options), last_checkpoint_time_(now) {}

  // Records that a checkpoint with these counters exists.
  void SetCheckpoint(const IndexCounts& written, TimePoint now);
  // Records that the checkpoint was deleted.
  void ClearCheckpoint();
  // Returns the number of vectors in the checkpoint, or 0 if there is none.
  uint64_t CheckpointVectorCount() const;
  // Returns true if a checkpoint should be written now. Call about once a second.
  bool IsDue(const IndexCounts& index, TimePoint now);
  // Returns true if a checkpoint would spare a restart a noticeable part of building the index.
  bool IsWorthwhile(const IndexCounts& index) const;
  // The same with a lower threshold, because a restart repeats the work while it serves searches.
  bool IsWorthwhileAtShutdown(const IndexCounts& index) const;

 private:
  bool HasMoreUnsavedThan(const IndexCounts& index, uint64_t count) const;
  uint64_t NegligibleBacklog(const IndexCounts& index) const;
  uint64_t IndexedSinceCheckpoint(const IndexCounts& index) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool HasEnoughChanges(const IndexCounts& index) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool HasManyNewlyIndexedVectors(const IndexCounts& index) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SampleBacklog(const IndexCounts& index, TimePoint now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Options options_;
  mutable Mutex mutex_;
  std::optional<IndexCounts> checkpoint_ ABSL_GUARDED_BY(mutex_);
  TimePoint last_checkpoint_time_ ABSL_GUARDED_BY(mutex_);

  // When the next checkpoint started waiting for the backlog. The wait starts once enough vectors
  // have changed and `interval` has elapsed.
  std::optional<TimePoint> pending_since_ ABSL_GUARDED_BY(mutex_);

  // Periodic samples that show whether the backlog of unindexed vectors is shrinking.
  std::optional<TimePoint> sampled_at_ ABSL_GUARDED_BY(mutex_);
  uint64_t sampled_backlog_ ABSL_GUARDED_BY(mutex_) = 0;
  bool is_shrinking_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace vectron::index
