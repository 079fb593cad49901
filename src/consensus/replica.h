#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/fair_executor.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "consensus/host.h"
#include "consensus/log/log_store.h"
#include "consensus/state_machine.h"
#include "consensus/waiter.h"

namespace vectron::consensus {

// A proposal that has been appended to the log.
struct AppendedProposal {
  LogIndex index;
  Term term;
  WaiterPtr<ProposalResult> waiter;
};

// A range of committed entries to apply, or a snapshot to restore.
struct ApplyTask {
  LogIndex first;
  LogIndex last;
  bool in_memory = false;
  std::string block;  // Encoded entries if `in_memory`. Otherwise they are read from the log.
  std::vector<AppendedProposal> proposals;  // Local proposals with an index in [first, last].
  std::string snapshot_dir;  // If not empty, a snapshot to restore. `last` is its index.
};

// The part of a replica's state that is shared between the threads that call the Host API, the step
// worker (the thread that runs Raft for the group) and the threads that apply committed entries
// (see Applier). The rest of the state is in Group, which the step worker owns.
//
// Thread-safe.
class Replica {
 public:
  // `scheduling_key` selects the replica's queue in the executor, usually one per collection.
  // `queued_bytes_total` counts the bytes in the apply queues of all replicas on this node.
  Replica(GroupId group, ReplicaId self, SchedulingKey scheduling_key,
          std::shared_ptr<StateMachine> machine, std::atomic<size_t>* queued_bytes_total)
      : group_(group),
        self_(self),
        scheduling_key_(scheduling_key),
        machine_(std::move(machine)),
        queued_bytes_total_(queued_bytes_total) {
    applied_ = machine_->AppliedIndex().value();
  }

  GroupId group() const { return group_; }
  ReplicaId self() const { return self_; }
  SchedulingKey scheduling_key() const { return scheduling_key_; }
  StateMachine& machine() const { return *machine_; }

  LogIndex applied() const { return LogIndex(applied_.load(std::memory_order_acquire)); }
  // Advances the applied index and completes the waiters that it satisfies.
  void SetApplied(LogIndex index);

  // Returns true if the local state can serve a linearizable read without a read index round trip.
  // This holds once the index passed to SetReadableFrom is applied. Group::UpdateLocalReadState
  // sets that index only if this replica is the sole member of its group.
  bool readable() const {
    return readable_from_.load(std::memory_order_acquire) <=
           applied_.load(std::memory_order_acquire);
  }
  void SetReadableFrom(LogIndex index) {
    readable_from_.store(index.value(), std::memory_order_release);
  }
  void SetUnreadable() { SetReadableFrom(LogIndex(UINT64_MAX)); }

  void WaitApplied(LogIndex index, WaiterPtr<LogIndex> waiter);
  // Fails the waiters whose deadline has passed.
  void ExpireWaiters(TimePoint now);
  // Fails all waiters.
  void FailWaiters(const Status& error);

  // Sets the status that GetStatus returns. Ignores `status.health`, which only Fail changes.
  void PublishStatus(GroupStatus status);
  GroupStatus GetStatus() const;
  // Marks the replica as failed, which stops the group. Only the first error is kept.
  void Fail(const Status& status);
  Status health() const;

  // Adds a task to the apply queue. Returns true if the caller must schedule the Applier because it
  // is not already running.
  bool Push(ApplyTask task);
  // Dequeues the next batch of tasks. A task that restores a snapshot is always returned alone.
  // An empty result means that the queue is empty or that the replica is closed or failed. After an
  // empty result, the caller must stop processing the queue.
  std::vector<ApplyTask> DequeueApplyTasks(size_t bytes_max);
  // Requeues tasks that could not be applied, for example on a full disk. The queue is paused until
  // Resume, which returns true if the caller must schedule the Applier.
  void RequeueApplyTasks(std::vector<ApplyTask> tasks);
  bool Resume();
  size_t queued_bytes() const { return queued_bytes_.load(std::memory_order_relaxed); }
  size_t queued_bytes_total() const { return queued_bytes_total_->load(std::memory_order_relaxed); }

  // Call these before and after a long state machine call made outside the apply queue, so that
  // AwaitIdle waits for that call. BeginStateMachineCall returns false if the replica is closed.
  bool BeginStateMachineCall();
  void EndStateMachineCall();

  // Shutdown sequence. Close stops applying and fails all waiters. AwaitIdle blocks until the state
  // machine is no longer in use. ReleaseStateMachine then drops the reference to it. This is not
  // left to the destructor, because other threads may still hold references to the Replica.
  void Close(const Status& error);
  void AwaitIdle();
  bool IsIdle() const;
  void ReleaseStateMachine();

 private:
  void AddQueuedBytes(size_t bytes);
  void SubtractQueuedBytes(size_t bytes);
  std::deque<ApplyTask> DropQueue() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const GroupId group_;
  const ReplicaId self_;
  const SchedulingKey scheduling_key_;
  std::shared_ptr<StateMachine> machine_;
  std::atomic<uint64_t> applied_{0};
  std::atomic<uint64_t> readable_from_{UINT64_MAX};
  std::atomic<size_t>* const queued_bytes_total_;
  std::atomic<size_t> queued_bytes_{0};

  mutable Mutex mutex_;
  CondVar idle_;
  GroupStatus status_ ABSL_GUARDED_BY(mutex_);
  std::multimap<LogIndex, WaiterPtr<LogIndex>> waiters_ ABSL_GUARDED_BY(mutex_);
  std::deque<ApplyTask> queue_ ABSL_GUARDED_BY(mutex_);
  bool applying_ ABSL_GUARDED_BY(mutex_) = false;
  bool stalled_ ABSL_GUARDED_BY(mutex_) = false;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  int active_calls_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::consensus
