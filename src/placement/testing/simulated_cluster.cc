#include "placement/testing/simulated_cluster.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/check.h"
#include "placement/admin_commands.h"
#include "placement/testing/catalog_fixture.h"

namespace vectron::placement::testing {
namespace {

constexpr std::chrono::milliseconds kStep{250};
constexpr std::chrono::seconds kAliveTimeout{5};
constexpr int kCopySteps = 12;
constexpr int kElectionSteps = 2;
// Node 1 leads the placement driver's Raft group and never fails. Other tests cover placement
// driver failures.
constexpr NodeId kPlacementLeader{1};

}  // namespace

SimulatedCluster::SimulatedCluster(const Options& options)
    : options_(options),
      random_(options.seed),
      now_(std::chrono::hours(1)),
      liveness_(kAliveTimeout) {
  liveness_.Reset(now_);
  Apply(commands::InitCluster("c1", InitialMembers(1), 1));
  nodes_[kPlacementLeader];
  next_store_id_ = 2;
}

NodeId SimulatedCluster::AddNode(const std::string& address, const cluster::Labels& labels) {
  const NodeId node(
      Apply(commands::RegisterNode(Registration(next_store_id_++, address, labels))).id);
  nodes_[node].address = address;
  liveness_.OnRegister(node, now_);
  return node;
}

std::optional<NodeId> SimulatedCluster::Wipe(NodeId id) {
  Node& old = nodes_.at(id);
  old.up = false;
  old.replicas.clear();
  if (liveness_.IsAlive(id, now_)) return std::nullopt;
  Command replacement = commands::RegisterNode(Registration(next_store_id_++, old.address));
  replacement.mutable_register_node()->set_displaced_node(id.value());
  replacement.mutable_register_node()->set_remove_displaced(CheckSafeToRemove(View(), id).ok());
  const NodeId node(Apply(replacement).id);
  nodes_[node].address = old.address;
  liveness_.OnRegister(node, now_);
  return node;
}

CommandResult SimulatedCluster::Apply(const Command& command) {
  const auto result = TryApply(command);
  VECTRON_CHECK_OK(result);
  return *result;
}

StatusOr<CommandResult> SimulatedCluster::TryApply(const Command& command) {
  return ApplyCommand(command, &catalog_);
}

Status SimulatedCluster::RunAdminCommand(const cluster::ClusterChange& change) {
  VECTRON_ASSIGN_OR_RETURN(const auto admin_plan, PlanAdminCommand(change, View()));
  if (admin_plan.command.has_value())
    VECTRON_RETURN_IF_ERROR(TryApply(*admin_plan.command).status());
  if (admin_plan.is_partial) return RunAdminCommand(change);
  if (admin_plan.pin.has_value()) pins_.push_back(*admin_plan.pin);
  return OkStatus();
}

void SimulatedCluster::Create(const CollectionConfig& config) {
  const auto placements = PlanCollectionPlacement(config, View(), options_.scheduler);
  VECTRON_CHECK_OK(placements);
  Apply(commands::CreateCollection({config}, *placements));
}

ClusterView SimulatedCluster::View() const {
  const PlacementLeadership leadership{kPlacementLeader, Term(1), catalog_.placement.conf_version};
  return ClusterView(catalog_, liveness_, now_, leadership, options_.view);
}

std::optional<NodeId> SimulatedCluster::LeaderOf(ShardId shard) const {
  const auto group = groups_.find(GroupOf(shard));
  if (group == groups_.end() || !group->second.leader.has_value()) return std::nullopt;
  return group->second.voters.at(*group->second.leader);
}

void SimulatedCluster::Run(Duration duration) {
  for (const TimePoint end = now_ + duration; now_ < end;) Step();
}

bool SimulatedCluster::Settle(Duration limit) {
  // Longer than it takes to declare a node dead.
  const Duration quiet_time = options_.view.repair_after + std::chrono::seconds(10);
  TimePoint last = now_;
  for (const TimePoint end = now_ + limit; now_ < end;) {
    const Catalog before = catalog_;
    const size_t transfers = leader_transfer_count_;
    Step();
    if (!(catalog_ == before) || transfers != leader_transfer_count_) last = now_;
    if (now_ - last > quiet_time) return true;
  }
  return false;
}

void SimulatedCluster::Step() {
  now_ += kStep;
  const cluster::ClusterMapPtr map = MakeClusterMap(catalog_);
  for (auto& [id, node] : nodes_) {
    if (!node.up) continue;
    if (node.map == nullptr || random_.Below(3) != 0) node.map = map;
    ApplyClusterMap(id, &node);
  }
  for (const auto& [name, collection] : catalog_.collections) {
    for (const cluster::ShardInfo& shard : collection.shards) {
      GroupState& group = groups_[GroupOf(shard.id)];
      StepGroup(GroupOf(shard.id), &group);
    }
  }
  for (auto& [id, node] : nodes_) {
    if (node.up && random_.Below(100) >= static_cast<uint64_t>(options_.loss_percent)) {
      SendHeartbeat(id, node);
    }
  }
  Schedule();
}

// Creates the replicas that the node's cluster map assigns to it, and deletes the node's replicas
// for which the map has a tombstone.
void SimulatedCluster::ApplyClusterMap(NodeId id, Node* node) {
  node->destroyed.clear();
  for (const auto& [name, collection] : node->map->collections) {
    for (const cluster::ShardInfo& shard : collection.shards) ApplyUnsafeRecovery(shard);
  }
  for (const cluster::Tombstone& tombstone : node->map->tombstones) {
    if (tombstone.node != id) continue;
    node->replicas.erase({tombstone.group, tombstone.replica});
    node->destroyed.push_back(tombstone);
    const GroupState& group = groups_[tombstone.group];
    if (group.voters.contains(tombstone.replica)) {
      // A voter may be deleted only when its collection is dropped.
      const bool is_dropped = View().Find(tombstone.group) == nullptr;
      if (!is_dropped)
        RecordViolation(fmt::format("a voter of group {} was deleted", tombstone.group.value()));
    }
  }
  for (const auto& [name, collection] : node->map->collections) {
    for (const cluster::ShardInfo& shard : collection.shards) {
      GroupState& group = groups_[GroupOf(shard.id)];
      const bool is_initial = shard.epoch.conf_version == 1 && group.conf_version == 0;
      for (const cluster::ShardReplica& replica : shard.replicas) {
        if (is_initial) group.voters.emplace(replica.replica, replica.node);
        if (replica.node != id || replica.state == cluster::ReplicaState::kLeaving) continue;
        const bool is_new = node->replicas.insert({GroupOf(shard.id), replica.replica}).second;
        if (is_new) node->corrupt.erase(GroupOf(shard.id));
      }
    }
  }
}

// Models the unsafe recovery of a group that has lost its quorum: one surviving replica gets a new
// replica id and becomes the only voter.
void SimulatedCluster::ApplyUnsafeRecovery(const cluster::ShardInfo& shard) {
  const GroupId id = GroupOf(shard.id);
  GroupState& group = groups_[id];
  for (const cluster::ShardReplica& replacement : shard.replicas) {
    if (!group.voters.contains(replacement.recovered_from)) continue;
    auto& replicas = nodes_.at(replacement.node).replicas;
    if (replicas.erase({id, replacement.recovered_from}) == 0) continue;
    replicas.insert({id, replacement.replica});
    group = {.voters = {{replacement.replica, replacement.node}},
             .copied = {},
             .leader = {},
             .term = group.term,
             .conf_version = group.conf_version};
  }
}

bool SimulatedCluster::IsServing(GroupId group, ReplicaId replica, NodeId id) const {
  const Node& node = nodes_.at(id);
  return node.up && !node.corrupt.contains(group) && node.replicas.contains({group, replica});
}

size_t SimulatedCluster::LiveVoterCount(GroupId id, const GroupState& group) const {
  return static_cast<size_t>(
      std::count_if(group.voters.begin(), group.voters.end(),
                    [&](const auto& voter) { return IsServing(id, voter.first, voter.second); }));
}

void SimulatedCluster::StepGroup(GroupId id, GroupState* group) {
  const bool has_majority = 2 * LiveVoterCount(id, *group) > group->voters.size();
  const auto leader =
      group->leader.has_value() ? group->voters.find(*group->leader) : group->voters.end();
  const bool has_leader =
      has_majority && leader != group->voters.end() && IsServing(id, leader->first, leader->second);
  if (has_leader) return ChangeMembers(id, group);
  group->leader.reset();
  group->copied.clear();
  if (!has_majority || ++group->leaderless_steps < kElectionSteps) return;
  std::vector<ReplicaId> candidates;
  for (const auto& [replica, node] : group->voters) {
    if (IsServing(id, replica, node)) candidates.push_back(replica);
  }
  group->leader = candidates[random_.Below(candidates.size())];
  group->term = Term(group->term.value() + 1);
  group->leaderless_steps = 0;
  group->conf_version = std::max<uint64_t>(group->conf_version, 1);
}

// Advances the group by one step toward the membership listed in its leader's cluster map.
void SimulatedCluster::ChangeMembers(GroupId id, GroupState* group) {
  const cluster::ClusterMap& map = *nodes_.at(group->voters.at(*group->leader)).map;
  const cluster::ShardInfo* shard = nullptr;
  size_t desired_size = 0;
  for (const auto& [name, collection] : map.collections) {
    for (const cluster::ShardInfo& info : collection.shards) {
      if (GroupOf(info.id) != id) continue;
      shard = &info;
      desired_size = collection.config.replication_factor;
    }
  }
  if (shard == nullptr || shard->epoch.conf_version <= group->conf_version) return;
  std::map<ReplicaId, NodeId> desired;
  bool all_ready = true;
  for (const cluster::ShardReplica& replica : shard->replicas) {
    if (replica.state == cluster::ReplicaState::kLeaving) continue;
    desired.emplace(replica.replica, replica.node);
    if (group->voters.contains(replica.replica)) continue;
    int& copied = group->copied[replica.replica];
    if (copied == 0) ++shard_copy_count_;
    copied += IsServing(id, replica.replica, replica.node) || copied == 0 ? 1 : 0;
    all_ready &= copied >= kCopySteps;
  }
  GroupState next = *group;
  next.voters = desired;
  if (!all_ready || 2 * LiveVoterCount(id, next) <= desired.size()) return;
  if (!desired.contains(*group->leader)) {
    // Transfer leadership first; the next leader continues the change.
    group->leader.reset();
    for (const auto& [replica, node] : group->voters) {
      if (desired.contains(replica) && IsServing(id, replica, node)) group->leader = replica;
    }
    // If no old member remains, a new member becomes the leader when the change takes effect.
    if (!group->leader.has_value()) {
      next.leader = desired.begin()->first;
      next.term = Term(group->term.value() + 1);
    } else {
      group->term = Term(group->term.value() + 1);
      return;
    }
  }
  const size_t before = LiveVoterCount(id, *group);
  const size_t after = LiveVoterCount(id, next);
  if (after < std::min(before, desired_size)) {
    RecordViolation(
        fmt::format("group {} goes from {} to {} live members", id.value(), before, after));
  }
  next.copied.clear();
  next.conf_version = shard->epoch.conf_version;
  *group = std::move(next);
}

void SimulatedCluster::SendHeartbeat(NodeId id, const Node& node) {
  if (catalog_.nodes.at(id).state == cluster::NodeState::kRemoved) return;
  cluster::HeartbeatRequest request{id, node.map->version, {}, node.destroyed, node.is_disk_full};
  for (const auto& [group, replica] : node.replicas) {
    cluster::ReplicaReport& report = request.replicas.emplace_back();
    report.shard = ShardId(group.value());
    report.replica = replica;
    if (node.corrupt.contains(group)) {
      report.failure = "corrupt";
      continue;
    }
    const GroupState& state = groups_[group];
    report.is_leader = state.leader == replica;
    report.term = state.term;
    report.conf_version = report.is_leader ? state.conf_version : 0;
  }
  liveness_.OnHeartbeat(request, now_);
}

void SimulatedCluster::Schedule() {
  const Plan plan = CurrentPlan();
  for (const auto& [node, transfer] : plan.transfers) {
    GroupState& group = groups_[GroupOf(transfer.shard)];
    const auto to = group.voters.find(transfer.to);
    const bool is_valid = group.term == transfer.term && to != group.voters.end() &&
                          IsServing(GroupOf(transfer.shard), to->first, to->second);
    if (!is_valid) continue;
    group.leader = transfer.to;
    group.term = Term(group.term.value() + 1);
    ++leader_transfer_count_;
  }
  std::vector<pb::UpdateReplicas> updates = std::exchange(delayed_updates_, {});
  const auto inject_fault = [&] {
    return random_.Below(100) < static_cast<uint64_t>(options_.loss_percent);
  };
  if (plan.update.ByteSizeLong() > 0) {
    if (!inject_fault()) updates.push_back(plan.update);
    if (inject_fault()) delayed_updates_.push_back(plan.update);
  }
  for (const pb::UpdateReplicas& update : updates) Apply(commands::UpdateReplicas(update));
  const ClusterView view = View();
  for (const ClusterView::Group& group : view.groups()) {
    if (group.replicas.size() > 2 * size_t{std::max(group.target_size, 3u)} + 2) {
      RecordViolation(
          fmt::format("group {} has {} replicas", group.group.value(), group.replicas.size()));
    }
  }
}

void SimulatedCluster::RecordViolation(const std::string& what) {
  if (violation_.empty()) violation_ = what;
}

}  // namespace vectron::placement::testing
