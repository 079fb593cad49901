#include "placement/scheduler.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <set>
#include <tuple>

#include "cluster/catalog_proto.h"
#include "placement/commands.h"
#include "placement/node_selector.h"
#include "placement/read_replica_planner.h"
#include "placement/resharding_planner.h"

namespace vectron::placement {
namespace {

using Group = ClusterView::Group;
using Replica = ClusterView::Replica;

// Whether two nodes' leader counts differ enough to justify moving one between them.
bool IsImbalanced(size_t high_count, size_t low_count) {
  return high_count >= low_count + 2 + low_count / 10;
}

// Whether the leader's node has a resource alarm (a disk problem, or no memory) while a
// quorum of the group is on healthy nodes.
bool ShouldReplaceUnhealthyLeader(const ClusterView& view, const Group& group) {
  if (!view.nodes()[group.replicas[group.leader->replica].node].has_resource_alarm) return false;
  const size_t healthy =
      std::count_if(group.replicas.begin(), group.replicas.end(), [&](const Replica& replica) {
        return replica.is_stable_voter() && replica.live &&
               !view.nodes()[replica.node].has_resource_alarm;
      });
  return 2 * healthy > group.voter_count();
}

// The placement group is the Raft group that stores the cluster's metadata; its leader runs this
// scheduler. Returns the replica that should take over if that leader is unhealthy.
std::optional<ReplicaId> NextPlacementLeader(const ClusterView& view) {
  const Group& group = view.groups().front();
  if (!group.leader.has_value() || !ShouldReplaceUnhealthyLeader(view, group)) return std::nullopt;
  for (const Replica& replica : group.replicas) {
    const ClusterView::Node& node = view.nodes()[replica.node];
    if (replica.is_stable_voter() && node.alive && node.confirmed_alive && !node.has_resource_alarm)
      return replica.info.replica;
  }
  return std::nullopt;
}

class Planner {
 public:
  Planner(const ClusterView& view, const SchedulerOptions& options, const std::vector<Pin>& pins)
      : view_(view),
        options_(options),
        selector_(view, {options.replicas_per_worker_max, options.joining_per_node_max}) {
    // An operator has placed a pinned shard by hand, so rebalancing must not move it.
    for (const Pin& pin : pins) pinned_.insert(GroupOf(pin.shard));
    // A backup is restored into a temporary (staging) collection. Pin that collection's shards
    // too, because moving one of them would make the restore fail.
    for (const Group& group : view.groups()) {
      if (!group.is_placement() && IsStagingName(group.collection->config.name))
        pinned_.insert(group.group);
      // A source is about to be deleted, and a target has just been placed.
      if (group.is_source() || group.is_target()) pinned_.insert(group.group);
    }
  }

  Plan Run() {
    for (const cluster::Tombstone& tombstone : view_.destroyed())
      ToProto(tombstone, plan_.update.add_destroyed());
    for (const Group& group : view_.groups()) {
      if (group.is_changing()) AdvanceChange(group);
    }
    // Any change would copy the leader, which may be the wrong one.
    plan_.divergence = FindDivergence(view_);
    for (const ShardId shard : plan_.divergence.undecided) changing_groups_.insert(GroupOf(shard));
    ForEachIdleGroup(options_.repairs_max, &Planner::ReplaceLostReplicas);
    ForEachIdleGroup(options_.repairs_max, &Planner::Resize);
    ForEachIdleGroup(options_.repairs_max, &Planner::MoveOffDrainingNode);
    ForEachIdleGroup(options_.rebalance_moves_max, &Planner::SpreadAcrossFailureDomains);
    selector_.set_room(NodeSelector::Room::kSpare);
    PlanReshardings(view_, options_.reshardings_max, changing_groups_, &selector_, &plan_);
    for (const pb::BeginResharding& begun : plan_.update.begun()) {
      for (const uint64_t source : begun.sources())
        changing_groups_.insert(GroupOf(ShardId(source)));
    }
    ForEachIdleGroup(options_.repairs_max, &Planner::AdjustReadReplicas);
    // The loads of this plan's sources are out of date.
    if (plan_.update.begun().empty()) Balance();
    if (changing_count_ == 0) BalanceVoters();
    return std::move(plan_);
  }

