#include "placement/admin_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <variant>

#include "model/cluster_version.h"
#include "model/payload/path.h"
#include "placement/commands.h"
#include "placement/resharding_planner.h"
#include "placement/shard_recovery.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::placement {
namespace {

using Group = ClusterView::Group;
using Node = ClusterView::Node;
using Replica = ClusterView::Replica;

StatusOr<const Node*> FindNode(const ClusterView& view, NodeId node) {
  const Node* found = view.Find(node);
  if (found == nullptr) return InvalidArgument(fmt::format("node {} does not exist", node.value()));
  if (found->info->state == cluster::NodeState::kRemoved) {
    return InvalidArgument(fmt::format("node {} was permanently removed", node.value()));
  }
  return found;
}

StatusOr<const Group*> FindShard(const ClusterView& view, ShardId shard) {
  const Group* group = view.Find(GroupOf(shard));
  if (group != nullptr && !group->is_placement()) return group;
  return InvalidArgument(fmt::format("shard {} does not exist", shard.value()));
}

const Replica* ReplicaOn(const Group& group, NodeId node) {
  const auto found =
      std::find_if(group.replicas.begin(), group.replicas.end(),
                   [&](const Replica& replica) { return replica.info.node == node; });
  return found == group.replicas.end() ? nullptr : &*found;
}

// Checks that a membership change can start now.
Status CheckCanChangeMembership(const Group& group) {
  if (group.is_changing()) {
    return MakeError(
        Reason::kUnavailable,
        fmt::format("a membership change of {} is in progress; retry when it has finished",
                    NameOf(group)));
  }
  if (!group.is_ready_for_change()) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("{} currently has no leader, or is starting", NameOf(group)));
  }
  return OkStatus();
}

// Checks that `node`, which has no replica of the group, can receive one.
Status CheckCanHost(const Group& group, const Node& node) {
  const NodeId id = node.info->node;
  const bool has_role = group.is_placement() ? node.info->roles.placement : node.info->roles.worker;
  if (!has_role) {
    return InvalidArgument(fmt::format("node {} does not have the {} role", id.value(),
                                       group.is_placement() ? "placement" : "worker"));
  }
  if (node.info->state != cluster::NodeState::kUp) {
    return InvalidArgument(fmt::format("node {} is being drained", id.value()));
  }
  if (!node.alive) {
    return MakeError(Reason::kUnavailable, fmt::format("node {} is not alive", id.value()));
  }
  return OkStatus();
}

StatusOr<AdminPlan> PlanReplicationFactor(const v1::SetReplicationFactor& change,
                                          const ClusterView& view) {
  if (!view.catalog().collections.contains(change.collection())) {
    return CollectionNotFound(change.collection());
  }
  return AdminPlan{
      commands::SetReplicationFactor(change.collection(), change.replication_factor())};
}

StatusOr<const cluster::CollectionInfo*> FindCollection(const ClusterView& view,
                                                        const std::string& name) {
  const auto found = view.catalog().collections.find(name);
  if (found == view.catalog().collections.end()) return CollectionNotFound(name);
  return &found->second;
}

StatusOr<AdminPlan> PlanReshard(const v1::Reshard& change, const ClusterView& view) {
  VECTRON_ASSIGN_OR_RETURN(const cluster::CollectionInfo* info,
                           FindCollection(view, change.collection()));
  VECTRON_RETURN_IF_ERROR(CheckShardCountFits(view, *info, change.shard_count()));
  return AdminPlan{commands::RequestShardCount(change.collection(), change.shard_count())};
}

StatusOr<AdminPlan> PlanChange(const v1::SetReadReplicas& change, const ClusterView& view) {
  VECTRON_ASSIGN_OR_RETURN(const cluster::CollectionInfo* info,
                           FindCollection(view, change.collection()));
  const cluster::CollectionSettings current{info->config, info->attributes};
  cluster::CollectionSettings changed = current;
  changed.config.read_replicas = cluster::FromMessage(change.read_replicas());
  return AdminPlan{commands::ChangeSettings({current, changed})};
}

StatusOr<AdminPlan> PlanChange(const cluster::ChangeSettings& change, const ClusterView& view) {
  const std::string& name = change.from.config.name;
  const auto found = view.catalog().collections.find(name);
  if (found == view.catalog().collections.end()) return CollectionNotFound(name);
  const cluster::CollectionSettings current{found->second.config, found->second.attributes};
  if (current == change.to) {
    // This is a retry of a change that was already applied. Return a no-op command, not an empty
    // plan, so that the retry also waits until the shards reject requests that use the old settings
    // (fencing).
    return AdminPlan{commands::ChangeSettings({current, current})};
  }
  VECTRON_RETURN_IF_ERROR(RequireIndexSettings(change.to, view.catalog()));
  if (current == change.from) return AdminPlan{commands::ChangeSettings(change)};
  return MakeError(
      Reason::kStaleEpoch,
      fmt::format("the settings of collection '{}' were changed by another request", name));
}

