#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/callback.h"
#include "common/clock.h"
#include "common/disk_room.h"
#include "common/error.h"
#include "common/fair_executor.h"
#include "common/ids.h"
#include "common/memory_limit.h"
#include "common/metrics.h"
#include "consensus/state_machine.h"
#include "consensus/transport.h"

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
  // Belongs to one log, for ever: who has lost its log, or was removed, comes back as another
  // replica. What it had promised would be forgotten otherwise, and writes be lost.
  ReplicaId self;
  // The members a new group begins with, the same on all of them, and only in its first start.
  // Ignored when the log knows the group. Empty: joins an existing group, and waits for its leader
  // to speak.
  std::vector<Member> initial_members;
  // Forced recovery: what the log has of this replica, whose group lost its majority for good, is
  // `self`'s from now on, and `self` the only member. Ignored once that is done. 0: of none.
  ReplicaId successor_of = {};
  // Groups of one tenant cannot keep those of another from applying their entries.
  Tenant tenant = kSystemTenant;
};

// A replica that the log has something of.
struct LocalReplica {
  GroupId group;
  ReplicaId self;  // 0 if an earlier build began it

  bool operator==(const LocalReplica&) const = default;
};

struct Proposal {
  WriteSession session;
  std::string command;
  RoomUse room = RoomUse::kGrowth;
};

struct Applied {
  LogIndex index;
  std::string result;  // of StateMachine::Apply
};

struct MembershipChange {
  std::vector<Member> members;  // exactly these, from then on
  // GroupStatus::members_index of the members that it was made for: with others it is refused, so
  // that an order which comes late does no harm. 0: whoever they are.
  LogIndex based_on;
};

struct GroupStatus {
  ReplicaId self;
  std::optional<Member> leader;
  bool is_leader = false;
  Term term;
  LogIndex first_index;  // of the log
  LogIndex last_index;
  LogIndex committed;
  LogIndex applied;
  std::vector<Member> members;
  // They are about to be the only ones: until that is committed, those before them have a say too.
  bool is_joint = false;
  LogIndex members_index;  // where they changed last
  // The group goes on without this replica, which will not be asked for anything again.
  bool is_removed = false;
  // The log has not made durable for seconds what it was given: the others go on without it.
  bool is_stalled = false;
  // It follows a leader, and has yet to apply what it has known to be committed for a while: others
  // answer reads sooner.
  bool is_behind = false;
  // Not OK: the group stopped, and why (e.g. a corrupt log).
  Status health;
};

// Another process that says nothing, as far as groups here have replicas on it.
struct SilentPeer {
  NodeId node;
  TimePoint since;
};

struct HostOptions {
  NodeId self;
  std::string dir;  // of the log
  int step_thread_count = 1;
  int apply_thread_count = 1;
  std::chrono::milliseconds tick{10};
  std::chrono::milliseconds heartbeat{50};
  std::chrono::milliseconds election_min{300};
  std::chrono::milliseconds election_max{600};
  std::chrono::milliseconds maintenance{1000};  // between looks at what a log lets go of
  uint64_t seed = 0;                            // of election timeouts
  size_t inflight_bytes_max = 256 << 20;        // proposals not yet applied, all groups
  size_t command_bytes_max = 96 << 20;          // of one proposal
  uint64_t log_bytes_flush = 512ull << 20;      // ask the state machine to flush past this
  uint64_t log_entries_flush = 1 << 20;         // or past this
  uint64_t log_segment_bytes = 64 << 20;        // of one file of the log
  // What the log of all groups may take before it is flushed, and replicas that lag get snapshots
  // instead: where there are many groups, each gets its share.
  uint64_t log_bytes_total = 16ull << 30;
  size_t log_cache_bytes = 256 << 20;  // of entries kept for replicas that lag a little
  // Bounds both the messages of peers that wait for a step worker and the committed entries that
  // wait to be applied. Beyond it entries are dropped, and their leader sends them again.
  size_t backlog_bytes_max = 256 << 20;
  int snapshots_max = 4;  // saved for others at a time
  // Proposals are refused with DISK_FULL when less is free, those that make room later than others
  // (common/disk_room.h). A part of it is taken as a file of the log's (log/ballast.h), for what
  // has to be written when the disk is full.
  uint64_t disk_reserve_bytes = 256 << 20;
};

// What the host takes from outside, so that it runs in simulation as it does on
// a machine. None of it is owned; all of it outlives the host.
struct HostEnvironment {
  const Clock* clock = nullptr;
  Transport* transport = nullptr;  // may be null where every group has one voter
  MetricsRegistry* metrics = nullptr;
  LogFileSystem* file_system = nullptr;  // of the log; null: the machine's
  const MemoryLimit* memory = nullptr;   // null: no limit
};

