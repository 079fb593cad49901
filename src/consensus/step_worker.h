#pragma once

#include <absl/functional/any_invocable.h>

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "consensus/election_logger.h"
#include "consensus/group.h"
#include "consensus/log/log_writer.h"

namespace vectron::consensus {

// Runs a set of Raft groups in an event loop, like a TiKV raftstore thread. Each iteration, called
// a round, delivers all pending events to the groups, then emits their combined output as one
// message batch per peer and one log batch. Groups without events cost nothing.
//
// Linearizable reads are batched across groups (ADR 68). The worker sends the ReadIndex requests of
// all waiting reads in the same round, so the requests share one packet per peer. Reads that arrive
// while such a batch is in flight wait for the next batch.
//
// The worker's thread alternates between WaitForWork and RunRound. While it sleeps, the transport's
// thread runs the rounds for small messages itself, because waking a thread costs more than such a
// round. A round never blocks on the disk, the network or a state machine. Thread-safe.
class StepWorker {
 public:
  using Action = absl::AnyInvocable<void(Group&, RoundContext&)>;

  StepWorker(const GroupServices& services, LogWriter* log_writer, MetricsRegistry* metrics);

  const GroupServices& services() const { return services_; }

  void Add(std::unique_ptr<Group> group);
  // Removes the group. Calls `done` once the group is gone and its last log writes are queued.
  void Remove(std::shared_ptr<Replica> replica, std::function<void()> done);
  // Runs `action` in the next round, unless the replica has been removed by then. After CloseAll,
  // destroys `action` immediately.
  void Post(std::shared_ptr<Replica> replica, Action action);
  // Like Post, for a message from a peer. Drops the message if the inbox is full. Call
  // HandleMessages after the last message of a packet.
  void PostMessage(std::shared_ptr<Replica> replica, NodeId from, size_t bytes, Action action);
  // Runs a round on the calling thread if the posted messages are small and the worker's thread is
  // asleep. Otherwise leaves them to that thread.
  void HandleMessages();
  // Passes a read to Group::ReadIndex in the next read batch. Drops it in the same cases as Post.
  void PostRead(std::shared_ptr<Replica> replica, WaiterPtr<LogIndex> waiter);
  // Drops queued messages from `peer` and notifies the groups that it is unreachable.
  void PostPeerLost(NodeId peer);
  // Notifies the groups that `peer` is reachable again.
  void PostPeerRecovered(NodeId peer);

  // Runs one round. Returns false if there was nothing to do.
  bool RunRound();
  // Blocks until there is work or `until` passes. Called on the worker's thread.
  void WaitForWork(TimePoint until);
  // Makes WaitForWork return.
  void Wake();
  // Runs a final round, which fails all pending requests with `error` and submits the groups' last
  // log writes. Anything posted afterwards is dropped.
  void CloseAll(const Status& error);

 private:
  class InboxLock;
  struct Item {
    std::shared_ptr<Replica> replica;
    NodeId from;  // 0 if the item is not a peer message.
    size_t bytes = 0;
    Action action;
  };
  struct Read {
    std::shared_ptr<Replica> replica;
    WaiterPtr<LogIndex> waiter;
  };
  struct Removal {
    std::shared_ptr<Replica> replica;
    std::function<void()> done;
  };
  struct Inbox {
    std::vector<std::unique_ptr<Group>> added;
    std::vector<Item> items;
    std::vector<NodeId> lost_peers;
    std::vector<NodeId> recovered_peers;
    std::vector<Removal> removed;
    std::vector<Read> reads;
    size_t message_bytes = 0;

    // Ignores `reads`, because they may have to wait for the next read batch.
    bool empty() const {
      return added.empty() && items.empty() && lost_peers.empty() && recovered_peers.empty() &&
             removed.empty();
    }
  };

  // Returns when the next round is due, unless there is a burst.
  TimePoint NextRoundTime() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void UnlockAndWakeIfDue() ABSL_UNLOCK_FUNCTION(mutex_);
  bool RunRoundWith(Inbox inbox);
  void Deliver(Inbox inbox, RoundContext* round);
  void TickIfDue(RoundContext* round);
  void ProcessDirtyGroups(RoundContext* round);
  void StartReadBatch(RoundContext* round);
  void DetectBurst(const RoundContext& round);
  void FlushRound(RoundContext round);
  void Write(LogBatch batch, std::vector<RoundContext::PendingPersist> persists);
  Group* Find(const std::shared_ptr<Replica>& replica);

  const GroupServices services_;
  LogWriter* const log_writer_;
  prometheus::Counter* rounds_ = nullptr;

  // Held during a round, and taken before `mutex_`. Guards the members up to `mutex_`.
  Mutex round_mutex_;
  std::map<GroupId, std::unique_ptr<Group>> groups_;
  std::set<GroupId> awake_groups_;  // Groups that need ticks.
  ElectionLogger election_logger_;
  std::set<GroupId> dirty_groups_;   // Groups that need a Process call.
  std::vector<Read> waiting_reads_;  // Reads for the next batch.
  std::set<GroupId> read_batch_;     // Groups whose read index is outstanding.
  TimePoint read_batch_deadline_;
  TimePoint next_tick_;
  TimePoint next_maintenance_;
  int64_t tick_count_ = 0;
  GroupId last_sending_group_;
  TimePoint last_send_time_;

  Mutex mutex_;
  CondVar wake_;
  Inbox inbox_ ABSL_GUARDED_BY(mutex_);
  bool wake_requested_ ABSL_GUARDED_BY(mutex_) = false;
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  // When the groups need a round even if nothing is posted.
  TimePoint next_round_ ABSL_GUARDED_BY(mutex_);
  // When the next read batch starts at the latest, and whether the last round left reads for it.
  TimePoint next_read_batch_ ABSL_GUARDED_BY(mutex_);
  bool has_waiting_reads_ ABSL_GUARDED_BY(mutex_) = false;
  // A *burst* begins when different groups write in quick succession. No round starts until it
  // ends, so that the next one can batch more events.
  TimePoint burst_end_ ABSL_GUARDED_BY(mutex_);
  // When the worker's thread wakes by itself. Empty while it is awake or about to be.
  std::optional<TimePoint> wake_time_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::consensus