StatusOr<AdminPlan> PlanChange(const cluster::ForceDropCollection& change,
                               const ClusterView& view) {
  if (!view.catalog().collections.contains(change.name)) return CollectionNotFound(change.name);
  return AdminPlan{commands::DropCollection(change.name)};
}

StatusOr<AdminPlan> PlanChange(const v1::RenameCollection& change, const ClusterView& view) {
  VECTRON_RETURN_IF_ERROR(RequireFeature(kRename, view.catalog().cluster_version));
  return AdminPlan{commands::RenameCollection(change.collection(), change.new_name())};
}

// Returns the dropped collections that had `name`, and have `id` unless it is 0, oldest first.
StatusOr<std::vector<const cluster::CollectionInfo*>> FindDropped(const ClusterView& view,
                                                                  const std::string& name,
                                                                  uint64_t id) {
  std::vector<const cluster::CollectionInfo*> found;
  for (const cluster::DroppedCollection& dropped : view.catalog().dropped) {
    const cluster::CollectionInfo& info = dropped.collection;
    if (info.config.name == name && (id == 0 || info.id.value() == id)) found.push_back(&info);
  }
  if (!found.empty()) return found;
  return MakeError(Reason::kCollectionNotFound,
                   fmt::format("no dropped collection '{}'{} is kept", name,
                               id == 0 ? "" : fmt::format(" with id {}", id)));
}

StatusOr<AdminPlan> PlanChange(const v1::UndeleteCollection& change, const ClusterView& view) {
  VECTRON_ASSIGN_OR_RETURN(const auto found, FindDropped(view, change.collection(), change.id()));
  const std::string& name = change.new_name().empty() ? change.collection() : change.new_name();
  AdminPlan plan{commands::UndeleteCollection(found.back()->id, name)};
  for (const cluster::ShardInfo* shard : found.back()->AllShards()) {
    for (const cluster::ShardReplica& replica : shard->Copies())
      plan.added_replicas.push_back(replica.node);
  }
  return plan;
}

StatusOr<AdminPlan> PlanChange(const v1::PurgeCollection& change, const ClusterView& view) {
  VECTRON_ASSIGN_OR_RETURN(const auto found, FindDropped(view, change.collection(), change.id()));
  pb::UpdateReplicas update;
  for (const cluster::CollectionInfo* info : found) update.add_purged(info->id.value());
  return AdminPlan{commands::UpdateReplicas(std::move(update))};
}

StatusOr<AdminPlan> PlanChange(const cluster::CloneCollection& change, const ClusterView& view) {
  VECTRON_RETURN_IF_ERROR(RequireFeature(kClone, view.catalog().cluster_version));
  AdminPlan plan{commands::CloneCollection(change)};
  for (const cluster::CloneCollection::Shard& shard : change.shards)
    plan.added_replicas.insert(plan.added_replicas.end(), shard.nodes.begin(), shard.nodes.end());
  return plan;
}

StatusOr<AdminPlan> PlanChange(const cluster::ChangeAliases& change, const ClusterView&) {
  return AdminPlan{commands::ChangeAliases(change)};
}

StatusOr<AdminPlan> PlanChange(const cluster::ForceChangeAliases& change, const ClusterView&) {
  return AdminPlan{commands::ChangeAliases({change.changes})};
}

StatusOr<AdminPlan> PlanChange(const cluster::CreateApiKey& change, const ClusterView&) {
  return AdminPlan{commands::CreateApiKey(change.key)};
}

StatusOr<AdminPlan> PlanChange(const cluster::RevokeApiKey& change, const ClusterView&) {
  return AdminPlan{commands::RevokeApiKey(change.name)};
}

StatusOr<AdminPlan> PlanChange(const cluster::PublishCollection& change, const ClusterView&) {
  return AdminPlan{commands::PublishCollection(change)};
}

StatusOr<AdminPlan> PlanChange(const cluster::ChangeStandby& change, const ClusterView& view) {
  VECTRON_RETURN_IF_ERROR(RequireFeature(kStandby, view.catalog().cluster_version));
  return AdminPlan{commands::ChangeStandby(change)};
}

StatusOr<AdminPlan> PlanChange(const cluster::SetPayloadIndex& change, const ClusterView& view) {
  cluster::SetPayloadIndex normalized = change;
  VECTRON_ASSIGN_OR_RETURN(const PayloadPath field, PayloadPath::Parse(change.field));
  if (normalized.index.has_value()) {
    VECTRON_RETURN_IF_ERROR(NormalizePayloadIndex(&*normalized.index));
    VECTRON_RETURN_IF_ERROR(
        CheckPayloadIndex(field, *normalized.index, view.catalog().cluster_version));
  }
  return AdminPlan{commands::SetPayloadIndex(normalized)};
}