// Runs the Raft groups of one process (DESIGN, "Consensus"). Thread-safe.
//
// The life of a replica in a group of several:
//   first members   StartGroup with the same initial_members in each process.
//   a further one   StartGroup without members; then, at the leader, ChangeMembers with it as a
//                   learner, and again with it as a voter, which waits until it has caught up.
//   after a start   LocalReplicas says who was here; StartGroup continues each.
//   removal         ChangeMembers without it; then DestroyGroup where it was. GroupStatus says
//                   is_removed of one that missed that.
class Host {
 public:
  // Opens the log. CORRUPTION (naming file and place), INCOMPATIBLE_FORMAT.
  static StatusOr<std::unique_ptr<Host>> Open(const HostOptions& options,
                                              const HostEnvironment& environment);
  virtual ~Host() = default;

  // What a start of the process has to continue, or to destroy.
  virtual std::vector<LocalReplica> LocalReplicas() const = 0;
  // Whether the log has something of the group, which then was started before.
  virtual bool HasLog(GroupId group) const = 0;

  // Begins to run a group, replaying what `machine` lacks. The host shares
  // ownership until the group is stopped. These three wait for the disk or the state machine,
  // but not for calls for other groups. INVALID_ARGUMENT while the log has another replica of
  // the group.
  virtual Status StartGroup(const GroupOptions& options, std::shared_ptr<StateMachine> machine) = 0;
  // Waits until the group's machine is no longer called.
  virtual Status StopGroup(GroupId group) = 0;
  // StopGroup, and deletes its log.
  virtual Status DestroyGroup(GroupId group) = 0;

  // Answers once applied. Errors: NOT_LEADER, UNAVAILABLE, OVERLOADED, DISK_FULL,
  // MEMORY_FULL (of this node or any other voter),
  // LIMIT_EXCEEDED (nothing was done), OUTCOME_UNKNOWN (also at `deadline`), or the
  // error that the state machine gave.
  virtual void Propose(GroupId group, Proposal proposal, Deadline deadline,
                       Callback<Applied> done) = 0;

  // A linearizable read point: answers once everything committed when the call
  // was made is applied here, on any replica, with that index. Errors: DEADLINE_EXCEEDED;
  // UNAVAILABLE, also before the deadline where another replica may do better.
  virtual void ReadIndex(GroupId group, Deadline deadline, Callback<LogIndex> done) = 0;

  // The same, without waiting, where that is possible (a leader that is the only
  // voter and has applied all it committed). The fast path of searches.
  virtual std::optional<LogIndex> TryReadIndex(GroupId group) const = 0;

  // Answers once `index` is applied here: for session consistency.
  virtual void WaitApplied(GroupId group, LogIndex index, Deadline deadline,
                           Callback<LogIndex> done) = 0;

  // Asks to truncate the group's log up to `index`, even if silent replicas will need a snapshot.
  // Does not block. OK once that is done and no snapshot of the group is on disk here; until then
  // UNAVAILABLE, naming the obstacle.
  virtual Status ReleaseLog(GroupId group, LogIndex index) = 0;
  // Rewrites the log files without the truncated and abandoned entries of all groups. Blocks;
  // writes continue. DISK_FULL, SHUTTING_DOWN; CANCELLED once `cancelled` is set.
  virtual Status PurgeLog(const std::atomic<bool>& cancelled) = 0;
  // Whether the log files may hold entries of a destroyed group, or ones that a snapshot replaced.
  virtual bool HasAbandonedEntries() const = 0;

  // NOT_FOUND if the group does not run here.
  virtual StatusOr<GroupStatus> GetStatus(GroupId group) const = 0;

  virtual std::vector<SilentPeer> SilentPeers() const = 0;

  // Hands over what is led here: to a voter, or to the fittest one for ReplicaId 0. Nothing
  // says that it succeeded but GetStatus.
  virtual void TransferLeadership(GroupId group, ReplicaId to) = 0;
  // By joint consensus; answers when it is left again.
  // Whoever is to vote must be a member already, and is waited for until it has caught up. A
  // leader that is not to stay hands over and answers NOT_LEADER: ask the next one.
  virtual void ChangeMembers(GroupId group, MembershipChange change, Deadline deadline,
                             Callback<LogIndex> done) = 0;

  // Answers what waits with SHUTTING_DOWN or OUTCOME_UNKNOWN, joins all threads.
  // Idempotent; the destructor calls it.
  virtual void Stop() = 0;
};

}  // namespace vectron::consensus
