#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/random.h"
#include "placement/catalog.h"
#include "placement/cluster_view.h"
#include "placement/liveness.h"
#include "placement/scheduler.h"

namespace vectron::placement::testing {

// A deterministic cluster simulation without I/O. It runs the placement driver's real catalog
// (cluster metadata), liveness tracker and scheduler against minimal models of workers and Raft
// groups. Time advances in steps, and elections, shard copies and membership changes each take
// several steps. The same seed reproduces a run.
//
// As in Raft, a simulated group needs a majority to elect a leader or change its members. The
// leader reads the desired members from its own copy of the cluster map, which may be stale.
class SimulatedCluster {
 public:
  struct Options {
    uint64_t seed = 1;
    SchedulerOptions scheduler;
    ClusterViewOptions view;
    // Percentage of scheduler commands and heartbeats that are lost. The same percentage of
    // commands is delivered again one step later.
    int loss_percent = 0;
  };

  explicit SimulatedCluster(const Options& options);

  // Adds a node with an empty data directory.
  NodeId AddNode(const std::string& address = "", const cluster::Labels& labels = {});
  void Kill(NodeId node) { nodes_.at(node).up = false; }
  void Start(NodeId node) { nodes_.at(node).up = true; }
  bool IsUp(NodeId node) const { return nodes_.at(node).up; }
  // Kills the node, erases its data and registers a new node at the same address. Returns nullopt,
  // without registering, if the liveness tracker still considers the old node alive.
  std::optional<NodeId> Wipe(NodeId node);
  void FillDisk(NodeId node) { nodes_.at(node).is_disk_full = true; }
  void Corrupt(NodeId node, ShardId shard) { nodes_.at(node).corrupt.insert(GroupOf(shard)); }

  // These apply a command to the catalog. Apply aborts if the command fails.
  CommandResult Apply(const Command& command);
  StatusOr<CommandResult> TryApply(const Command& command);
  // Executes an admin command as the placement driver would.
  Status RunAdminCommand(const cluster::ClusterChange& change);
  void Create(const CollectionConfig& config);

  // Advances time in steps of 250 ms.
  void Run(Duration duration);
  // Runs until nothing changes. Returns false if that takes longer than `limit`.
  bool Settle(Duration limit = std::chrono::minutes(10));

  const Catalog& catalog() const { return catalog_; }
  ClusterView View() const;
  Plan CurrentPlan() const { return MakePlan(View(), options_.scheduler, pins_); }
  std::optional<NodeId> LeaderOf(ShardId shard) const;
  // The number of shard copies started so far.
  size_t shard_copy_count() const { return shard_copy_count_; }
  size_t leader_transfer_count() const { return leader_transfer_count_; }
  // The first safety violation, or empty if there was none.
  const std::string& violation() const { return violation_; }

 private:
  struct Node {
    bool up = true;
    bool is_disk_full = false;
    std::string address;
    std::set<std::pair<GroupId, ReplicaId>> replicas;  // on disk
    std::set<GroupId> corrupt;
    std::vector<cluster::Tombstone> destroyed;
    cluster::ClusterMapPtr map;
  };
  struct GroupState {
    std::map<ReplicaId, NodeId> voters;
    std::map<ReplicaId, int> copied;  // copy steps done, per joining replica
    std::optional<ReplicaId> leader;
    Term term;
    uint64_t conf_version = 0;
    int leaderless_steps = 0;
  };

  void Step();
  void ApplyClusterMap(NodeId id, Node* node);
  void ApplyUnsafeRecovery(const cluster::ShardInfo& shard);
  void StepGroup(GroupId id, GroupState* group);
  void ChangeMembers(GroupId id, GroupState* group);
  bool IsServing(GroupId group, ReplicaId replica, NodeId node) const;
  size_t LiveVoterCount(GroupId id, const GroupState& group) const;
  void SendHeartbeat(NodeId id, const Node& node);
  void Schedule();
  void RecordViolation(const std::string& what);

  const Options options_;
  Random random_;
  TimePoint now_;
  Catalog catalog_;
  Liveness liveness_;
  std::map<NodeId, Node> nodes_;
  std::map<GroupId, GroupState> groups_;
  std::vector<Pin> pins_;                            // shards that are exempt from rebalancing
  std::vector<pb::UpdateReplicas> delayed_updates_;  // redelivered in the next step
  uint64_t next_store_id_ = 1;
  size_t shard_copy_count_ = 0;
  size_t leader_transfer_count_ = 0;
  std::string violation_;
};

}  // namespace vectron::placement::testing