StatusOr<AdminPlan> PlanMove(ShardId shard, NodeId from, NodeId to, const ClusterView& view) {
  VECTRON_ASSIGN_OR_RETURN(const Group* group, FindShard(view, shard));
  VECTRON_RETURN_IF_ERROR(FindNode(view, from).status());
  VECTRON_ASSIGN_OR_RETURN(const Node* node, FindNode(view, to));
  const Replica* source = ReplicaOn(*group, from);
  const Replica* target = ReplicaOn(*group, to);
  const bool is_source_removed = source == nullptr || source->is_leaving();
  // This is a retry of a move that was already applied.
  if (is_source_removed && target != nullptr && !target->is_leaving()) return AdminPlan{};
  if (is_source_removed) {
    return InvalidArgument(
        fmt::format("node {} has no replica of {}", from.value(), NameOf(*group)));
  }
  if (target != nullptr) {
    return InvalidArgument(
        fmt::format("node {} already has a replica of {}", to.value(), NameOf(*group)));
  }
  VECTRON_RETURN_IF_ERROR(CheckCanHost(*group, *node));
  VECTRON_RETURN_IF_ERROR(CheckCanChangeMembership(*group));
  pb::UpdateReplicas update;
  *update.add_changes() =
      commands::ReplicaChange(group->group, group->conf_version, {to}, {source->info.replica});
  return AdminPlan{commands::UpdateReplicas(std::move(update)), Pin{shard, {}}};
}

StatusOr<AdminPlan> PlanTransfer(ShardId shard, NodeId to, const ClusterView& view) {
  VECTRON_ASSIGN_OR_RETURN(const Group* group, FindShard(view, shard));
  VECTRON_ASSIGN_OR_RETURN(const Node* node, FindNode(view, to));
  const Replica* target = ReplicaOn(*group, to);
  if (target == nullptr || !target->is_stable_voter()) {
    return InvalidArgument(
        fmt::format("node {} is not a member of {}", to.value(), NameOf(*group)));
  }
  if (!node->alive || !target->live) {
    return MakeError(
        Reason::kUnavailable,
        fmt::format("the replica of {} on node {} is unavailable", NameOf(*group), to.value()));
  }
  return AdminPlan{{}, Pin{shard, to}};
}

StatusOr<AdminPlan> PlanNodeState(NodeId id, cluster::NodeState state, const ClusterView& view) {
  VECTRON_RETURN_IF_ERROR(FindNode(view, id).status());
  return AdminPlan{commands::SetNodeState(id, state)};
}

StatusOr<AdminPlan> PlanRemoveNode(NodeId id, const ClusterView& view) {
  const Node* node = view.Find(id);
  if (node != nullptr && node->info->state == cluster::NodeState::kRemoved) return AdminPlan{};
  VECTRON_RETURN_IF_ERROR(FindNode(view, id).status());
  const auto is_on_node = [&](const Group& group) {
    return ReplicaOn(group, id) != nullptr ||
           group.ReadReplicaOn(static_cast<size_t>(node - view.nodes().data())) != nullptr;
  };
  const auto hosted_group = std::find_if(view.groups().begin(), view.groups().end(), is_on_node);
  if (node->alive && hosted_group != view.groups().end()) {
    return InvalidArgument(fmt::format(
        "node {} is alive and still has replicas, including one of {}: drain it first, or stop it",
        id.value(), NameOf(*hosted_group)));
  }
  VECTRON_RETURN_IF_ERROR(CheckSafeToRemove(view, id));
  return AdminPlan{
      commands::SetNodeState(id, cluster::NodeState::kRemoved, view.catalog().map_version)};
}

StatusOr<AdminPlan> PlanChange(const v1::RecoverShard& change, const ClusterView& view) {
  VECTRON_ASSIGN_OR_RETURN(const Group* group, FindShard(view, ShardId(change.shard_id())));
  return PlanShardRecovery(*group, change.accept_data_loss(), view);
}

StatusOr<AdminPlan> PlanAddMember(NodeId id, const ClusterView& view) {
  VECTRON_ASSIGN_OR_RETURN(const Node* node, FindNode(view, id));
  const Group& group = view.groups().front();
  const Replica* current = ReplicaOn(group, id);
  if (current != nullptr && !current->is_leaving()) return AdminPlan{};
  VECTRON_RETURN_IF_ERROR(CheckCanHost(group, *node));
  VECTRON_RETURN_IF_ERROR(CheckCanChangeMembership(group));
  const auto size = static_cast<uint32_t>(group.replicas.size() + 1);
  if (size > kPlacementSizeMax) {
    return InvalidArgument(
        fmt::format("the placement group already has the maximum of {} members", size - 1));
  }
  const auto change = commands::ReplicaChange(group.group, group.conf_version, {id});
  // A desired size of 0 selects kPlacementSizeDefault.
  return AdminPlan{
      commands::ChangePlacementGroup(change, size <= kPlacementSizeDefault ? 0 : size)};
}

