#include "cli/admin/operation_progress.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <set>

#include "cli/admin/group_health.h"
#include "cluster/placement_api.h"
#include "model/collection.h"

namespace vectron::cli {
namespace {

using Replica = v1::GroupStatus::Replica;

const Replica* ReplicaOn(const v1::GroupStatus& group, uint64_t node) {
  const auto found =
      std::find_if(group.replicas().begin(), group.replicas().end(),
                   [&](const Replica& replica) { return replica.node_id() == node; });
  return found == group.replicas().end() ? nullptr : &*found;
}

// Returns true if a replica is joining or leaving the Raft group.
bool IsChangingMembership(const v1::GroupStatus& group) {
  return std::any_of(group.replicas().begin(), group.replicas().end(), [](const Replica& replica) {
    return replica.state() != v1::MEMBER_STATE_MEMBER;
  });
}

Status Superseded(const std::string& message) { return MakeError(Reason::kUnavailable, message); }

// Records that `replicas` replicas of `group` still have to be added, removed or moved.
void AddRemainingReplicas(const v1::GroupStatus& group, size_t replicas,
                          OperationProgress* progress) {
  if (replicas == 0) return;
  progress->replicas_left += replicas;
  if (!progress->blocked_reason.empty() || group.blocked_reason().empty()) return;
  progress->blocked_reason = fmt::format("{}: {}", NameOf(group), group.blocked_reason());
}

StatusOr<const v1::GroupStatus*> FindShard(const v1::ClusterStatusResponse& status,
                                           uint64_t shard) {
  for (const v1::GroupStatus& group : status.groups()) {
    if (!group.collection().empty() && group.shard_id() == shard) return &group;
  }
  return Superseded(fmt::format(
      "shard {} no longer exists: it was split or merged, or its collection was dropped", shard));
}

StatusOr<OperationProgress> ProgressOf(const v1::MoveReplica& change,
                                       const v1::ClusterStatusResponse& status) {
  VECTRON_ASSIGN_OR_RETURN(const v1::GroupStatus* group, FindShard(status, change.shard_id()));
  const Replica* to = ReplicaOn(*group, change.to_node_id());
  const bool is_target_member = to != nullptr && to->state() == v1::MEMBER_STATE_MEMBER;
  OperationProgress progress;
  if (is_target_member && ReplicaOn(*group, change.from_node_id()) == nullptr) return progress;
  if (!IsChangingMembership(*group) || to == nullptr) {
    return Superseded(fmt::format(
        "the move of {} was superseded: node {} failed, or another change was requested",
        NameOf(*group), change.to_node_id()));
  }
  AddRemainingReplicas(*group, 1, &progress);
  return progress;
}

StatusOr<OperationProgress> ProgressOf(const v1::RecoverShard& change,
                                       const v1::ClusterStatusResponse& status) {
  const v1::GroupStatus* group = FindShard(status, change.shard_id()).value_or(nullptr);
  OperationProgress progress;
  if (group == nullptr) return progress;  // It had no copy left, so a new shard has replaced it.
  if (group->replicas_size() == 1 && !group->replicas(0).failure().empty()) {
    return Corruption(fmt::format(
        "the copy on node {} is now the only one, but cannot serve: {}. Stop that node, "
        "and run `vectron admin salvage --data-dir DIR` on it",
        group->replicas(0).node_id(), group->replicas(0).failure()));
  }
  AddRemainingReplicas(*group, group->has_leader_node_id() ? 0 : 1, &progress);
  return progress;
}

StatusOr<OperationProgress> ProgressOf(const v1::DrainNode& change,
                                       const v1::ClusterStatusResponse& status) {
  const auto node =
      std::find_if(status.workers().begin(), status.workers().end(),
                   [&](const auto& entry) { return entry.node_id() == change.node_id(); });
  if (node != status.workers().end() && node->state() == v1::WORKER_STATE_UP) {
    return Superseded(
        fmt::format("the drain of node {} was cancelled by `undrain`", change.node_id()));
  }
  OperationProgress progress;
  for (const v1::GroupStatus& group : status.groups()) {
    const bool has_replica =
        ReplicaOn(group, change.node_id()) != nullptr ||
        std::any_of(group.read_replicas().begin(), group.read_replicas().end(),
                    [&](const Replica& replica) { return replica.node_id() == change.node_id(); });
    AddRemainingReplicas(group, has_replica ? 1 : 0, &progress);
  }
  return progress;
}

StatusOr<OperationProgress> ProgressOf(const v1::SetReplicationFactor& change,
                                       const v1::ClusterStatusResponse& status) {
  OperationProgress progress;
  bool exists = false;
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.collection().empty() || group.collection() != change.collection()) continue;
    exists = true;
    // replica_count() is the desired number of replicas, not the current number.
    if (group.replica_count() != change.replication_factor()) {
      return Superseded(
          fmt::format("another request changed the replication factor of collection '{}' to {}",
                      change.collection(), group.replica_count()));
    }
    size_t members = 0;
    size_t leaving_count = 0;
    for (const Replica& replica : group.replicas()) {
      members += replica.state() == v1::MEMBER_STATE_MEMBER ? 1 : 0;
      leaving_count += replica.state() == v1::MEMBER_STATE_LEAVING ? 1 : 0;
    }
    const size_t desired = group.replica_count();
    AddRemainingReplicas(
        group, std::max(desired, members) - std::min(desired, members) + leaving_count, &progress);
  }
  if (!exists) return CollectionNotFound(change.collection());
  return progress;
}