 private:
  // Completes or repairs a membership change in progress. A change that waits for a lost node does
  // not count toward the concurrency limits.
  void AdvanceChange(const Group& group) {
    changing_groups_.insert(group.group);
    if (group.leader.has_value() && group.leader->conf_version >= group.conf_version) {
      pb::CompletedChange* completed = plan_.update.add_completed();
      completed->set_group(group.group.value());
      completed->set_conf_version(group.conf_version);
    } else if (!RepairChange(group)) {
      const bool is_progressing =
          std::none_of(group.replicas.begin(), group.replicas.end(), [](const Replica& replica) {
            return replica.needs_replacement &&
                   replica.info.state == cluster::ReplicaState::kJoining;
          });
      changing_count_ += is_progressing ? 1 : 0;
    }
  }

  // Handles replicas that are lost during a membership change. Returns true if it plans a change.
  // - A lost joining replica is replaced by a new one. If no node can host a new one, a replica
  //   that was leaving the group stays instead.
  // - A lost member is replaced by a replica that was leaving the group, but only if the new
  //   membership would otherwise have no quorum.
  bool RepairChange(const Group& group) {
    Change change(group);
    bool has_live_leaving_replica = false;
    for (const Replica& replica : group.replicas) {
      has_live_leaving_replica |= replica.is_leaving() && replica.live;
    }
    for (const Replica& replica : group.replicas) {
      if (replica.is_stable_voter() && replica.needs_replacement &&
          !group.has_quorum_after_change() && ReinstateLeavingReplica(group, &change)) {
        Remove(replica, &change);
      }
      if (replica.info.state != cluster::ReplicaState::kJoining || !replica.needs_replacement)
        continue;
      const bool replaced = AddReplacementFor(replica, group, &change);
      // If a candidate node exists but is busy, wait until it is available.
      if (!replaced && selector_.CountCandidates(group) > 0) continue;
      if (replaced || (!has_live_leaving_replica && change.target_nodes.size() > 1) ||
          ReinstateLeavingReplica(group, &change)) {
        Remove(replica, &change);
      } else {
        ReportBlocked(
            group,
            fmt::format("waiting for node {} to return, or for another node that can replace it",
                        replica.info.node.value()));
      }
    }
    return Submit(std::move(change));
  }

  void ForEachIdleGroup(size_t changes_max, void (Planner::*step)(const Group&)) {
    for (const Group& group : view_.groups()) {
      if (changing_count_ >= changes_max) return;
      if (changing_groups_.contains(group.group) || !group.is_ready_for_change()) continue;
      (this->*step)(group);
    }
  }

  void ReplaceLostReplicas(const Group& group) {
    if (std::none_of(group.replicas.begin(), group.replicas.end(),
                     [](const Replica& replica) { return replica.needs_replacement; })) {
      return;
    }
    Change change(group);
    for (const Replica& replica : group.replicas) {
      if (!replica.needs_replacement) continue;
      const ClusterView::Node& node = view_.nodes()[replica.node];
      const bool is_permanent = !node.dead || node.info->state == cluster::NodeState::kRemoved;
      const bool replaced = AddReplacementFor(replica, group, &change);
      // If a candidate node exists but is busy, wait until it is available.
      if (!replaced && selector_.CountCandidates(group) > 0) continue;
      // A replica is permanently lost if it has failed on a running node, or its node was removed.
      // It will never vote again, so remove it even without a replacement. If its node is still
      // running, that node can then host a new replica of the group.
      if (replaced || (is_permanent && change.target_nodes.size() > 1)) {
        Remove(replica, &change);
      } else {
        ReportBlocked(
            group,
            fmt::format("the replica on node {} is lost, and no other node can host a replacement",
                        replica.info.node.value()));
      }
    }
    Submit(std::move(change));
  }

