#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/callback.h"
#include "base/disk_space.h"
#include "base/error.h"
#include "base/fair_executor.h"
#include "base/ids.h"
#include "base/metrics.h"
#include "base/runtime.h"
#include "consensus/state_machine.h"
#include "consensus/transport.h"

namespace vectron {
class MemoryGovernor;
}  // namespace vectron

namespace vectron::consensus {

class LogFileSystem;

struct Member {
  ReplicaId replica;
  NodeId node;
  bool learner = false;

  bool operator==(const Member&) const = default;
};

struct GroupOptions {
  GroupId group;
  // This replica's ID, which is permanently tied to one log. A node that lost its log or was
  // removed must rejoin with a new replica ID. Otherwise its earlier votes and acknowledgments
  // would be forgotten, and writes could be lost.
  ReplicaId self;
  // Membership with which to bootstrap a new group. Must be identical on all initial members.
  // Ignored if the log already contains the group. If empty, the replica joins an existing group
  // and waits for the leader to contact it.
  std::vector<Member> initial_members;
  // For unsafe recovery after a permanent loss of quorum: the ID of the group's surviving replica
  // on this node. `self` takes over that replica's log and becomes the only member. Ignored once
  // recovery is done. 0 means no recovery.
  ReplicaId recovered_from = {};
  // Apply threads are shared fairly between scheduling keys, so the groups with one key cannot
  // starve those with another.
  SchedulingKey scheduling_key = kSystemSchedulingKey;
  // The applied index of a state machine that does not start at 0. The new log begins after
  // this index, as if a snapshot had been installed. Used only with `initial_members`.
  LogIndex start_index = {};
};

// A replica that has state in the local log.
struct LocalReplica {
  GroupId group;
  ReplicaId self;

  bool operator==(const LocalReplica&) const = default;
};

struct Proposal {
  WriteSession session;  // Identifies the write, so that a retry is not applied twice.
  std::string command;
  DiskSpaceUse space_use = DiskSpaceUse::kAddData;
  // Extra memory that every voter needs to apply the proposal, beyond a few copies of `command`.
  uint64_t apply_memory_bytes = 0;
};

struct ProposalResult {
  LogIndex index;
  std::string result;  // Result of StateMachine::Apply.
};

struct MembershipChange {
  std::vector<Member> members;  // The complete new membership.
  // The GroupStatus::membership_index that this change is based on. The change is rejected if the
  // membership has changed since, which makes a delayed request harmless. 0 skips the check.
  LogIndex expected_membership_index;
};

struct GroupStatus {
  ReplicaId self;
  std::optional<Member> leader;
  bool is_leader = false;
  Term term;
  LogIndex first_index;  // First index in the log.
  LogIndex last_index;
  LogIndex committed;
  LogIndex applied;
  std::vector<Member> members;
  // True during joint consensus. `members` is the new configuration, and the outgoing voters also
  // count until the change completes.
  bool is_joint = false;
  LogIndex membership_index;  // Index of the last membership change.
  // This replica was removed from the group and is no longer needed.
  bool is_removed = false;
  // A log write has been pending for seconds. The other replicas continue without this one.
  bool is_stalled = false;
  // This follower is slow to apply committed entries (see ApplyLagTracker). Other
  // replicas can serve reads sooner.
  bool is_behind = false;
  // If not OK, the error that stopped the group, such as a corrupt log.
  Status health;
};

// An unreachable node that shares at least one group with this node.
struct UnreachablePeer {
  NodeId node;
  TimePoint since;
};

struct HostOptions {
  NodeId self;
  std::string dir;  // Log directory.
  int apply_thread_count = 1;
  std::chrono::milliseconds tick{10};
  std::chrono::milliseconds heartbeat{50};
  std::chrono::milliseconds election_min{300};
  std::chrono::milliseconds election_max{600};
  // Interval between log truncation checks.
  std::chrono::milliseconds maintenance_interval{1000};
  uint64_t seed = 0;                      // Seed for election timeouts.
  size_t inflight_bytes_max = 256 << 20;  // Limit on unapplied proposals, across all groups.
  size_t command_bytes_max = 96 << 20;    // Size limit of one proposal.
  // When a group's log exceeds this size, its state machine is flushed so that the log can be
  // truncated.
  uint64_t flush_threshold_bytes = 512ull << 20;
  uint64_t flush_threshold_entries = 1 << 20;  // The same limit, in entries.
  uint64_t log_segment_bytes = 64 << 20;       // Size of one log segment file.
  // Log size budget, shared equally by all groups, subject to a minimum per group. When a group
  // exceeds its share, its state machine is flushed and lagging replicas receive snapshots instead
  // of entries.
  uint64_t log_bytes_total = 16ull << 30;
  size_t log_cache_bytes = 256 << 20;  // Entry cache for slightly lagging replicas.
  // Size limit for each of two queues: the peer messages waiting for a step worker, and the
  // committed entries waiting to be applied. Above the limit, incoming entries are dropped and the
  // leader resends them.
  size_t backlog_bytes_max = 256 << 20;
  int outgoing_snapshots_max = 4;  // Maximum number of outgoing snapshots on disk at a time.
  // Proposals are rejected with DISK_FULL when free space is below this reserve. Proposals that
  // delete data have a lower threshold (base/disk_space.h). Part of the reserve is preallocated as
  // ballast files (log/ballast.h), to keep space for writes that must succeed on a full disk.
  uint64_t disk_reserve_bytes = 256 << 20;
};

// Injected dependencies, which let the same host run in production and in simulation. They are not
// owned and must outlive the host.
struct HostEnvironment {
  Runtime* runtime = nullptr;
  Transport* transport = nullptr;  // May be null if every group has one voter.
  MetricsRegistry* metrics = nullptr;
  LogFileSystem* file_system = nullptr;    // For the log. Null selects the real file system.
  const MemoryGovernor* memory = nullptr;  // Null means no limit.
};

// Multi-Raft host that runs all Raft groups of one node. Thread-safe.
//
// Replica lifecycle:
// - Bootstrap: call StartGroup with the same initial_members on each node.
// - Join: call StartGroup without members. On the leader, call ChangeMembers to add the replica as
//   a learner, and again to promote it. Promotion waits until it has caught up.
// - Restart: call StartGroup for each entry of LocalReplicas.
// - Removal: call ChangeMembers without the replica, then DestroyGroup on its node. A replica that
//   missed its removal reports GroupStatus::is_removed.
class Host {
 public:
  // Opens the log. Errors: CORRUPTION (with the file and offset), INCOMPATIBLE_FORMAT.
  static StatusOr<std::unique_ptr<Host>> Open(const HostOptions& options,
                                              const HostEnvironment& environment);
  virtual ~Host() = default;

