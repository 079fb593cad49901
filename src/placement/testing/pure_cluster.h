#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/random.h"
#include "placement/catalog.h"
#include "placement/cluster_view.h"
#include "placement/liveness.h"
#include "placement/scheduler.h"

namespace vectron::placement::testing {

// A cluster as values: the real catalogue, liveness and scheduler over workers and Raft groups that
// are a few lines each. Time passes in steps; everything that takes time in a real one (an
// election, a copy, a change of members, a report) takes some here, and a seed repeats a run.
//
// Groups hold to what Raft promises: they decide by majorities of their members, and change those
// as the leader's map asks (which may be an old one).
class PureCluster {
 public:
  struct Options {
    uint64_t seed = 1;
    SchedulerOptions scheduler;
    ViewOptions view;
    int loss_percent = 0;  // of commands and heartbeats; as many commands come twice, or late
  };

  explicit PureCluster(const Options& options);

  // A process with an empty directory.
  NodeId AddNode(const std::string& address = "", const rpc::Labels& labels = {});
  void Kill(NodeId node) { nodes_.at(node).up = false; }
  void Start(NodeId node) { nodes_.at(node).up = true; }
  bool IsUp(NodeId node) const { return nodes_.at(node).up; }
  // Its directory is lost; it comes back at the same address as another node, once that may be.
  std::optional<NodeId> Wipe(NodeId node);
  void FillDisk(NodeId node) { nodes_.at(node).is_full = true; }
  void Damage(NodeId node, ShardId shard) { nodes_.at(node).damaged.insert(GroupOf(shard)); }

  CommandResult Apply(decltype(Command::body) body);
  StatusOr<CommandResult> TryApply(decltype(Command::body) body);
  // An operator's order, carried out as placement does it.
  Status Order(const rpc::ClusterChange& change);
  void Create(const CollectionConfig& config);

  // Lets time pass, in steps of a quarter of a second.
  void Run(Duration duration);
  // Until nothing changes any more; false if that takes longer than `limit`.
  bool Settle(Duration limit = std::chrono::minutes(10));

  const Catalog& catalog() const { return catalog_; }
  ClusterView View() const;
  Plan CurrentPlan() const { return MakePlan(View(), options_.scheduler, pins_); }
  std::optional<NodeId> LeaderOf(ShardId shard) const;
  // Copies of shards begun so far.
  size_t copy_count() const { return copy_count_; }
  size_t transfer_count() const { return transfer_count_; }
  // What should never be: empty if it never was.
  const std::string& violation() const { return violation_; }

 private:
  struct Node {
    bool up = true;
    bool is_full = false;
    std::string address;
    std::set<std::pair<GroupId, ReplicaId>> replicas;  // that it has on disk
    std::set<GroupId> damaged;
    std::vector<rpc::Tombstone> destroyed;
    rpc::ClusterMapPtr map;
  };
  struct GroupState {
    std::map<ReplicaId, NodeId> voters;
    std::map<ReplicaId, int> copied;  // of those that join: steps
    std::optional<ReplicaId> leader;
    Term term;
    uint64_t conf_version = 0;
    int leaderless = 0;  // steps
  };

  void Step();
  void FollowMap(NodeId id, Node* node);
  void Succeed(const rpc::ShardInfo& shard);
  void StepGroup(GroupId id, GroupState* group);
  void ChangeMembers(GroupId id, GroupState* group);
  bool Serves(GroupId group, ReplicaId replica, NodeId node) const;
  size_t LiveVoters(GroupId id, const GroupState& group) const;
  void SendHeartbeat(NodeId id, const Node& node);
  void Schedule();
  void Violate(const std::string& what);

  const Options options_;
  Random random_;
  TimePoint now_;
  Catalog catalog_;
  Liveness liveness_;
  std::map<NodeId, Node> nodes_;
  std::map<GroupId, GroupState> groups_;
  std::vector<Pin> pins_;
  std::vector<UpdateReplicas> late_;  // commands that come once more
  uint64_t next_store_ = 1;
  size_t copy_count_ = 0;
  size_t transfer_count_ = 0;
  std::string violation_;
};

}  // namespace vectron::placement::testing