StatusOr<AdminPlan> PlanRemoveMember(NodeId id, const ClusterView& view) {
  VECTRON_RETURN_IF_ERROR(FindNode(view, id).status());
  const Group& group = view.groups().front();
  const Replica* replica = ReplicaOn(group, id);
  if (replica == nullptr || replica->is_leaving()) return AdminPlan{};
  VECTRON_RETURN_IF_ERROR(CheckCanChangeMembership(group));
  if (group.replicas.size() == 1) {
    return InvalidArgument(
        fmt::format("node {} is the last member of the placement group, which stores the cluster "
                    "metadata: add another member first",
                    id.value()));
  }
  const auto size = static_cast<uint32_t>(group.replicas.size() - 1);
  const size_t live = group.live_voter_count() - (replica->live ? 1 : 0);
  if (live < size / 2 + 1) {
    return InvalidArgument(
        fmt::format("removing node {} would leave the placement group without a quorum: only {} of "
                    "{} members would be alive",
                    id.value(), live, size));
  }
  const auto change =
      commands::ReplicaChange(group.group, group.conf_version, {}, {replica->info.replica});
  return AdminPlan{commands::ChangePlacementGroup(change, size)};
}

StatusOr<AdminPlan> PlanChange(const v1::ChangeClusterRequest& request, const ClusterView& view) {
  using Request = v1::ChangeClusterRequest;
  switch (request.change_case()) {
    case Request::kSetReplicationFactor:
      return PlanReplicationFactor(request.set_replication_factor(), view);
    case Request::kMoveReplica:
      return PlanMove(ShardId(request.move_replica().shard_id()),
                      NodeId(request.move_replica().from_node_id()),
                      NodeId(request.move_replica().to_node_id()), view);
    case Request::kTransferLeadership:
      return PlanTransfer(ShardId(request.transfer_leadership().shard_id()),
                          NodeId(request.transfer_leadership().to_node_id()), view);
    case Request::kDrainNode:
      return PlanNodeState(NodeId(request.drain_node().node_id()), cluster::NodeState::kDraining,
                           view);
    case Request::kUndrainNode:
      return PlanNodeState(NodeId(request.undrain_node().node_id()), cluster::NodeState::kUp, view);
    case Request::kRemoveNode:
      return PlanRemoveNode(NodeId(request.remove_node().node_id()), view);
    case Request::kAddPlacementMember:
      return PlanAddMember(NodeId(request.add_placement_member().node_id()), view);
    case Request::kRemovePlacementMember:
      return PlanRemoveMember(NodeId(request.remove_placement_member().node_id()), view);
    case Request::kRecoverShard:
      return PlanChange(request.recover_shard(), view);
    case Request::kReshard:
      return PlanReshard(request.reshard(), view);
    case Request::kSetReadReplicas:
      return PlanChange(request.set_read_replicas(), view);
    case Request::kRenameCollection:
      return PlanChange(request.rename_collection(), view);
    case Request::kUndeleteCollection:
      return PlanChange(request.undelete_collection(), view);
    case Request::kPurgeCollection:
      return PlanChange(request.purge_collection(), view);
    case Request::kResumeExpiry:  // It does not concern the catalog. See Timekeeper::Resume.
    case Request::CHANGE_NOT_SET:
      break;
  }
  return InvalidArgument("unknown type of cluster change; this node may need a newer release");
}

}  // namespace

std::string NameOf(const Group& group) {
  if (group.is_placement()) return "the placement group";
  return fmt::format("shard {} of collection '{}'", group.group.value(),
                     group.collection->config.name);
}

StatusOr<AdminPlan> PlanAdminCommand(const cluster::ClusterChange& change,
                                     const ClusterView& view) {
  return std::visit([&](const auto& body) { return PlanChange(body, view); }, change);
}

Status CheckSafeToRemove(const ClusterView& view, NodeId node) {
  for (const Group& group : view.groups()) {
    const Replica* replica = ReplicaOn(group, node);
    if (replica == nullptr || replica->info.state == cluster::ReplicaState::kJoining) continue;
    const size_t live = group.live_voter_count() - (replica->live ? 1 : 0);
    if (live >= group.voter_count() / 2 + 1) continue;
    return InvalidArgument(fmt::format(
        "{} has {} other live {} and would lose its quorum if node {} were removed", NameOf(group),
        live == 0 ? "no" : "too few", live == 0 ? "replica" : "replicas", node.value()));
  }
  return OkStatus();
}

}  // namespace vectron::placement
