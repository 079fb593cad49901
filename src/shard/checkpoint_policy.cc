#include "shard/checkpoint_policy.h"

#include <algorithm>

namespace vectron::shard {
namespace {

constexpr std::chrono::milliseconds kSamplePeriod{500};
// Relinking up to 1/64 of the vectors is cheaper than writing a full checkpoint.
constexpr uint64_t kBacklogDivisor = 64;

}  // namespace

void CheckpointPolicy::SetCheckpoint(const IndexCounts& written, TimePoint now) {
  {
    MutexLock lock(mutex_);
    checkpoint_ = written;
  }
  AdvanceCheckpoint(now);
}

void CheckpointPolicy::AdvanceCheckpoint(TimePoint now) {
  MutexLock lock(mutex_);
  last_checkpoint_time_ = now;
  requested_ = false;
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

void CheckpointPolicy::Request() {
  MutexLock lock(mutex_);
  requested_ = true;
}

// Returns the number of unindexed vectors up to which a checkpoint is neither postponed nor
// rewritten once they have been linked.
uint64_t CheckpointPolicy::NegligibleBacklog(const IndexCounts& index) const {
  return std::max(options_.changed_min, index.vector_count / kBacklogDivisor);
}

// Returns how many of the checkpoint's unindexed vectors have been linked since. Vectors are linked
// in insertion order, so the decrease of the backlog is a lower bound.
uint64_t CheckpointPolicy::LinkedSinceCheckpoint(const IndexCounts& index) const {
  const uint64_t before = checkpoint_ ? checkpoint_->unindexed_vector_count : index.vector_count;
  return before - std::min(before, index.unindexed_vector_count);
}

bool CheckpointPolicy::HasManyNewLinks(const IndexCounts& index) const {
  return LinkedSinceCheckpoint(index) > NegligibleBacklog(index);
}

bool CheckpointPolicy::HasEnoughChanges(const IndexCounts& index) const {
  if (!checkpoint_.has_value()) return requested_ || index.vector_count > 0;
  const uint64_t unsaved_changes =
      index.change_count - checkpoint_->change_count + LinkedSinceCheckpoint(index);
  return unsaved_changes >= options_.changed_min &&
         static_cast<double>(unsaved_changes) >=
             options_.changed_fraction * static_cast<double>(index.vector_count);
}

bool CheckpointPolicy::IsUnchanged(const IndexCounts& index) const {
  MutexLock lock(mutex_);
  return checkpoint_.has_value() && index.change_count == checkpoint_->change_count &&
         !HasManyNewLinks(index);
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
  if (is_backlog_drained && HasManyNewLinks(index)) return true;
  const bool is_pending = requested_ || now - last_checkpoint_time_ >= options_.interval;
  if (!is_pending || !HasEnoughChanges(index)) return false;
  if (!pending_since_.has_value()) pending_since_ = now;
  return is_backlog_drained ||
         now - *pending_since_ >= options_.wait_max * (is_shrinking ? kDrainFactor : 1);
}

}  // namespace vectron::shard
