#pragma once

#include <atomic>
#include <memory>

#include "base/mutex.h"
#include "index/hnsw/bulk/candidate_search.h"
#include "index/hnsw/graph/graph_builder.h"
#include "index/hnsw/index_core.h"

namespace vectron::index {

// Hands out the unindexed vectors for insertion, and inserts them in batches whenever the backlog
// is large enough for that to be cheaper (ADR 78).
//
// A batch is a run of entries from the UnindexedQueue. The index threads first prepare it, by
// running the tasks of a CandidateSearch. They then insert its nodes in queue order with
// GraphBuilder::InsertNodeNear. A node whose candidates are unreliable is inserted with a full
// graph search instead.
//
// Preparation does not change the graph, and each insertion is complete by itself. Searches,
// deletes and checkpoints therefore see the same states as without batches. Nothing about a batch
// is stored, and destroying the builder cancels it. A batch holds an epoch guard, so the slots of
// deleted vectors are not freed until it ends.
//
// Thread-safe.
class BulkBuilder {
 public:
  struct Batch;
  struct Insertion {
    UnindexedQueue::ClaimedEntry entry;
    std::shared_ptr<const Batch> batch;  // Null if the entry is not part of a batch.
    size_t position = 0;                 // In the batch.
  };
  enum class Step {
    kIdle,      // Every entry of the queue is claimed.
    kPrepared,  // The call helped to prepare a batch, or waited briefly for the threads that do.
    kClaimed,   // The caller must complete the entry (UnindexedQueue::Complete).
  };

  BulkBuilder(IndexCore& core, GraphBuilder& builder) : core_(core), builder_(builder) {}

  // Does one short step. Sets `*insertion` if it returns kClaimed.
  Step Next(Insertion* insertion);
  // Inserts a claimed vector that is not in the graph yet. Requires an epoch guard.
  void Insert(const Insertion& insertion, LinkScratch* scratch);

 private:
  bool MaybeStartBatch() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns the largest batch size up to `count` that the memory limit allows.
  uint64_t LimitBatchSize(uint64_t count) const;
  void StartBatch(uint64_t count) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void RunTask() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool InsertFromCandidates(const Batch& batch, size_t position, LinkScratch* scratch);

  IndexCore& core_;
  GraphBuilder& builder_;
  // Of the nodes inserted since the current batch started, how many there were and for how many the
  // 8-bit codes were too coarse.
  std::atomic<uint64_t> inserted_count_{0};
  std::atomic<uint64_t> coarse_count_{0};

  Mutex mutex_;
  CondVar phase_ended_;
  // Belongs to the batch while that is being prepared. Null if there was no recent batch.
  std::unique_ptr<Partition> partition_ ABSL_GUARDED_BY(mutex_);
  TimePoint last_batch_time_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<Batch> batch_ ABSL_GUARDED_BY(mutex_);  // Null once all its entries are claimed.
  bool is_preparing_ ABSL_GUARDED_BY(mutex_) = false;
  size_t next_ ABSL_GUARDED_BY(mutex_) = 0;  // The next task of the phase, or the next entry.
  size_t running_task_count_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::index
