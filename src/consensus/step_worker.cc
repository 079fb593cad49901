#include "consensus/step_worker.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

namespace vectron::consensus {
namespace {

// For messages of at most kSmallMessageBytes, such as heartbeats and votes, the inbox size limit is
// higher by kSmallMessageSlackBytes, so that they are not dropped when log entries fill the inbox.
constexpr size_t kSmallMessageBytes = 256;
constexpr size_t kSmallMessageSlackBytes = 128 << 20;
// Maximum number of ticks in one round (one iteration of the event loop). If the thread was paused
// and more ticks are overdue, the rest are skipped, so that queued messages are handled before
// timeouts fire.
constexpr int kTicksPerRoundMax = 2;
// Hibernated groups (idle groups that send no heartbeats) are still ticked once per this many
// ticks, so that their pending requests can time out.
constexpr int kHibernatedTickPeriod = 25;
// A request to several shards arrives as one Post call per shard, and each shard is a Raft group.
// The worker thread has a higher priority than the calling thread and preempts it after each call,
// so each call would cost its own round, packet and log sync. To batch the calls, the worker sleeps
// for kBatchDelay whenever two different groups write and send less than kBatchDelay apart.
constexpr std::chrono::microseconds kBatchDelay{400};
// The ReadIndex requests of all groups are sent in batches, one batch at a time. If a batch is
// still waiting for responses after this long, the next batch starts anyway. This bounds the
// latency that one group's slow or distant peer adds to the reads of other groups.
constexpr std::chrono::milliseconds kReadBatchWaitMax{2};
// The transport's thread steps at most this many bytes of messages itself. Larger ones are worth a
// handoff, which lets it receive the next ones meanwhile.
constexpr size_t kInlineMessageBytesMax = 64 << 10;

}  // namespace

StepWorker::StepWorker(const GroupServices& services, LogWriter* log_writer,
                       MetricsRegistry* metrics)
    : services_(services), log_writer_(log_writer) {
  if (metrics != nullptr) {
    rounds_ = &prometheus::BuildCounter()
                   .Name("vectron_raft_rounds_total")
                   .Help("Rounds run by the Raft step worker")
                   .Register(*metrics)
                   .Add({});
  }
  const TimePoint now = services_.clock->Now();
  next_tick_ = now + services_.options->tick;
  next_maintenance_ = now + services_.options->maintenance_interval;
}

TimePoint StepWorker::NextRoundTime() const {
  if (!inbox_.empty()) return TimePoint();
  const bool has_reads = has_waiting_reads_ || !inbox_.reads.empty();
  return has_reads ? std::min(next_round_, next_read_batch_) : next_round_;
}

// Locks the worker's `mutex_`. At the end, wakes its thread if that would now sleep too long.
class ABSL_SCOPED_LOCKABLE StepWorker::InboxLock {
 public:
  explicit InboxLock(StepWorker* worker) ABSL_EXCLUSIVE_LOCK_FUNCTION(worker->mutex_)
      : worker_(worker) {
    worker->mutex_.Lock();
  }
  ~InboxLock() ABSL_UNLOCK_FUNCTION() { worker_->UnlockAndWakeIfDue(); }
  InboxLock(const InboxLock&) = delete;
  InboxLock& operator=(const InboxLock&) = delete;

