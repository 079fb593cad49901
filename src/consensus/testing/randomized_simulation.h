#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "consensus/testing/history.h"
#include "consensus/testing/sim_cluster.h"

namespace vectron::testing {

// Randomized fault-injection test of a Raft group. Clients read and write while the run changes the
// membership and disrupts the network, disks and state machines. All faults are then healed and the
// group must recover. A run is determined by its seed. It checks that:
//   - Replicas apply the same entries, and no term has two leaders.
//   - Acknowledged writes are applied exactly once, and rejected writes never are.
//   - A read sees every write that was acknowledged before the read began. It also sees everything
//     that earlier, completed reads saw.
//   - The history of writes, deletes and reads is linearizable (history.h).
//   - No replica stops with an error, and each can restart after an injected crash.
//   - In the end, all members have the same state, follow one leader and respond promptly. The idle
//     group then hibernates (stops sending heartbeats).
class RandomizedSimulation {
 public:
  explicit RandomizedSimulation(uint64_t seed);
  ~RandomizedSimulation();

  // Returns a description of the first failure, or nullopt on success.
  std::optional<std::string> Run();

  // Event counts, which show how much activity a run had. Two runs with the same seed must have
  // equal counts, so tests also use the counts to check determinism.
  struct Stats {
    uint64_t writes = 0;
    uint64_t terms = 0;
    uint64_t memberships = 0;
    uint64_t snapshots = 0;
    uint64_t messages = 0;
    bool operator==(const Stats&) const = default;
  };
  Stats GetStats() const;

 private:
  struct Client {
    uint64_t session = 0;
    uint64_t sequence = 0;
    std::vector<std::string> attempts;  // Commands sent for the current write.
    int64_t begin = 0;                  // `event_count_` at the first attempt.
    bool is_waiting = false;
    TimePoint next_request_time;
  };
  // An injected fault that is undone at `end`.
  struct Fault {
    int node = 0;
    TimePoint end;
    std::function<void()> undo;
  };

  struct Entry {
    Term term;
    std::string command;
  };

  static SimCluster::Options OptionsOf(uint64_t seed);
  static std::string FormatMembers(std::vector<consensus::Member> members);
  static int NodeOf(const consensus::Member& member) {
    return static_cast<int>(member.node.value());
  }

  void Fail(const std::string& message);
  void Step();
  void CheckInvariants();
  void OnApply(const consensus::CommittedEntry& entry);
  Duration RandomDuration(uint64_t ms_max);
  int RandomNode();  // Returns a running node with a replica, or 0 if there is none.

  void Write(Client* client);
  void OnWritten(Client* client, const std::string& command,
                 const StatusOr<consensus::ProposalResult>& result);
  void Read();

  // Injected faults and admin operations.
  enum class FaultKind {
    kCrash,
    kIsolate,
    kCutLink,
    kPause,
    kSlow,
    kStaleLeader,
    kCrashAll,
    kTransferLeadership,
    kChangeMembers,
    kFlushStateMachine,
    kWriteBurst,
    kIdlePeriod,
  };
  // Picks a random subset of fault kinds and intensities for this run. Some states are reached only
  // when certain kinds of faults are absent (swarm testing).
  void ChooseFaultKinds();
  void InjectFault();
  void MaybeInjectFaultSoon(int node);
  int PickVictim();
  void Isolate(int node);
  void CutLink(int node);
  void Pause(int node);
  void SlowDown(int node);
  void WriteBurst(int node);
  void CrashFor(int node, Duration time);
  void ScheduleUndo(int node, std::function<void()> undo);
  // Returns true if a fault on `node` could cost the group its quorum.
  bool WouldLoseQuorum(int node) const;
  void ChangeMembers();
  int FindSpareNode(const std::vector<consensus::Member>& members);

  void Recover();
  bool IsHealthy() const;
  std::string Describe() const;
  void CheckResponsiveness();
  void CheckHibernation();
  void CheckWrites();
  void CheckHistory();

  Random random_;
  std::optional<std::string> failure_;
  std::vector<Client> clients_;
  uint64_t log_bytes_max_ = 0;          // Log size limit after recovery.
  std::vector<FaultKind> fault_kinds_;  // Each kind is repeated in proportion to its weight.
  uint64_t fault_interval_ms_max_ = 0;
  uint64_t fault_duration_ms_max_ = 0;
  int victim_ = 0;
  SimCluster::Latencies normal_latencies_;  // Latencies of nodes without a slowness fault.
  uint64_t seen_snapshots_ = 0;
  uint64_t burst_count_ = 0;
  std::vector<Fault> faults_;
  TimePoint next_fault_time_;
  bool ignores_responses_ = false;
  bool is_recovering_ = false;

  std::map<LogIndex, Entry> entries_;                   // As first applied by any replica.
  std::set<std::string> rejected_commands_;             // Commands that must never be applied.
  std::vector<std::vector<std::string>> acknowledged_;  // All attempts of each acknowledged write.
  LogIndex acknowledged_index_;
  LogIndex highest_read_index_;  // Highest index seen by a completed read.
  std::map<Term, int> leaders_;
  history::History history_;
  // Logical clock for `history_`, because many events share one simulated time.
  int64_t event_count_ = 0;

  uint64_t next_replica_ = 100;
  std::set<ReplicaId> seen_replicas_;
  int pending_membership_changes_ = 0;                          // Membership changes in flight.
  std::vector<consensus::Member> current_members_;              // As reported by the latest leader.
  std::map<int, std::vector<consensus::Member>> seen_members_;  // By node.
  std::set<std::string> memberships_;                           // Every membership observed.
  // Memberships from acknowledged changes, which must also appear in `memberships_`.
  std::vector<std::string> expected_memberships_;
  std::map<std::string, int> requested_memberships_;  // Request count per membership.
  std::set<std::string> rejected_memberships_;

  // Must be last, because its destructor runs callbacks that use the other members.
  std::unique_ptr<SimCluster> cluster_;
};

}  // namespace vectron::testing
