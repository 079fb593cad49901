#include "cli/admin/group_health.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace vectron::cli {
namespace {

void AddProblem(Condition condition, const std::string& text, Health* health) {
  // Keep the worst condition. The enum is ordered from worst to best.
  health->condition = std::min(health->condition, condition);
  if (!health->text.empty()) health->text += "; ";
  health->text += text;
}

}  // namespace

Health HealthOf(const v1::GroupStatus& group) {
  Health health;
  if (!group.has_leader_node_id()) AddProblem(Condition::kNoLeader, "has no leader", &health);
  uint32_t count = 0;
  for (const v1::GroupStatus::Replica& replica : group.replicas()) {
    const uint64_t node = replica.node_id();
    if (!replica.failure().empty()) {
      AddProblem(Condition::kDegraded,
                 fmt::format("the replica on node {} cannot serve: {}", node, replica.failure()),
                 &health);
    } else if (!replica.live()) {
      AddProblem(Condition::kDegraded, fmt::format("node {} is unreachable", node), &health);
    }
    if (replica.state() == v1::MEMBER_STATE_JOINING) {
      AddProblem(Condition::kChanging, fmt::format("adding a replica on node {}", node), &health);
    } else if (replica.state() == v1::MEMBER_STATE_LEAVING) {
      AddProblem(Condition::kChanging, fmt::format("removing the replica on node {}", node),
                 &health);
    }
    count += replica.state() == v1::MEMBER_STATE_LEAVING ? 0 : 1;
  }
  const auto live_count = std::count_if(group.replicas().begin(), group.replicas().end(),
                                        [](const auto& replica) { return replica.live(); });
  if (!group.has_leader_node_id() && 2 * live_count > group.replicas_size() &&
      live_count < group.replicas_size()) {
    AddProblem(Condition::kNoLeader,
               "a node that logged `torn write` waits for the missing one; if that is lost, stop "
               "the waiting node and run `vectron admin salvage` there",
               &health);
  }
  for (const v1::GroupStatus::Replica& replica : group.read_replicas()) {
    const uint64_t node = replica.node_id();
    if (!replica.live()) {
      AddProblem(Condition::kDegraded,
                 fmt::format("the read replica on node {} {}", node,
                             replica.failure().empty() ? "is unreachable"
                                                       : "cannot serve: " + replica.failure()),
                 &health);
    } else if (replica.state() == v1::MEMBER_STATE_JOINING) {
      AddProblem(Condition::kChanging, fmt::format("adding a read replica on node {}", node),
                 &health);
    }
  }
  if (!group.blocked_reason().empty()) {
    AddProblem(Condition::kWaiting, group.blocked_reason(), &health);
  } else if (!group.collection().empty() && count != group.replica_count()) {
    AddProblem(Condition::kChanging,
               fmt::format("has {} of {} replicas", count, group.replica_count()), &health);
  }
  return health;
}

std::string ConditionName(Condition condition) {
  switch (condition) {
    case Condition::kNoLeader:
      return "no leader";
    case Condition::kDegraded:
      return "degraded";
    case Condition::kWaiting:
      return "waiting";
    case Condition::kChanging:
      return "changing";
    case Condition::kHealthy:
      return "healthy";
  }
  return "unknown";
}

std::string Describe(const v1::ReshardingStatus& resharding) {
  const auto& sources = resharding.source_shard_ids();
  const auto& targets = resharding.target_shard_ids();
  const std::string shards =
      fmt::format("{} {}", sources.size() == 1 ? "shard" : "shards", fmt::join(sources, ", "));
  if (targets.empty())
    return fmt::format("waiting to {} {}", sources.size() == 1 ? "split" : "replace", shards);
  const uint64_t percent = resharding.point_count() == 0
                               ? 100
                               : 100 * resharding.copied_point_count() / resharding.point_count();
  return fmt::format("{} {} into {}: {}", sources.size() < targets.size() ? "splitting" : "merging",
                     shards, fmt::join(targets, ", "),
                     resharding.stage() == v1::ReshardingStatus::STAGE_SWITCHING ? "switching"
                     : percent == 100 ? "indexing"
                                      : fmt::format("{}% copied", percent));
}

std::string NameOf(const v1::GroupStatus& group) {
  // The only Raft group without a collection is the placement driver's, which holds the cluster
  // metadata.
  if (group.collection().empty()) return "the placement group";
  return fmt::format("shard {} of '{}'", group.shard_id(), group.collection());
}

}  // namespace vectron::cli
