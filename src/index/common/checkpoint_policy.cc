#include "index/common/checkpoint_policy.h"

#include <algorithm>

namespace vectron::index {
namespace {

constexpr std::chrono::milliseconds kSamplePeriod{500};
// The backlog is the number of unindexed vectors, which are stored but not yet in the HNSW graph.
// A backlog of up to 1/64 of all vectors is negligible: inserting that many into the graph after a
// restart is cheaper than writing another checkpoint.
constexpr uint64_t kBacklogDivisor = 64;
// A shutdown does not rewrite a graph for the sake of a few vectors either.
constexpr uint64_t kShutdownDivisor = 1024;
constexpr uint64_t kShutdownUnsavedMin = 16;

}  // namespace

void CheckpointPolicy::SetCheckpoint(const IndexCounts& written, TimePoint now) {
  MutexLock lock(mutex_);
  checkpoint_ = written;
  last_checkpoint_time_ = now;

  pending_since_.reset();
}

void CheckpointPolicy::ClearCheckpoint() {
  MutexLock lock(mutex_);
  checkpoint_.reset();
}

uint64_t CheckpointPolicy::CheckpointVectorCount() const {
  MutexLock lock(mutex_);
  return checkpoint_.has_value() ? checkpoint_->vector_count : 0;
}

// Returns the largest number of unindexed vectors that is considered negligible. A backlog of this
// size does not postpone a checkpoint, and indexing it later does not trigger another checkpoint.
uint64_t CheckpointPolicy::NegligibleBacklog(const IndexCounts& index) const {
  return std::max(options_.changed_min, index.vector_count / kBacklogDivisor);
}

// Returns a lower bound on the number of vectors that were unindexed when the checkpoint was
// written and have been indexed since. Vectors are indexed oldest first, so if the backlog has
// shrunk by N, there are at least N such vectors.
uint64_t CheckpointPolicy::IndexedSinceCheckpoint(const IndexCounts& index) const {
  const uint64_t before = checkpoint_ ? checkpoint_->unindexed_vector_count : index.vector_count;
  return before - std::min(before, index.unindexed_vector_count);
}

bool CheckpointPolicy::HasManyNewlyIndexedVectors(const IndexCounts& index) const {
  return IndexedSinceCheckpoint(index) > NegligibleBacklog(index);
}

bool CheckpointPolicy::HasEnoughChanges(const IndexCounts& index) const {
  if (!checkpoint_.has_value()) return index.vector_count > 0;
  const uint64_t unsaved_changes =
      index.change_count - checkpoint_->change_count + IndexedSinceCheckpoint(index);
  return unsaved_changes >= options_.changed_min &&
         static_cast<double>(unsaved_changes) >=
             options_.changed_fraction * static_cast<double>(index.vector_count);
}

bool CheckpointPolicy::HasMoreUnsavedThan(const IndexCounts& index, uint64_t count) const {
  MutexLock lock(mutex_);
  if (!checkpoint_.has_value()) return index.vector_count > 0;
  return index.change_count - checkpoint_->change_count + IndexedSinceCheckpoint(index) > count;
}

bool CheckpointPolicy::IsWorthwhile(const IndexCounts& index) const {
  return HasMoreUnsavedThan(index, index.vector_count / kBacklogDivisor);
}

bool CheckpointPolicy::IsWorthwhileAtShutdown(const IndexCounts& index) const {
  return IsWorthwhile(index) ||
         HasMoreUnsavedThan(index,
                            std::max(kShutdownUnsavedMin, index.vector_count / kShutdownDivisor));
}

void CheckpointPolicy::SampleBacklog(const IndexCounts& index, TimePoint now) {
  if (sampled_at_.has_value() && now - *sampled_at_ < kSamplePeriod) return;
  is_shrinking_ = sampled_at_.has_value() && index.unindexed_vector_count < sampled_backlog_;
  sampled_at_ = now;
  sampled_backlog_ = index.unindexed_vector_count;
}

bool CheckpointPolicy::IsDue(const IndexCounts& index, TimePoint now) {
  MutexLock lock(mutex_);
  SampleBacklog(index, now);
  const bool is_shrinking = is_shrinking_ && index.unindexed_vector_count > 0;
  const bool is_backlog_drained =
      !is_shrinking && index.unindexed_vector_count <= NegligibleBacklog(index);
  if (is_backlog_drained && HasManyNewlyIndexedVectors(index)) return true;
  const bool is_pending = now - last_checkpoint_time_ >= options_.interval;
  if (!is_pending || !HasEnoughChanges(index)) return false;
  if (!pending_since_.has_value()) pending_since_ = now;
  return is_backlog_drained ||
         now - *pending_since_ >=
             options_.backlog_wait_max * (is_shrinking ? kShrinkingBacklogWaitFactor : 1);
}

}  // namespace vectron::index
