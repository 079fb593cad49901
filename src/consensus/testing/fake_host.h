#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "consensus/host.h"

namespace vectron::consensus {

// An in-memory fake of Host, the component that runs a node's Raft groups. Every group has one
// voter, and proposals are applied on the calling thread before Propose returns. The logs are kept
// in a `Disk` that outlives the host, so a test simulates a crash and restart by creating a new
// FakeHost with the same `Disk`. Supports fault injection. Thread-safe.
class FakeHost : public Host {
 public:
  struct LogEntry {
    Term term;
    WriteSession session;
    std::string command;
  };
  // The logs of all groups; index 1 is the first entry.
  struct Disk {
    Mutex mutex;
    std::map<GroupId, std::vector<LogEntry>> logs ABSL_GUARDED_BY(mutex);
  };

  FakeHost(NodeId self, std::shared_ptr<Disk> disk) : self_(self), disk_(std::move(disk)) {}
  ~FakeHost() override { Stop(); }

  std::vector<LocalReplica> LocalReplicas() const override;
  bool HasLog(GroupId group) const override;
  LogIndex TruncatedIndex(GroupId) const override { return LogIndex(); }
  Status StartGroup(const GroupOptions& options, std::shared_ptr<StateMachine> machine) override;
  Status StopGroup(GroupId group) override;
  Status DestroyGroup(GroupId group) override;
  void Propose(GroupId group, Proposal proposal, Deadline deadline,
               Callback<ProposalResult> done) override;
  void ReadIndex(GroupId group, Deadline deadline, Callback<LogIndex> done) override;
  std::optional<LogIndex> TryReadIndex(GroupId group) const override;
  void WaitApplied(GroupId group, LogIndex index, Deadline deadline,
                   Callback<LogIndex> done) override;
  Status RequestLogTruncation(GroupId, LogIndex) override { return OkStatus(); }
  Status PurgeLog(const std::atomic<bool>&) override { return OkStatus(); }
  bool HasDiscardedEntries() const override { return false; }
  Status CopyLog(GroupId, const Member&, const std::string&) const override { return OkStatus(); }
  StatusOr<GroupStatus> GetStatus(GroupId group) const override;
  Status LogStatus() const override { return OkStatus(); }
  std::vector<UnreachablePeer> UnreachablePeers() const override { return {}; }
  void TransferLeadership(GroupId group, ReplicaId to) override;
  void ChangeMembers(GroupId group, MembershipChange change, Deadline deadline,
                     Callback<LogIndex> done) override;
  void Stop() override;

  // Makes the group's next proposals fail with `errors`, one each. A proposal that fails with
  // OUTCOME_UNKNOWN is still applied.
  void FailProposals(GroupId group, std::vector<Status> errors);
  // By default, this host is the group's leader. If `is_leader` is false, the group has no leader.
  void SetIsLeader(GroupId group, bool is_leader);
  // Makes TryReadIndex return nullopt, which forces readers to call ReadIndex.
  void DisableFastReads() { fast_reads_ = false; }
  // Postpones calls to ReadIndex until ReleaseReads.
  void HoldReads();
  void ReleaseReads();
  bool IsRunning(GroupId group) const;

 private:
  // Each group has its own lock, so that a slow state machine does not block other groups.
  struct Group {
    GroupOptions options;
    std::shared_ptr<StateMachine> machine;
    Mutex mutex;
    Term term ABSL_GUARDED_BY(mutex);
    bool is_leader ABSL_GUARDED_BY(mutex) = true;
    std::deque<Status> failures ABSL_GUARDED_BY(mutex);
  };
  using GroupPtr = std::shared_ptr<Group>;

  // Returns null if the group is not running.
  GroupPtr Find(GroupId group) const;
  Status NotRunningError(GroupId group) const;
  // Appends `entry` to the log and applies it.
  StatusOr<ProposalResult> Append(Group* group, LogEntry entry)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(group->mutex);

  const NodeId self_;
  const std::shared_ptr<Disk> disk_;
  std::atomic<bool> fast_reads_{true};
  mutable Mutex mutex_;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<std::vector<std::pair<GroupId, Callback<LogIndex>>>> held_reads_
      ABSL_GUARDED_BY(mutex_);
  std::map<GroupId, GroupPtr> groups_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::consensus