StatusOr<OperationProgress> ProgressOf(const v1::Reshard& change,
                                       const v1::ClusterStatusResponse& status) {
  const auto shard_count = static_cast<uint32_t>(
      std::count_if(status.groups().begin(), status.groups().end(), [&](const auto& group) {
        return group.collection() == change.collection() && !group.is_resharding_target();
      }));
  if (shard_count == 0) return CollectionNotFound(change.collection());
  for (const v1::ReshardingStatus& resharding : status.reshardings()) {
    if (resharding.collection() != change.collection()) continue;
    if (resharding.requested_shard_count() != change.shard_count()) break;
    return OperationProgress{1, resharding.blocked_reason(),
                             fmt::format("{} now; {}", shard_count, Describe(resharding))};
  }
  if (shard_count == change.shard_count()) return OperationProgress();
  return Superseded(fmt::format("the request was cancelled or replaced, and '{}' has {} shards",
                                change.collection(), shard_count));
}

StatusOr<OperationProgress> ProgressOf(const v1::SetReadReplicas& change,
                                       const v1::ClusterStatusResponse& status) {
  const v1::ReadReplicas& config = change.read_replicas();
  const auto is_allowed = [&](const v1::WorkerStatus& node) {
    const auto is_wanted = [&](const auto& label) {
      return fmt::format("{}={}", label.first, label.second) == config.label();
    };
    return node.alive() && node.state() == v1::WORKER_STATE_UP &&
           cluster::HasRole(node, v1::ROLE_WORKER) &&
           (config.label().empty() ||
            std::any_of(node.labels().begin(), node.labels().end(), is_wanted));
  };
  OperationProgress progress;
  bool exists = false;
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.collection() != change.collection()) continue;
    exists = true;
    if (cluster::FromMessage(group.read_replica_config()) != cluster::FromMessage(config)) {
      return Superseded(
          fmt::format("another request changed the read replicas of '{}'", change.collection()));
    }
    std::set<uint64_t> hosts;
    for (const v1::WorkerStatus& node : status.workers()) {
      if (is_allowed(node) && ReplicaOn(group, node.node_id()) == nullptr)
        hosts.insert(node.node_id());
    }
    const size_t desired = config.all() ? hosts.size() : config.count();
    const size_t serving = std::count_if(
        group.read_replicas().begin(), group.read_replicas().end(), [&](const Replica& replica) {
          return replica.state() == v1::MEMBER_STATE_MEMBER && hosts.contains(replica.node_id());
        });
    const size_t present = std::max<size_t>(desired, group.read_replicas().size());
    AddRemainingReplicas(group, present - std::min(desired, serving), &progress);
  }
  if (!exists) return CollectionNotFound(change.collection());
  return progress;
}

StatusOr<OperationProgress> ProgressOf(const v1::AddPlacementMember& change,
                                       const v1::GroupStatus& placement) {
  const Replica* replica = ReplicaOn(placement, change.node_id());
  if (replica == nullptr || replica->state() == v1::MEMBER_STATE_LEAVING) {
    return Superseded(
        fmt::format("node {} is no longer being added to the placement group: the node failed, or "
                    "its removal was requested",
                    change.node_id()));
  }
  OperationProgress progress;
  AddRemainingReplicas(placement, replica->state() == v1::MEMBER_STATE_MEMBER ? 0 : 1, &progress);
  return progress;
}

StatusOr<OperationProgress> ProgressOf(const v1::RemovePlacementMember& change,
                                       const v1::GroupStatus& placement) {
  OperationProgress progress;
  const Replica* replica = ReplicaOn(placement, change.node_id());
  if (replica != nullptr && replica->state() != v1::MEMBER_STATE_LEAVING) {
    return Superseded(
        fmt::format("node {} was added to the placement group again", change.node_id()));
  }
  AddRemainingReplicas(placement, replica == nullptr ? 0 : 1, &progress);
  return progress;
}

}  // namespace

bool IsLongRunning(const v1::ChangeClusterRequest& change) {
  return !change.has_transfer_leadership() && !change.has_undrain_node() &&
         !change.has_remove_node() && !change.has_resume_expiry() &&
         !change.has_rename_collection() && !change.has_undelete_collection() &&
         !change.has_purge_collection() &&
         !(change.has_reshard() && change.reshard().shard_count() == 0);
}

StatusOr<OperationProgress> GetOperationProgress(const v1::ChangeClusterRequest& change,
                                                 const v1::ClusterStatusResponse& status) {
  if (status.groups_size() == 0) {
    return MakeError(Reason::kUnsupported, "the server is too old to report operation progress");
  }
  switch (change.change_case()) {
    case v1::ChangeClusterRequest::kMoveReplica:
      return ProgressOf(change.move_replica(), status);
    case v1::ChangeClusterRequest::kRecoverShard:
      return ProgressOf(change.recover_shard(), status);
    case v1::ChangeClusterRequest::kDrainNode:
      return ProgressOf(change.drain_node(), status);
    case v1::ChangeClusterRequest::kSetReplicationFactor:
      return ProgressOf(change.set_replication_factor(), status);
    case v1::ChangeClusterRequest::kReshard:
      return ProgressOf(change.reshard(), status);
    case v1::ChangeClusterRequest::kSetReadReplicas:
      return ProgressOf(change.set_read_replicas(), status);
    // groups(0) is the placement group, the Raft group that stores the cluster metadata.
    case v1::ChangeClusterRequest::kAddPlacementMember:
      return ProgressOf(change.add_placement_member(), status.groups(0));
    case v1::ChangeClusterRequest::kRemovePlacementMember:
      return ProgressOf(change.remove_placement_member(), status.groups(0));
    default:
      return Internal("this change is not a long-running operation");
  }
}

}  // namespace vectron::cli
