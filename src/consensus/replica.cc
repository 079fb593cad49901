#include "consensus/replica.h"

#include <algorithm>

#include "base/check.h"

namespace vectron::consensus {
namespace {

void AbandonProposals(const ApplyTask& task) {
  for (const AppendedProposal& proposal : task.proposals) {
    proposal.waiter->Complete(
        MakeError(Reason::kOutcomeUnknown, "the group stopped before the write was applied"));
  }
}

}  // namespace

void Replica::SetApplied(LogIndex index) {
  std::vector<WaiterPtr<LogIndex>> due;
  {
    MutexLock lock(mutex_);
    applied_.store(std::max(index.value(), applied_.load(std::memory_order_relaxed)),
                   std::memory_order_release);
    while (!waiters_.empty() && waiters_.begin()->first <= index) {
      due.push_back(std::move(waiters_.begin()->second));
      waiters_.erase(waiters_.begin());
    }
  }
  for (const auto& waiter : due) waiter->Complete(index);
}

void Replica::WaitApplied(LogIndex index, WaiterPtr<LogIndex> waiter) {
  Status failure;
  {
    MutexLock lock(mutex_);
    if (closed_) {
      failure = MakeError(Reason::kShuttingDown, "the group is stopping");
    } else if (!status_.health.ok()) {
      failure = status_.health;
    } else if (applied() < index) {
      waiters_.emplace(index, std::move(waiter));
      return;
    }
  }
  if (failure.ok()) {
    waiter->Complete(applied());
  } else {
    waiter->Complete(failure);
  }
}

void Replica::ExpireWaiters(TimePoint now) {
  std::vector<WaiterPtr<LogIndex>> due;
  {
    MutexLock lock(mutex_);
    for (auto it = waiters_.begin(); it != waiters_.end();) {
      if (it->second->deadline() > now) {
        ++it;
        continue;
      }
      due.push_back(std::move(it->second));
      it = waiters_.erase(it);
    }
  }
  for (const auto& waiter : due) {
    waiter->Complete(MakeError(Reason::kDeadlineExceeded, "the entries were not applied in time"));
  }
}

void Replica::FailWaiters(const Status& error) {
  decltype(waiters_) waiters;
  {
    MutexLock lock(mutex_);
    waiters.swap(waiters_);
  }
  for (const auto& [index, waiter] : waiters) waiter->Complete(error);
}

void Replica::PublishStatus(GroupStatus status) {
  MutexLock lock(mutex_);
  status.health = std::move(status_.health);
  status_ = std::move(status);
}

GroupStatus Replica::GetStatus() const {
  MutexLock lock(mutex_);
  GroupStatus status = status_;
  status.applied = applied();
  return status;
}

std::deque<ApplyTask> Replica::DropQueue() {
  for (const ApplyTask& task : queue_) SubtractQueuedBytes(task.block.size());
  return std::exchange(queue_, {});
}

void Replica::Fail(const Status& status) {
  SetUnreadable();
  // The proposals in the dropped tasks are failed by Group::FailAllRequests, not here.
  std::deque<ApplyTask> dropped;
  {
    MutexLock lock(mutex_);
    if (!status_.health.ok()) return;
    status_.health = status;
    dropped = DropQueue();
  }
  FailWaiters(status);
}

Status Replica::health() const {
  MutexLock lock(mutex_);
  return status_.health;
}

void Replica::AddQueuedBytes(size_t bytes) {
  queued_bytes_.fetch_add(bytes, std::memory_order_relaxed);
  queued_bytes_total_->fetch_add(bytes, std::memory_order_relaxed);
}

void Replica::SubtractQueuedBytes(size_t bytes) {
  queued_bytes_.fetch_sub(bytes, std::memory_order_relaxed);
  queued_bytes_total_->fetch_sub(bytes, std::memory_order_relaxed);
}

bool Replica::Push(ApplyTask task) {
  MutexLock lock(mutex_);
  if (closed_ || !status_.health.ok()) return false;
  AddQueuedBytes(task.block.size());
  queue_.push_back(std::move(task));
  // After a failed apply (see RequeueApplyTasks), the queue waits for the next periodic call to
  // Resume. A new task does not trigger a retry.
  return !stalled_ && !std::exchange(applying_, true);
}

void Replica::RequeueApplyTasks(std::vector<ApplyTask> tasks) {
  {
    MutexLock lock(mutex_);
    applying_ = false;
    stalled_ = true;
    for (; !closed_ && !tasks.empty(); tasks.pop_back()) {
      AddQueuedBytes(tasks.back().block.size());
      queue_.push_front(std::move(tasks.back()));
    }
    idle_.NotifyAll();
  }
  for (const ApplyTask& task : tasks) AbandonProposals(task);
}

bool Replica::Resume() {
  MutexLock lock(mutex_);
  if (!std::exchange(stalled_, false) || closed_) return false;
  return !std::exchange(applying_, true);
}

std::vector<ApplyTask> Replica::DequeueApplyTasks(size_t bytes_max) {
  std::vector<ApplyTask> batch;
  size_t bytes = 0;
  MutexLock lock(mutex_);
  while (!closed_ && status_.health.ok() && !queue_.empty()) {
    ApplyTask& next = queue_.front();
    // A task is not batched with others if it restores a snapshot or reads entries from the log.
    const bool needs_own_batch = !next.snapshot_dir.empty() || !next.in_memory;
    if (!batch.empty() && (needs_own_batch || bytes + next.block.size() > bytes_max)) break;
    bytes += next.block.size();
    SubtractQueuedBytes(next.block.size());
    batch.push_back(std::move(next));
    queue_.pop_front();
    if (needs_own_batch) break;
  }
  if (batch.empty()) {
    applying_ = false;
    idle_.NotifyAll();
  }
  return batch;
}

bool Replica::BeginStateMachineCall() {
  MutexLock lock(mutex_);
  if (closed_) return false;
  ++active_calls_;
  return true;
}

void Replica::EndStateMachineCall() {
  MutexLock lock(mutex_);
  --active_calls_;
  idle_.NotifyAll();
}

void Replica::Close(const Status& error) {
  SetUnreadable();
  std::vector<WaiterPtr<LogIndex>> waiters;
  std::deque<ApplyTask> dropped;
  {
    MutexLock lock(mutex_);
    closed_ = true;
    dropped = DropQueue();
    for (auto& [index, waiter] : waiters_) waiters.push_back(std::move(waiter));
    waiters_.clear();
    idle_.NotifyAll();
  }
  for (const auto& waiter : waiters) waiter->Complete(error);
  for (const ApplyTask& task : dropped) AbandonProposals(task);
}

void Replica::AwaitIdle() {
  MutexLock lock(mutex_);
  while (applying_ || active_calls_ > 0) idle_.Wait(mutex_);
}

bool Replica::IsIdle() const {
  MutexLock lock(mutex_);
  return !applying_ && active_calls_ == 0;
}

void Replica::ReleaseStateMachine() {
  std::shared_ptr<StateMachine> machine;
  MutexLock lock(mutex_);
  VECTRON_CHECK(closed_ && !applying_ && active_calls_ == 0);
  machine.swap(machine_);
}

}  // namespace vectron::consensus