  void Resize(const Group& group) {
    const size_t count = group.replicas.size();
    if (count > group.target_size) return Shrink(group);
    if (count == group.target_size) return;
    const size_t available_count = count + selector_.CountCandidates(group);
    const size_t target = AchievableReplicaCount(group.target_size, available_count);
    if (target < group.target_size && !group.is_placement()) {
      ReportBlocked(group, fmt::format("has {} of {} replicas: {} more {} needed", count,
                                       group.target_size, group.target_size - available_count,
                                       group.target_size - available_count == 1 ? "worker is"
                                                                                : "workers are"));
    }
    if (target <= count || count + selector_.CountCandidatesNow(group) < target) return;
    Change change(group);
    while (change.target_nodes.size() < target) {
      if (!Add(selector_.Select(group, change.target_nodes), &change)) break;
    }
    Submit(std::move(change));
  }

  void Shrink(const Group& group) {
    Change change(group);
    std::vector<const Replica*> victims;
    for (const Replica& replica : group.replicas) victims.push_back(&replica);
    while (change.target_nodes.size() > group.target_size) {
      const auto removal_priority = [&](const Replica* replica) {
        const ClusterView::Node& node = view_.nodes()[replica->node];
        const bool is_leader = replica == &group.replicas[group.leader->replica];
        return std::tuple(!replica->live, node.has_resource_alarm,
                          node.info->state != cluster::NodeState::kUp,
                          selector_.SharedLabelCount(replica->node, change.target_nodes),
                          selector_.load(replica->node), !is_leader);
      };
      const auto worst = std::max_element(
          victims.begin(), victims.end(),
          [&](const auto* a, const auto* b) { return removal_priority(a) < removal_priority(b); });
      Remove(**worst, &change);
      victims.erase(worst);
    }
    Submit(std::move(change));
  }

  // Moves a replica off a node that is draining or no longer has the required role.
  void MoveOffDrainingNode(const Group& group) {
    for (const Replica& replica : group.replicas) {
      const ClusterView::Node& node = view_.nodes()[replica.node];
      if (node.IsEligible(group.is_placement())) continue;
      Change change(group);
      if (AddReplacementFor(replica, group, &change)) {
        Remove(replica, &change);
        Submit(std::move(change));
        return;
      }
      if (selector_.CountCandidates(group) > 0) return;  // wait for a busy candidate node
      ReportBlocked(group,
                    fmt::format("cannot move its replica off node {}: no other node can host it",
                                node.info->node.value()));
    }
  }

  // Moves a replica if another node has a lower CrowdingOf.
  void SpreadAcrossFailureDomains(const Group& group) {
    if (pinned_.contains(group.group) || !AllReplicasLive(group)) return;
    for (const Replica& replica : group.replicas) {
      std::optional<size_t> best;
      std::tuple cost(CrowdingOf(replica.node, group, replica), uint64_t{0});
      for (size_t node = 0; node < view_.nodes().size() && std::get<0>(cost) != Crowding();
           ++node) {
        const std::tuple other(CrowdingOf(node, group, replica), selector_.load(node));
        if (other >= cost || !CanReceiveMove(group, node)) continue;
        best = node;
        cost = other;
      }
      if (best.has_value()) return Move(group, replica, *best);
    }
  }

  void AdjustReadReplicas(const Group& group) {
    Change change(group);
    const std::string shortfall = PlanReadReplicas(view_, group, &selector_, &change.body);
    if (!shortfall.empty()) ReportBlocked(group, shortfall);
    Submit(std::move(change));
  }