 private:
  StepWorker* const worker_;
};

void StepWorker::UnlockAndWakeIfDue() {
  const bool is_due = wake_time_.has_value() && std::max(NextRoundTime(), burst_end_) < *wake_time_;
  if (is_due) wake_time_.reset();
  mutex_.Unlock();
  // If the lock were still held, the woken thread would at once have to wait for it.
  if (is_due) wake_.NotifyOne();
}

void StepWorker::Add(std::unique_ptr<Group> group) {
  const InboxLock lock(this);
  inbox_.added.push_back(std::move(group));
}

void StepWorker::Remove(std::shared_ptr<Replica> replica, std::function<void()> done) {
  const InboxLock lock(this);
  inbox_.removed.push_back({std::move(replica), std::move(done)});
}

void StepWorker::Post(std::shared_ptr<Replica> replica, Action action) {
  const InboxLock lock(this);
  // If the action is dropped here, the destructor of the Waiter that it holds fails the request.
  if (closed_) return;
  inbox_.items.push_back({std::move(replica), NodeId(), 0, std::move(action)});
}

void StepWorker::PostMessage(std::shared_ptr<Replica> replica, NodeId from, size_t bytes,
                             Action action) {
  MutexLock lock(mutex_);
  if (closed_) return;
  const size_t bytes_max = services_.options->backlog_bytes_max +
                           (bytes <= kSmallMessageBytes ? kSmallMessageSlackBytes : 0);
  if (inbox_.message_bytes > 0 && inbox_.message_bytes + bytes > bytes_max) return;
  inbox_.message_bytes += bytes;
  inbox_.items.push_back({std::move(replica), from, bytes, std::move(action)});
}

void StepWorker::HandleMessages() {
  if (round_mutex_.TryLock()) {
    std::optional<Inbox> inbox;
    {
      MutexLock lock(mutex_);
      // Outside a burst, any other work would have woken the worker's thread.
      if (wake_time_ > burst_end_ && services_.clock->Now() >= burst_end_ && !inbox_.empty() &&
          inbox_.message_bytes <= kInlineMessageBytesMax) {
        inbox = std::exchange(inbox_, {});
      }
    }
    if (inbox.has_value()) RunRoundWith(*std::move(inbox));
    round_mutex_.Unlock();
  }
  mutex_.Lock();
  UnlockAndWakeIfDue();
}

void StepWorker::PostRead(std::shared_ptr<Replica> replica, WaiterPtr<LogIndex> waiter) {
  const InboxLock lock(this);
  if (closed_) return;
  inbox_.reads.push_back({std::move(replica), std::move(waiter)});
}

void StepWorker::PostPeerLost(NodeId peer) {
  const InboxLock lock(this);
  // Drop the queued messages from this peer. If it was a leader and has crashed, a heartbeat that
  // it sent earlier would reset the election timer and delay the failover.
  size_t dropped_bytes = 0;
  std::erase_if(inbox_.items, [&](const Item& item) {
    if (item.from != peer) return false;
    dropped_bytes += item.bytes;
    return true;
  });
  inbox_.message_bytes -= dropped_bytes;
  inbox_.lost_peers.push_back(peer);
}

void StepWorker::PostPeerRecovered(NodeId peer) {
  const InboxLock lock(this);
  inbox_.recovered_peers.push_back(peer);
}

void StepWorker::Wake() {
  MutexLock lock(mutex_);
  wake_requested_ = true;
  wake_.NotifyAll();
}

void StepWorker::WaitForWork(TimePoint until) {
  MutexLock lock(mutex_);
  while (!std::exchange(wake_requested_, false)) {
    const TimePoint now = services_.clock->Now();
    const TimePoint due = now < burst_end_ ? burst_end_ : std::min(NextRoundTime(), until);
    if (due <= now) return;
    wake_time_ = due;
    wake_.WaitFor(mutex_, due - now);
    wake_time_.reset();
  }
}

Group* StepWorker::Find(const std::shared_ptr<Replica>& replica) {
  const auto it = groups_.find(replica->group());
  return it == groups_.end() || it->second->replica() != replica ? nullptr : it->second.get();
}

bool StepWorker::RunRound() {
  MutexLock round_lock(round_mutex_);
  Inbox inbox;
  {
    MutexLock lock(mutex_);
    std::swap(inbox, inbox_);
  }
  return RunRoundWith(std::move(inbox));
}

bool StepWorker::RunRoundWith(Inbox inbox) {
  RoundContext round;
  round.now = services_.clock->Now();
  std::move(inbox.reads.begin(), inbox.reads.end(), std::back_inserter(waiting_reads_));
  if (round.now >= read_batch_deadline_) read_batch_.clear();
  const auto is_read_batch_due = [this] { return read_batch_.empty() && !waiting_reads_.empty(); };
  const bool idle =
      inbox.empty() && dirty_groups_.empty() && round.now < next_tick_ && !is_read_batch_due();
  if (!idle) {
    Deliver(std::move(inbox), &round);
    TickIfDue(&round);
    ProcessDirtyGroups(&round);
    if (is_read_batch_due()) StartReadBatch(&round);
    FlushRound(std::move(round));
    if (rounds_ != nullptr) rounds_->Increment();
  }
  MutexLock lock(mutex_);
  next_round_ = !dirty_groups_.empty() ? TimePoint()
                : awake_groups_.empty()
                    ? next_tick_ + (kHibernatedTickPeriod - 1) * services_.options->tick
                    : next_tick_;
  next_read_batch_ = read_batch_.empty() ? TimePoint() : read_batch_deadline_;
  has_waiting_reads_ = !waiting_reads_.empty();
  return !idle;
}

void StepWorker::Deliver(Inbox inbox, RoundContext* round) {
  for (std::unique_ptr<Group>& added : inbox.added) {
    const GroupId id = added->replica()->group();
    Group& group = *(groups_[id] = std::move(added));
    group.Start(round);
    dirty_groups_.insert(id);
  }
  for (const NodeId peer : inbox.lost_peers) {
    for (const auto& [id, group] : groups_) {
      group->OnPeerLost(peer, round);
      dirty_groups_.insert(id);
    }
  }
  for (const NodeId peer : inbox.recovered_peers) {
    for (const auto& [id, group] : groups_) {
      group->OnPeerRecovered(peer, round);
      dirty_groups_.insert(id);
    }
  }
  for (Item& item : inbox.items) {
    Group* const group = Find(item.replica);
    if (group == nullptr) continue;
    item.action(*group, *round);
    dirty_groups_.insert(item.replica->group());
  }
  for (Removal& removal : inbox.removed) {
    if (Group* const group = Find(removal.replica)) {
      const GroupId id = removal.replica->group();
      group->Close(MakeError(Reason::kShuttingDown, "the group is stopping"), round);
      groups_.erase(id);
      awake_groups_.erase(id);
      dirty_groups_.erase(id);
      read_batch_.erase(id);
    }
    round->removal_callbacks.push_back(std::move(removal.done));
  }
}

void StepWorker::TickIfDue(RoundContext* round) {
  for (int i = 0; i < kTicksPerRoundMax && next_tick_ <= round->now; ++i) {
    ++tick_count_;
    next_tick_ += services_.options->tick;
    if (tick_count_ % kHibernatedTickPeriod == 0) {
      for (const auto& [id, group] : groups_) group->Tick(round);
      dirty_groups_.insert(awake_groups_.begin(), awake_groups_.end());
      continue;
    }
    for (const GroupId id : awake_groups_) {
      groups_.at(id)->Tick(round);
      dirty_groups_.insert(id);
    }
  }
  if (next_tick_ <= round->now) next_tick_ = round->now + services_.options->tick;
  election_logger_.Tick(round->now);
  if (next_maintenance_ > round->now) return;
  next_maintenance_ = round->now + services_.options->maintenance_interval;
  for (const auto& [id, group] : groups_) group->Maintain(round);
}

void StepWorker::ProcessDirtyGroups(RoundContext* round) {
  for (const GroupId id : std::exchange(dirty_groups_, {})) {
    Group& group = *groups_.at(id);
    group.Process(round);
    if (const auto change = group.TakeLeaderChange()) election_logger_.Add(*change, round->now);
    if (group.HasPendingReady()) dirty_groups_.insert(id);
    if (!group.HasUnconfirmedReads()) read_batch_.erase(id);
    if (group.NeedsTicks()) {
      awake_groups_.insert(id);
    } else {
      awake_groups_.erase(id);
    }
  }
}

void StepWorker::StartReadBatch(RoundContext* round) {
  for (Read& read : std::exchange(waiting_reads_, {})) {
    Group* const group = Find(read.replica);
    if (group == nullptr) continue;
    group->ReadIndex(std::move(read.waiter), round);
    dirty_groups_.insert(read.replica->group());
    read_batch_.insert(read.replica->group());
  }
  read_batch_deadline_ = round->now + kReadBatchWaitMax;
  ProcessDirtyGroups(round);
}

void StepWorker::DetectBurst(const RoundContext& round) {
  bool is_burst = false;
  for (const auto& [node, messages] : round.messages) {
    for (const GroupMessage& message : messages) {
      is_burst |= message.group != last_sending_group_ && round.now - last_send_time_ < kBatchDelay;
      last_sending_group_ = message.group;
      last_send_time_ = round.now;
    }
  }
  if (!is_burst) return;
  MutexLock lock(mutex_);
  burst_end_ = services_.clock->Now() + kBatchDelay;
}

void StepWorker::FlushRound(RoundContext round) {
  if (!round.batch.empty()) DetectBurst(round);
  for (auto& [node, messages] : round.messages) {
    if (services_.transport != nullptr) services_.transport->Send(node, std::move(messages));
  }
  if (!round.batch.empty() || !round.persists.empty()) {
    Write(std::move(round.batch), std::move(round.persists));
  }
  for (const auto& done : round.removal_callbacks) done();
}

void StepWorker::Write(LogBatch batch, std::vector<RoundContext::PendingPersist> persists) {
  log_writer_->Submit(std::move(batch), [this,
                                         persists = std::move(persists)](const Status& status) {
    for (const RoundContext::PendingPersist& persist : persists) {
      Post(persist.replica, [number = persist.number, status](Group& group, RoundContext& next) {
        if (status.ok()) {
          group.OnPersisted(number, &next);
        } else {
          group.Fail(status);
        }
      });
    }
  });
}

void StepWorker::CloseAll(const Status& error) {
  MutexLock round_lock(round_mutex_);
  RoundContext round;
  round.now = services_.clock->Now();
  Inbox inbox;
  {
    MutexLock lock(mutex_);
    closed_ = true;
    inbox = std::exchange(inbox_, {});
  }
  for (const std::vector<Read>* reads : {&waiting_reads_, &inbox.reads}) {
    for (const Read& read : *reads) read.waiter->Complete(error);
  }
  waiting_reads_.clear();
  Deliver(std::move(inbox), &round);
  for (const auto& [id, group] : groups_) {
    group->Close(error, &round);
  }
  dirty_groups_.clear();
  awake_groups_.clear();
  read_batch_.clear();
  groups_.clear();
  round.batch.RequireSync();
  FlushRound(std::move(round));
}

}  // namespace vectron::consensus