  // Returns the replicas in the log. After a restart, the caller must start or destroy each one.
  virtual std::vector<LocalReplica> LocalReplicas() const = 0;
  // Returns true if the log has state for the group, meaning that it was started before.
  virtual bool HasLog(GroupId group) const = 0;
  // Returns the last entry that was removed from the start of the group's log, or 0.
  virtual LogIndex TruncatedIndex(GroupId group) const = 0;

  // Returns an error once a write to the log has failed for good, or the log was found to be
  // corrupt. The host must then be stopped and opened again, which recovers the log from the disk.
  virtual Status LogStatus() const = 0;

  // Starts a group and replays the entries that `machine` lacks. The host shares ownership of
  // `machine` until the group stops. Returns INVALID_ARGUMENT if the log contains a different
  // replica of the group.
  //
  // StartGroup, StopGroup and DestroyGroup may wait for the disk or the state machine. Calls for
  // different groups do not wait for each other.
  virtual Status StartGroup(const GroupOptions& options, std::shared_ptr<StateMachine> machine) = 0;
  // Stops the group and waits until its state machine is no longer in use.
  virtual Status StopGroup(GroupId group) = 0;
  // Stops the group and deletes its log.
  virtual Status DestroyGroup(GroupId group) = 0;

  // Proposes a command and calls `done` once it is applied. Errors:
  // - Not applied: NOT_LEADER, UNAVAILABLE, OVERLOADED, DISK_FULL, MEMORY_FULL (on this node or any
  //   other voter), LIMIT_EXCEEDED.
  // - Possibly applied: OUTCOME_UNKNOWN, which is also returned at `deadline`.
  // - Any error returned by the state machine.
  virtual void Propose(GroupId group, Proposal proposal, Deadline deadline,
                       Callback<ProposalResult> done) = 0;

  // Obtains a read index for a linearizable read (Raft thesis section 6.4). Works on any replica.
  // Calls `done` with the index once every entry committed before the call is applied locally.
  // Errors: DEADLINE_EXCEEDED, or UNAVAILABLE, which is returned before the deadline if another
  // replica may be able to serve the read.
  virtual void ReadIndex(GroupId group, Deadline deadline, Callback<LogIndex> done) = 0;

  // Non-blocking ReadIndex, the fast path for searches. Succeeds only on a leader that is the sole
  // member and has applied an entry of its own term.
  virtual std::optional<LogIndex> TryReadIndex(GroupId group) const = 0;

  // Calls `done` once `index` is applied locally. Used for session consistency.
  virtual void WaitApplied(GroupId group, LogIndex index, Deadline deadline,
                           Callback<LogIndex> done) = 0;

  // Requests truncation of the group's log up to `index`, even if unreachable replicas will then
  // need a snapshot. Does not block. Returns OK once the log is truncated and no snapshot of the
  // group is on the local disk. Until then, returns UNAVAILABLE with the reason.
  virtual Status RequestLogTruncation(GroupId group, LogIndex index) = 0;
  // Rewrites the log files without the truncated and discarded entries of all groups. Blocks the
  // caller but not writes. Errors: DISK_FULL, SHUTTING_DOWN, or CANCELLED once `cancelled` is set.
  virtual Status PurgeLog(const std::atomic<bool>& cancelled) = 0;
  // Returns true if the log files may still hold entries of a destroyed group, or entries that a
  // snapshot replaced.
  virtual bool HasDiscardedEntries() const = 0;
  // Creates a log in `dir` that has only the entries of a stopped group, for a salvage to read.
  virtual Status CopyLog(GroupId group, const Member& self, const std::string& dir) const = 0;

  // Returns NOT_FOUND if the group is not running on this node.
  virtual StatusOr<GroupStatus> GetStatus(GroupId group) const = 0;

  virtual std::vector<UnreachablePeer> UnreachablePeers() const = 0;

  // If this replica is the leader, transfers leadership to voter `to`, or to the best candidate if
  // `to` is 0 (Raft thesis section 3.10). Poll GetStatus for the outcome.
  virtual void TransferLeadership(GroupId group, ReplicaId to) = 0;
  // Changes the membership using joint consensus and calls `done` after leaving the joint
  // configuration. A new voter must first have been added as a learner, and the change waits until
  // that learner has caught up. A leader that is not a voter in the new membership transfers
  // leadership and returns NOT_LEADER. Retry on the new leader.
  virtual void ChangeMembers(GroupId group, MembershipChange change, Deadline deadline,
                             Callback<LogIndex> done) = 0;

  // Fails pending requests with SHUTTING_DOWN or OUTCOME_UNKNOWN, joins all threads, and releases
  // the state machines. Idempotent. Called by the destructor.
  virtual void Stop() = 0;
};

}  // namespace vectron::consensus