  void Balance() {
    while (changing_count_ < options_.rebalance_moves_max) {
      std::optional<BalancingMove> best;
      for (const Group& group : view_.groups()) {
        if (group.is_placement() || changing_groups_.contains(group.group) ||
            pinned_.contains(group.group)) {
          continue;
        }
        if (group.is_ready_for_change() && AllReplicasLive(group)) FindBalancingMove(group, &best);
      }
      if (!best.has_value()) return;
      Move(*best->group, *best->replica, best->to);
    }
  }

  // With read replicas on all workers, the loads are equal wherever the voters are. But only voters
  // lead, so promote one read replica at a time until the voters are spread too.
  void BalanceVoters() {
    std::vector<const Group*> groups;
    std::vector<size_t> counts(view_.nodes().size());
    for (const Group& group : view_.groups()) {
      if (group.is_placement() ||
          group.collection->config.read_replicas.count != ReadReplicaConfig::kAll)
        continue;
      for (const Replica& voter : group.replicas) ++counts[voter.node];
      if (!pinned_.contains(group.group) && !changing_groups_.contains(group.group) &&
          group.is_ready_for_change() && AllReplicasLive(group)) {
        groups.push_back(&group);
      }
    }
    for (const Group* group : groups) {
      for (const Replica& voter : group->replicas) {
        for (const Replica& reader : group->read_replicas) {
          if (IsImbalanced(counts[voter.node], counts[reader.node]) &&
              group->IsReadyToServe(reader) && CanReceiveMove(*group, reader.node) &&
              CrowdingOf(reader.node, *group, voter) <= CrowdingOf(voter.node, *group, voter)) {
            return Move(*group, voter, reader.node);
          }
        }
      }
    }
  }

  struct BalancingMove {
    const Group* group;
    const Replica* replica;
    size_t to;
    // The gap between the nodes' loads, how far the higher load falls, and whether the replica is a
    // follower.
    std::tuple<uint64_t, uint64_t, bool> gain;
  };

  void FindBalancingMove(const Group& group, std::optional<BalancingMove>* best) const {
    for (const Replica& replica : group.replicas) {
      const uint64_t high = selector_.load(replica.node);
      const uint64_t removed = view_.LoadOf(group.footprint, replica.node);
      const bool is_follower = &replica != &group.replicas[group.leader->replica];
      for (size_t node = 0; node < view_.nodes().size(); ++node) {
        const uint64_t low = selector_.load(node);
        const uint64_t added = view_.LoadOf(group.footprint, node);
        // The move must lower the higher load by a margin, or sizes that vary would undo it.
        if (low + low / 10 + added + added / 20 > high) continue;
        const std::tuple gain(high - low, std::min(removed, high - low - added), is_follower);
        if (best->has_value() && gain <= (*best)->gain) continue;
        if (!CanReceiveMove(group, node) || group.ReadReplicaOn(node) != nullptr) continue;
        if (CrowdingOf(node, group, replica) > CrowdingOf(replica.node, group, replica)) continue;
        *best = BalancingMove{&group, &replica, node, gain};
      }
    }
  }

  // A membership change that is being planned. `target_nodes` lists the nodes that are members once
  // the change completes.
  struct Change {
    explicit Change(const Group& of)
        : group(of), body(commands::ReplicaChange(group.group, group.conf_version)) {
      for (const Replica& replica : group.replicas) {
        if (!replica.is_leaving()) target_nodes.push_back(replica.node);
      }
    }
    const Group& group;
    pb::ReplicaChange body;
    std::vector<size_t> target_nodes;
  };

  // Whether `node` may receive a replica that is moved only to improve the distribution. The node
  // must have been alive for a while. A node that has just joined may have been started to replace
  // a failed node that still appears to be alive. Moving a healthy replica at that time could leave
  // its shard with two unusable replicas: the one on the failed node, and the new, empty one.
  // A node receives one large replica at a time, so that moves take little from its requests.
  bool CanReceiveMove(const Group& group, size_t node) const {
    return view_.nodes()[node].stable && !selector_.IsReceiving(node) &&
           selector_.CanHostNow(group, node);
  }

