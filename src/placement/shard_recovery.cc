#include "placement/shard_recovery.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "placement/commands.h"
#include "placement/node_selector.h"
#include "placement/resharding_planner.h"

namespace vectron::placement {
namespace {

using Group = ClusterView::Group;
using Replica = ClusterView::Replica;

std::vector<const Replica*> CopiesOf(const Group& shard) {
  std::vector<const Replica*> copies;
  for (const auto* replicas : {&shard.replicas, &shard.read_replicas}) {
    for (const Replica& replica : *replicas) copies.push_back(&replica);
  }
  return copies;
}

bool IsJoining(const Replica& copy) { return copy.info.state == cluster::ReplicaState::kJoining; }

// Whether the live copy has all points, but for the last writes.
bool IsComplete(const Replica& copy) { return !IsJoining(copy) || copy.report->is_warm; }

// Whether the copy has failed on a node that runs.
bool IsDamaged(const Replica& copy, const ClusterView& view) {
  return !copy.live && view.nodes()[copy.node].alive;
}

bool NeedsSalvage(const Group& shard, const ClusterView& view) {
  return shard.shard->copy_count() == 1 && IsDamaged(shard.replicas.front(), view);
}

std::string SalvageAdvice(uint64_t node) {
  return fmt::format("stop node {}, and run `vectron admin salvage --data-dir DIR` on it", node);
}

// Returns the best intact copy, or null if there is none.
const Replica* FindSurvivor(const Group& shard) {
  const auto rank = [](const Replica* copy) {
    return std::pair(IsComplete(*copy), copy->report->stats.applied);
  };
  const Replica* best = nullptr;
  for (const Replica* copy : CopiesOf(shard)) {
    if (!copy->live || copy->report == nullptr) continue;
    if (IsJoining(*copy) && copy->report->stats.point_count == 0) continue;
    if (best == nullptr || rank(best) < rank(copy)) best = copy;
  }
  return best;
}

// Returns a copy that had all points before it failed on a node that runs, or null.
const Replica* FindDamaged(const Group& shard, const ClusterView& view) {
  for (const Replica* copy : CopiesOf(shard)) {
    if (IsDamaged(*copy, view) && !IsJoining(*copy)) return copy;
  }
  return nullptr;
}

// Checks that the shard has lost its quorum, as far as heartbeats show.
Status CheckQuorumLost(const Group& shard, const ClusterView& view) {
  for (const Replica* copy : CopiesOf(shard)) {
    const ClusterView::Node& node = view.nodes()[copy->node];
    // A newly elected leader of the placement group assumes at first that a node is alive. Only a
    // heartbeat from the node confirms this.
    if (node.alive && !node.confirmed_alive) {
      return MakeError(
          Reason::kUnavailable,
          fmt::format("it is not yet known whether node {} is alive: retry in a few seconds",
                      copy->info.node.value()));
    }
  }
  std::vector<uint64_t> live;
  for (const Replica& replica : shard.replicas) {
    if (replica.live) live.push_back(replica.info.node.value());
  }
  const bool can_elect_leader = 2 * shard.live_voter_count() > shard.voter_count() &&
                                2 * live.size() > shard.replicas.size() &&
                                shard.has_quorum_after_change();
  if (!shard.leader.has_value() && !can_elect_leader) return OkStatus();
  return InvalidArgument(fmt::format(
      "{} has {}: there is nothing to recover", NameOf(shard),
      shard.leader.has_value()
          ? "a leader"
          : fmt::format("a quorum of live replicas, on nodes {}", fmt::join(live, " "))));
}

// A copy that its node is still opening may be the best one.
Status CheckCopiesReported(const Group& shard, bool has_survivor) {
  for (const Replica* copy : CopiesOf(shard)) {
    if (!copy->live || copy->report != nullptr) continue;
    // A node does not create a replica that is leaving, so that one may never be reported.
    if (copy->is_leaving() && has_survivor) continue;
    return MakeError(Reason::kUnavailable,
                     fmt::format("node {} is still opening its copy of {}: retry when it has",
                                 copy->info.node.value(), NameOf(shard)));
  }
  return OkStatus();
}

std::string DescribeCopy(const Replica& copy, const ClusterView& view) {
  const cluster::ReplicaReport* const report = copy.report;
  if (IsDamaged(copy, view)) {
    // Errors are cut off at 1 KiB. `admin status` shows the whole failure.
    constexpr size_t kFailureBytesMax = 100;
    const std::string& failure = report->failure;
    return "cannot serve: " +
           (failure.size() <= kFailureBytesMax
                ? failure
                : failure.substr(0, failure.rfind(' ', kFailureBytesMax)) + " ...");
  }
  std::string text = copy.live ? "running" : "unreachable";
  if (view.nodes()[copy.node].info->state == cluster::NodeState::kRemoved) text = "removed";
  if (IsJoining(copy)) text += ", being added";
  if (report == nullptr || !report->failure.empty()) return text;
  return fmt::format("{}, {} {} points at log index {}", text, copy.live ? "has" : "last reported",
                     report->stats.point_count, report->stats.applied.value());
}

// The response to a command without --accept-data-loss.
Status Preview(const Group& shard, const ClusterView& view, const std::string& outcome) {
  std::string copies;
  const std::vector<const Replica*> all = CopiesOf(shard);
  for (size_t i = 0; i < all.size(); ++i) {
    copies +=
        fmt::format("\n  {} on node {}: {}", i < shard.replicas.size() ? "replica" : "read replica",
                    all[i]->info.node.value(), DescribeCopy(*all[i], view));
  }
  return InvalidArgument(fmt::format(
      "{} {}. If enough nodes for a quorum can be restarted with their data directories, do that "
      "instead. Otherwise, repeat the command with --accept-data-loss. Its copies are:{}",
      NameOf(shard), outcome, copies));
}

StatusOr<AdminPlan> ContinueFrom(const Replica& survivor, const Group& shard,
                                 bool accepts_data_loss, const ClusterView& view) {
  if (accepts_data_loss) {
    return AdminPlan{commands::RecoverShard(*shard.shard, survivor.info.replica)};
  }
  std::vector<uint64_t> others;
  for (const Replica* copy : CopiesOf(shard)) {
    if (copy != &survivor) others.push_back(copy->info.node.value());
  }
  return Preview(
      shard, view,
      fmt::format(
          "would be recovered from 1 of {} replicas: the one on node {}, which {}. This may "
          "lose data: writes that this replica has not received are lost even if they were "
          "acknowledged, and the replicas on nodes {} are quarantined",
          shard.shard->copy_count(), survivor.info.node.value(),
          survivor.live ? fmt::format("has {} points", survivor.report->stats.point_count)
                        : "is damaged and then needs `vectron admin salvage --data-dir DIR`",
          fmt::join(others, ", ")));
}

StatusOr<NodeId> SelectNode(const Group& shard, const ClusterView& view) {
  const std::optional<size_t> node =
      NodeSelector(view, {.replicas_max = SIZE_MAX, .joining_max = SIZE_MAX}).Select(shard, {});
  if (node.has_value()) return view.nodes()[*node].info->node;
  return InvalidArgument(fmt::format("no other worker has room for {}: add one", NameOf(shard)));
}

// See CanStartEmpty.
StatusOr<AdminPlan> StartEmpty(const Group& shard, bool accepts_data_loss,
                               const ClusterView& view) {
  VECTRON_ASSIGN_OR_RETURN(const NodeId node, SelectNode(shard, view));
  if (accepts_data_loss) {
    return AdminPlan{commands::RefillShard(*shard.shard, node)};
  }
  return Preview(shard, view,
                 shard.is_target()
                     ? "has no surviving replica, and would be copied again from the shards that "
                       "it replaces. This loses any writes that it has acknowledged since it took "
                       "over from them"
                     : "has no surviving replica, so the shards that replace it would take over "
                       "with what it has sent them. This loses its last writes");
}

StatusOr<AdminPlan> ReplaceWithNewShard(const Group& shard, bool accepts_data_loss,
                                        const ClusterView& view) {
  std::vector<uint64_t> lost;
  LogIndex applied;
  for (const Replica* copy : CopiesOf(shard)) {
    if (copy->report != nullptr) applied = std::max(applied, copy->report->stats.applied);
    const ClusterView::Node& node = view.nodes()[copy->node];
    if (!node.alive && node.info->state != cluster::NodeState::kRemoved)
      lost.push_back(copy->info.node.value());
  }
  VECTRON_ASSIGN_OR_RETURN(const NodeId host, SelectNode(shard, view));
  VECTRON_ASSIGN_OR_RETURN(AdminPlan step,
                           NextReplacementStep(*shard.collection, *shard.shard, applied, host));
  if (!accepts_data_loss) {
    std::string outcome =
        "has no surviving replica, and would be replaced by an empty shard, so that the rest of "
        "the collection can be used. This loses all its points. Requests that name an id set "
        "then fail until you replace that set";
    if (!lost.empty()) {
      outcome += fmt::format(
          ". Its nodes ({}) would be permanently removed, with their copies of other shards; their "
          "files are kept, and `vectron export --data-dir DIR` can read them",
          fmt::join(lost, ", "));
    }
    return Preview(shard, view, outcome);
  }
  if (lost.empty()) return step;
  return AdminPlan{
      .command = commands::SetNodeState(NodeId(lost.front()), cluster::NodeState::kRemoved,
                                        view.catalog().map_version),
      .is_partial = true};
}

}  // namespace

StatusOr<AdminPlan> PlanShardRecovery(const Group& shard, bool accepts_data_loss,
                                      const ClusterView& view) {
  VECTRON_RETURN_IF_ERROR(CheckQuorumLost(shard, view));
  const Replica* const survivor = FindSurvivor(shard);
  VECTRON_RETURN_IF_ERROR(CheckCopiesReported(shard, survivor != nullptr));
  const Replica* const damaged = shard.is_target() ? nullptr : FindDamaged(shard, view);
  // Damage usually costs a few points, but a copy that is still being filled can lack any number.
  if (survivor != nullptr && (damaged == nullptr || IsComplete(*survivor)))
    return ContinueFrom(*survivor, shard, accepts_data_loss, view);
  if (damaged != nullptr) {
    if (!NeedsSalvage(shard, view)) return ContinueFrom(*damaged, shard, accepts_data_loss, view);
    return InvalidArgument(fmt::format("the only copy of {} {}. If its files are damaged, {}",
                                       NameOf(shard), DescribeCopy(*damaged, view),
                                       SalvageAdvice(damaged->info.node.value())));
  }
  if (CanStartEmpty(*shard.collection, shard.shard->id) &&
      (shard.is_target() || IsEnabled(kEmptiedSources, view.catalog().cluster_version))) {
    return StartEmpty(shard, accepts_data_loss, view);
  }
  return ReplaceWithNewShard(shard, accepts_data_loss, view);
}

StatusOr<AdminPlan> NextReplacementStep(const cluster::CollectionInfo& collection,
                                        const cluster::ShardInfo& shard, LogIndex applied,
                                        NodeId node) {
  pb::UpdateReplicas update;
  if (!collection.resharding.has_value()) {
    const LogIndex start_index(std::max(applied, shard.start_index).value() + kStartIndexMargin);
    *update.add_begun() =
        commands::BeginResharding(collection, {shard.id}, {shard.range}, {{node}}, start_index);
    return AdminPlan{.command = commands::UpdateReplicas(std::move(update)), .is_partial = true};
  }
  if (collection.resharding->sources == std::vector{shard.id}) {
    *update.add_advanced() = commands::AdvanceResharding(collection, ReshardingStep::kSwitch);
    *update.add_advanced() = commands::AdvanceResharding(collection, ReshardingStep::kPublish);
    return AdminPlan{commands::UpdateReplicas(std::move(update))};
  }
  if (collection.resharding->is_switching) {
    return MakeError(
        Reason::kUnavailable,
        fmt::format("shard {} has no surviving replica, and cannot be replaced while a "
                    "split or merge of its collection is switching, until all nodes are upgraded",
                    shard.id.value()));
  }
  *update.add_advanced() = commands::AdvanceResharding(collection, ReshardingStep::kAbort);
  return AdminPlan{.command = commands::UpdateReplicas(std::move(update)), .is_partial = true};
}

std::vector<std::string> ShardRecoveryAdvice(const ClusterView& view) {
  std::map<uint64_t, uint64_t> damaged;  // One shard for each node.
  std::vector<uint64_t> without_quorum;
  for (const Group& shard : view.groups()) {
    if (shard.is_placement() || shard.leader.has_value() || !CheckQuorumLost(shard, view).ok())
      continue;
    if (NeedsSalvage(shard, view)) {
      damaged.try_emplace(shard.replicas.front().info.node.value(), shard.group.value());
    } else {
      without_quorum.push_back(shard.group.value());
    }
  }
  std::vector<std::string> advice;
  advice.reserve(damaged.size() + 1);
  for (const auto& [node, shard] : damaged) {
    advice.push_back(
        fmt::format("The only copy of shard {} cannot serve. If its files are damaged, {}.", shard,
                    SalvageAdvice(node)));
  }
  if (!without_quorum.empty()) {
    advice.push_back(fmt::format(
        "{} no quorum. Restart the nodes that are down. If that does not help, run `vectron admin "
        "recover-shard --shard {}`, which first shows what would be lost.",
        without_quorum.size() == 1 ? "1 shard has"
                                   : fmt::format("{} shards have", without_quorum.size()),
        without_quorum.front()));
  }
  return advice;
}

}  // namespace vectron::placement