  static bool AllReplicasLive(const Group& group) {
    return group.live_voter_count() == group.replicas.size();
  }

  // How unsuitable `node` is for `replica`: whether it is reserved for read replicas, and then how
  // many labels (such as a zone) it shares with the nodes of the other replicas.
  using Crowding = std::pair<bool, size_t>;
  Crowding CrowdingOf(size_t node, const Group& group, const Replica& replica) const {
    return {group.Reserves(view_.nodes()[node]), SharedLabelCount(node, group, replica)};
  }

  // The number of labels that `node` would share with the other replicas if it hosted `replica`.
  size_t SharedLabelCount(size_t node, const Group& group, const Replica& replica) const {
    size_t count = 0;
    for (const Replica& other : group.replicas) {
      if (&other != &replica) count += view_.SharedLabelCount(node, other.node);
    }
    return count;
  }

  bool AddReplacementFor(const Replica& replica, const Group& group, Change* change) {
    std::vector<size_t> others = change->target_nodes;
    std::erase(others, replica.node);
    return Add(selector_.Select(group, others), change);
  }

  // Cancels the removal of the live leaving replica with the highest applied index. A shard's group
  // must have a known leader, because only the leader's heartbeat shows that Raft has not removed
  // the replica yet. The placement group needs no such heartbeat: its leader runs this code.
  bool ReinstateLeavingReplica(const Group& group, Change* change) {
    if (!group.leader.has_value() && !group.is_placement()) return false;
    const Replica* best = nullptr;
    for (const Replica& replica : group.replicas) {
      const auto& retained_replicas = change->body.keep_replicas();
      const bool is_retained =
          std::ranges::contains(retained_replicas, replica.info.replica.value());
      if (!replica.is_leaving() || !replica.live || is_retained) continue;
      const auto applied = [](const Replica& r) {
        return r.report == nullptr ? LogIndex() : r.report->stats.applied;
      };
      if (best == nullptr || applied(*best) < applied(replica)) best = &replica;
    }
    if (best == nullptr) return false;
    change->body.add_keep_replicas(best->info.replica.value());
    change->target_nodes.push_back(best->node);
    selector_.OnAdded(group, best->node);
    return true;
  }

  bool Add(std::optional<size_t> node, Change* change) {
    if (!node.has_value()) return false;
    change->body.add_add_nodes(view_.nodes()[*node].info->node.value());
    change->target_nodes.push_back(*node);
    return true;
  }

  void Remove(const Replica& replica, Change* change) {
    change->body.add_remove_replicas(replica.info.replica.value());
    change->target_nodes.erase(
        std::find(change->target_nodes.begin(), change->target_nodes.end(), replica.node));
    selector_.OnRemoved(change->group, replica.node);
  }

  void Move(const Group& group, const Replica& replica, size_t to) {
    Change change(group);
    selector_.OnAdded(group, to);
    Add(to, &change);
    Remove(replica, &change);
    Submit(std::move(change));
  }

  bool Submit(Change change) {
    if (IsEmpty(change.body)) return false;
    changing_groups_.insert(change.group.group);
    ++changing_count_;
    *plan_.update.add_changes() = std::move(change.body);
    return true;
  }

  void ReportBlocked(const Group& group, std::string reason) {
    plan_.blocked.push_back({group.group, std::move(reason)});
  }

  const ClusterView& view_;
  const SchedulerOptions& options_;
  NodeSelector selector_;
  std::set<GroupId> pinned_;
  std::set<GroupId> changing_groups_;
  size_t changing_count_ = 0;
  Plan plan_;
};

// Plans leadership transfers: to the nodes that operators requested, away from draining nodes and
// nodes with a resource alarm, and from nodes that lead many shards to nodes that lead few.
class LeaderPlanner {
 public:
  LeaderPlanner(const ClusterView& view, const SchedulerOptions& options)
      : view_(view), options_(options) {
    for (const ClusterView::Node& node : view.nodes()) leader_counts_.push_back(node.leader_count);
  }

  std::vector<std::pair<NodeId, cluster::LeaderTransfer>> Run(const std::vector<Pin>& pins) {
    std::map<GroupId, NodeId> pinned;
    for (const Pin& pin : pins) pinned[GroupOf(pin.shard)] = pin.leader;
    // The first pass plans the required transfers. The second pass only balances leader counts.
    for (const bool is_required_pass : {true, false}) {
      for (const Group& group : view_.groups()) {
        if (transfers_.size() >= options_.leader_transfers_max) return std::move(transfers_);
        if (group.is_placement() || !group.leader.has_value() || group.is_changing()) continue;
        if (!is_required_pass && (group.is_source() || group.is_target())) continue;
        const auto pin = pinned.find(group.group);
        if (pin == pinned.end() || ShouldReplaceUnhealthyLeader(view_, group)) {
          PlanTransfer(group, is_required_pass);
        } else if (is_required_pass) {
          ApplyPin(group, pin->second);
        }
      }
    }
    return std::move(transfers_);
  }

 private:
  // Whether the replica could lead without a long catch-up.
  static bool CanLead(const Group& group, const Replica& replica, bool tolerate_lag) {
    constexpr uint64_t kLagEntriesMax = 1000;
    return group.IsUpToDate(replica, tolerate_lag ? kLagEntriesMax : 0);
  }

  void ApplyPin(const Group& group, NodeId desired) {
    for (const Replica& replica : group.replicas) {
      if (view_.nodes()[replica.node].has_resource_alarm) continue;
      if (replica.info.node == desired && CanLead(group, replica, /*tolerate_lag=*/true)) {
        Transfer(group, replica);
      }
    }
  }

  void PlanTransfer(const Group& group, bool is_required_pass) {
    const size_t from = group.replicas[group.leader->replica].node;
    const bool must_transfer = !view_.nodes()[from].AcceptsReplicas(/*for_placement=*/false) ||
                               ShouldReplaceUnhealthyLeader(view_, group);
    if (must_transfer != is_required_pass) return;
    const Replica* best = nullptr;
    for (const Replica& replica : group.replicas) {
      if (!view_.nodes()[replica.node].AcceptsReplicas(/*for_placement=*/false)) continue;
      if (view_.nodes()[replica.node].has_resource_alarm) continue;
      if (!must_transfer && !IsImbalanced(leader_counts_[from], leader_counts_[replica.node]))
        continue;
      if (!CanLead(group, replica, /*tolerate_lag=*/must_transfer)) continue;
      if (best == nullptr || leader_counts_[replica.node] < leader_counts_[best->node])
        best = &replica;
    }
    if (best != nullptr) Transfer(group, *best);
  }

  void Transfer(const Group& group, const Replica& to) {
    const Replica& from = group.replicas[group.leader->replica];
    if (&from == &to) return;
    --leader_counts_[from.node];
    ++leader_counts_[to.node];
    transfers_.emplace_back(
        from.info.node,
        cluster::LeaderTransfer{ShardId(group.group.value()), group.leader->term, to.info.replica});
  }

  const ClusterView& view_;
  const SchedulerOptions& options_;
  std::vector<size_t> leader_counts_;
  std::vector<std::pair<NodeId, cluster::LeaderTransfer>> transfers_;
};

// The replica count for each shard of a new collection, given `live` workers and `total` workers
// including unreachable ones. A majority of the replicas must be on live workers.
size_t InitialReplicaCount(size_t desired, size_t live, size_t total) {
  if (live >= desired) return desired;
  return std::min(AchievableReplicaCount(desired, total), 2 * live - 1);
}

// The error for when no worker can host a new collection.
Status NoWorkersError(const ClusterView& view) {
  const auto has_node_in_state = [&](cluster::NodeState state) {
    return std::any_of(view.nodes().begin(), view.nodes().end(), [state](const auto& node) {
      return node.info->roles.worker && node.info->state == state;
    });
  };
  if (has_node_in_state(cluster::NodeState::kUp)) {
    return MakeError(Reason::kUnavailable, "none of the cluster's workers is alive");
  }
  // Retrying does not help, so return a non-retryable error.
  if (has_node_in_state(cluster::NodeState::kDraining)) {
    return InvalidArgument(
        "all workers are draining and accept no new replicas: run `vectron admin undrain` on one, "
        "or add a worker");
  }
  return MakeError(Reason::kUnavailable, "the cluster has no worker yet");
}

}  // namespace

Status TooManyShardsError(const SchedulerOptions& options) {
  return MakeError(
      Reason::kTooManyShards,
      fmt::format("the collection would exceed the limit of {} shard replicas per worker",
                  options.replicas_per_worker_max));
}

size_t AchievableReplicaCount(size_t desired, size_t available_count) {
  if (available_count >= desired) return desired;
  return available_count % 2 == 0 && available_count > 0 ? available_count - 1 : available_count;
}

std::vector<NodeId> WithLeaderFirst(const ClusterView& view, std::vector<size_t> nodes,
                                    std::vector<size_t>* leader_counts) {
  const auto cost = [&](size_t node) {
    const ClusterView::Node& entry = view.nodes()[node];
    return std::tuple(!entry.alive, entry.has_resource_alarm, (*leader_counts)[node]);
  };
  std::iter_swap(nodes.begin(), std::min_element(nodes.begin(), nodes.end(), [&](auto a, auto b) {
                   return cost(a) < cost(b);
                 }));
  ++(*leader_counts)[nodes.front()];
  std::vector<NodeId> ids;
  for (const size_t node : nodes) ids.push_back(view.nodes()[node].info->node);
  return ids;
}

Plan MakePlan(const ClusterView& view, const SchedulerOptions& options,
              const std::vector<Pin>& pins) {
  Plan plan = Planner(view, options, pins).Run();
  plan.transfers = LeaderPlanner(view, options).Run(pins);
  plan.placement_leader = NextPlacementLeader(view);
  return plan;
}

StatusOr<std::vector<std::vector<NodeId>>> PlanCollectionPlacement(
    const CollectionConfig& config, const ClusterView& view, const SchedulerOptions& options) {
  // A new collection has no data to copy, so the limit on joining replicas does not apply. The
  // limit on replicas per worker is checked below.
  NodeSelector selector(
      view, {.replicas_max = SIZE_MAX, .joining_max = SIZE_MAX, .require_confirmed_alive = false});
  ClusterView::Group shard;
  const cluster::CollectionInfo collection{.config = config};
  shard.collection = &collection;
  const size_t worker_count = view.CountWorkers();
  if (worker_count == 0) return NoWorkersError(view);
  const size_t shard_count = std::max(config.shard_count, 1u);
  const size_t size =
      InitialReplicaCount(config.replication_factor, worker_count, selector.CountCandidates(shard));
  std::vector<std::vector<NodeId>> placements;
  std::vector<size_t> leader_counts;
  for (const ClusterView::Node& node : view.nodes()) leader_counts.push_back(node.leader_count);
  for (size_t i = 0; i < shard_count; ++i) {
    std::vector<size_t> selected;
    while (selected.size() < size) selected.push_back(*selector.Select(shard, selected));
    placements.push_back(WithLeaderFirst(view, selected, &leader_counts));
    for (const size_t node : selected) {
      if (selector.replica_count(node) > options.replicas_per_worker_max)
        return TooManyShardsError(options);
    }
  }
  return placements;
}

}  // namespace vectron::placement
