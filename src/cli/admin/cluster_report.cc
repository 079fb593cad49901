#include "cli/admin/cluster_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "cli/admin/collection_report.h"
#include "cli/admin/group_health.h"
#include "cli/json_output.h"
#include "cli/table.h"
#include "cluster/placement_api.h"
#include "model/cluster_version.h"
#include "model/collection.h"

namespace vectron::cli {
namespace {

// The maximum number of unhealthy shards listed in the status overview.
constexpr size_t kUnhealthyListedMax = 20;

struct GroupWithHealth {
  const v1::GroupStatus* group;
  Health health;
};

std::string StateName(const v1::WorkerStatus& node) {
  switch (node.state()) {
    case v1::WORKER_STATE_UP:
      return node.alive() ? "up" : "down";
    case v1::WORKER_STATE_DRAINING:
      return "draining";
    case v1::WORKER_STATE_REMOVED:
      return "removed";
    default:
      return "unknown";
  }
}

std::string RoleName(int role) {
  switch (role) {
    case v1::ROLE_PLACEMENT:
      return "placement";
    case v1::ROLE_WORKER:
      return "worker";
    case v1::ROLE_GATEWAY:
      return "gateway";
    default:
      return "unknown";
  }
}

std::string StateName(v1::MemberState state) {
  switch (state) {
    case v1::MEMBER_STATE_MEMBER:
      return "member";
    case v1::MEMBER_STATE_JOINING:
      return "joining";
    case v1::MEMBER_STATE_LEAVING:
      return "leaving";
    default:
      return "unknown";
  }
}

bool IsLeader(const v1::GroupStatus::Replica& replica, const v1::GroupStatus& group) {
  return group.has_leader_node_id() && group.leader_node_id() == replica.node_id();
}

std::string RolesText(const v1::WorkerStatus& node) {
  std::string text;
  for (const int role : node.roles()) text += (text.empty() ? "" : ", ") + RoleName(role);
  return node.roles_size() == 3 ? "all" : text;
}

std::string OrDash(const std::string& text) { return text.empty() ? "-" : text; }

// Returns the shards of `collection`, or all shards if `collection` is "". They are stably sorted
// by health, worst first.
std::vector<GroupWithHealth> ShardsOf(const v1::ClusterStatusResponse& status,
                                      const std::string& collection) {
  std::vector<GroupWithHealth> shards;
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.collection().empty()) continue;
    if (!collection.empty() && group.collection() != collection) continue;
    shards.push_back({&group, HealthOf(group)});
  }
  std::stable_sort(shards.begin(), shards.end(),
                   [](const GroupWithHealth& a, const GroupWithHealth& b) {
                     return a.health.condition < b.health.condition;
                   });
  return shards;
}

StatusOr<std::vector<GroupWithHealth>> FindShards(const v1::ClusterStatusResponse& status,
                                                  const std::string& collection) {
  std::vector<GroupWithHealth> shards = ShardsOf(status, collection);
  if (shards.empty() && !collection.empty()) return CollectionNotFound(collection);
  return shards;
}

std::map<uint64_t, uint64_t> CountLeaders(const v1::ClusterStatusResponse& status) {
  std::map<uint64_t, uint64_t> counts;
  for (const v1::GroupStatus& group : status.groups()) {
    if (!group.collection().empty() && group.has_leader_node_id()) ++counts[group.leader_node_id()];
  }
  return counts;
}

std::string UnhealthyShardsText(const v1::ClusterStatusResponse& status) {
  const std::vector<GroupWithHealth> shards = ShardsOf(status, "");
  const auto count = static_cast<size_t>(std::count_if(
      shards.begin(), shards.end(),
      [](const GroupWithHealth& entry) { return entry.health.condition != Condition::kHealthy; }));
  if (count == 0) return {};
  std::string text = fmt::format("{} of {} shards {} not healthy:\n", count, shards.size(),
                                 count == 1 ? "is" : "are");
  for (size_t i = 0; i < std::min(count, kUnhealthyListedMax); ++i) {
    text += fmt::format("  {}: {}\n", NameOf(*shards[i].group), shards[i].health.text);
  }
  if (count > kUnhealthyListedMax) {
    text += fmt::format("  and {} more; run `vectron admin shards` for the full list\n",
                        count - kUnhealthyListedMax);
  }
  return text + "\n";
}

std::string NodesText(const v1::ClusterStatusResponse& status) {
  Table table({"NODE", "STATE", "ALIVE", "HEARTBEAT", "ROLES", "SHARDS", "LEADERS", "POINTS",
               "MEMORY", "DISK", "HTTP", "GRPC", "INTERNAL", "VERSIONS"});
  std::map<uint64_t, uint64_t> leader_counts = CountLeaders(status);
  size_t removed = 0;
  for (const v1::WorkerStatus& node : status.workers()) {
    if (node.state() == v1::WORKER_STATE_REMOVED) {
      ++removed;
      continue;
    }
    uint64_t points = 0, memory = 0, disk = 0;
    for (const v1::ReplicaStatus& replica : node.replicas()) {
      points += replica.stats().point_count();
      memory += replica.stats().index_bytes();
      disk += replica.stats().store_bytes();
    }
    table.Add(
        {std::to_string(node.node_id()), StateName(node), node.alive() ? "yes" : "no",
         node.has_last_heartbeat_ms_ago() ? fmt::format("{} ms ago", node.last_heartbeat_ms_ago())
                                          : "unknown",
         OrDash(RolesText(node)), std::to_string(node.replicas_size()),
         std::to_string(leader_counts[node.node_id()]), std::to_string(points),
         HumanBytes(static_cast<double>(memory)), HumanBytes(static_cast<double>(disk)),
         OrDash(node.http_address()), OrDash(node.grpc_address()), OrDash(node.internal_address()),
         VersionRange{node.version_min(), node.version_max()}.ToString()});
  }
  std::string text = table.Render();
  if (removed > 0) {
    text += fmt::format("not shown: {} {} permanently removed\n", removed,
                        removed == 1 ? "node that was" : "nodes that were");
  }
  return text;
}

std::string PlacementText(const v1::GroupStatus& group) {
  std::string members;
  for (const v1::GroupStatus::Replica& replica : group.replicas()) {
    std::string notes;
    const auto note = [&](const std::string& text) { notes += (notes.empty() ? "" : ", ") + text; };
    if (IsLeader(replica, group)) note(fmt::format("leader, term {}", group.term()));
    if (replica.state() != v1::MEMBER_STATE_MEMBER) note(StateName(replica.state()));
    if (!replica.live())
      note(replica.failure().empty() ? "unreachable" : "failed: " + replica.failure());
    members += fmt::format("{}node {}{}", members.empty() ? "" : ", ", replica.node_id(),
                           notes.empty() ? "" : " (" + notes + ")");
  }
  std::string text = fmt::format("\nplacement group (cluster metadata): {}\n", members);
  if (!group.blocked_reason().empty())
    text += fmt::format("placement group: {}\n", group.blocked_reason());
  return text;
}

std::string ScalingText(const v1::ClusterStatusResponse& status) {
  std::string text;
  for (const v1::ReshardingStatus& resharding : status.reshardings()) {
    const std::string& reason = resharding.blocked_reason();
    text += fmt::format("collection '{}': {}{}\n", resharding.collection(), Describe(resharding),
                        reason.empty() ? "" : fmt::format(" ({})", reason));
  }
  for (const std::string& advice : status.advice()) text += advice + "\n";
  return text.empty() ? "" : "\n" + text;
}

void WriteReplicas(const google::protobuf::RepeatedPtrField<v1::GroupStatus::Replica>& replicas,
                   const v1::GroupStatus& group, JsonWriter* json) {
  json->Begin('[');
  for (const v1::GroupStatus::Replica& replica : replicas) {
    json->Begin('{');
    json->Key("node_id").Value(replica.node_id());
    json->Key("replica_id").Value(replica.replica_id());
    json->Key("state").Value(StateName(replica.state()));
    json->Key("leader").Value(IsLeader(replica, group));
    json->Key("live").Value(replica.live());
    if (replica.applied_index() != 0) {
      json->Key("applied_index").Value(replica.applied_index());
    }
    if (!group.collection().empty()) {
      json->Key("lag").Value(replica.lag());
      json->Key("points").Value(replica.point_count());
      json->Key("store_bytes").Value(replica.store_bytes());
    }
    if (!replica.failure().empty()) json->Key("failure").Value(replica.failure());
    json->End('}');
  }
  json->End(']');
}

void WriteGroup(const GroupWithHealth& entry, JsonWriter* json) {
  const v1::GroupStatus& group = *entry.group;
  if (!group.collection().empty()) {
    json->Key("shard_id").Value(group.shard_id());
    json->Key("collection").Value(group.collection());
    // Written as strings because many JSON parsers keep only 53 bits of a number.
    json->Key("hash_first").Value(fmt::format("{:016x}", group.hash_first()));
    json->Key("hash_last").Value(fmt::format("{:016x}", group.hash_last()));
  }
  json->Key("condition").Value(ConditionName(entry.health.condition));
  if (!entry.health.text.empty()) json->Key("details").Value(entry.health.text);
  if (!group.blocked_reason().empty()) json->Key("blocked_reason").Value(group.blocked_reason());
  if (group.has_leader_node_id()) json->Key("leader_node_id").Value(group.leader_node_id());
  json->Key("term").Value(group.term());
  json->Key("epoch").Begin('{');
  json->Key("version").Value(group.epoch().version());
  json->Key("conf_version").Value(group.epoch().conf_version());
  json->End('}');
  json->Key("replica_count").Value(group.replica_count());
  if (group.is_resharding_target()) json->Key("is_resharding_target").Value(true);
  WriteReplicas(group.replicas(), group, &json->Key("replicas"));
  if (!group.read_replicas().empty())
    WriteReplicas(group.read_replicas(), group, &json->Key("read_replicas"));
}

void WriteShards(const std::vector<GroupWithHealth>& shards, JsonWriter* json) {
  json->Key("shards").Begin('[');
  for (const GroupWithHealth& entry : shards) {
    json->Begin('{');
    WriteGroup(entry, json);
    json->End('}');
  }
  json->End(']');
}

void WriteNode(const v1::WorkerStatus& node, uint64_t leader_count, JsonWriter* json) {
  json->Key("node_id").Value(node.node_id());
  json->Key("internal_address").Value(node.internal_address());
  json->Key("http_address").Value(node.http_address());
  json->Key("grpc_address").Value(node.grpc_address());
  json->Key("roles").Begin('{');
  for (const int role : {v1::ROLE_PLACEMENT, v1::ROLE_WORKER, v1::ROLE_GATEWAY}) {
    const bool has_role = std::ranges::contains(node.roles(), role);
    json->Key(RoleName(role)).Value(has_role);
  }
  json->End('}');
  json->Key("state").Value(StateName(node));
  json->Key("version_min").Value(node.version_min());
  json->Key("version_max").Value(node.version_max());
  json->Key("alive").Value(node.alive());
  if (node.has_last_heartbeat_ms_ago()) {
    json->Key("last_heartbeat_ms_ago").Value(node.last_heartbeat_ms_ago());
  }
  json->Key("leader_count").Value(leader_count);
  json->Key("labels").Begin('{');
  for (const auto& [key, value] : node.labels()) json->Key(key).Value(value);
  json->End('}');
  json->Key("replicas").Begin('[');
  for (const v1::ReplicaStatus& replica : node.replicas()) {
    json->Begin('{');
    json->Key("shard_id").Value(replica.shard_id());
    json->Key("replica_id").Value(replica.replica_id());
    json->Key("leader").Value(replica.is_leader());
    json->Key("term").Value(replica.term());
    json->Key("applied_index").Value(replica.applied_index());
    WriteStats(replica.stats(), json);
    if (!replica.failure().empty()) json->Key("failure").Value(replica.failure());
    json->End('}');
  }
  json->End(']');
}

}  // namespace

std::string StatusText(const v1::ClusterStatusResponse& status) {
  const std::string leader = status.has_placement_leader_node_id()
                                 ? fmt::format("node {}", status.placement_leader_node_id())
                                 : "none";
  std::string text =
      fmt::format("cluster {}, placement leader: {}, metadata version {}, cluster version {}\n\n",
                  status.cluster_id(), leader, status.map_version(), status.cluster_version());
  if (!status.placement_error().empty()) {
    text += fmt::format("{}.\nThe following is only the local view of the node that responded.\n\n",
                        status.placement_error());
  }
  text += UnhealthyShardsText(status) + NodesText(status);
  if (status.groups_size() > 0) text += PlacementText(status.groups(0));
  return text + ScalingText(status);
}

std::string StatusJson(const v1::ClusterStatusResponse& status) {
  JsonOutput json;
  json.Key("cluster_id").Value(status.cluster_id());
  json.Key("map_version").Value(status.map_version());
  json.Key("cluster_version").Value(status.cluster_version());
  if (status.has_placement_leader_node_id()) {
    json.Key("placement_leader_node_id").Value(status.placement_leader_node_id());
  }
  if (!status.placement_error().empty()) {
    json.Key("placement_error").Value(status.placement_error());
  }
  std::map<uint64_t, uint64_t> leader_counts = CountLeaders(status);
  json.Key("workers").Begin('[');
  for (const v1::WorkerStatus& node : status.workers()) {
    json.Begin('{');
    WriteNode(node, leader_counts[node.node_id()], &json);
    json.End('}');
  }
  json.End(']');
  if (status.groups_size() > 0) {
    json.Key("placement").Begin('{');
    WriteGroup({&status.groups(0), HealthOf(status.groups(0))}, &json);
    json.End('}');
  }
  WriteShards(ShardsOf(status, ""), &json);
  cluster::WriteReshardingsAndAdvice(status, &json);
  return json.Finish();
}

Status CheckHealthy(const v1::ClusterStatusResponse& status) {
  if (!status.placement_error().empty()) {
    return MakeError(Reason::kUnavailable, status.placement_error());
  }
  for (const v1::GroupStatus& group : status.groups()) {
    const Health health = HealthOf(group);
    if (health.condition == Condition::kHealthy) continue;
    return MakeError(Reason::kUnavailable,
                     fmt::format("{} is not healthy: {}", NameOf(group), health.text));
  }
  return OkStatus();
}

StatusOr<std::string> ShardsText(const v1::ClusterStatusResponse& status,
                                 const std::string& collection) {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<GroupWithHealth> shards,
                           FindShards(status, collection));
  Table table({"SHARD", "COLLECTION", "RANGE", "EPOCH", "TERM", "CONDITION", "NODE", "REPLICA",
               "APPLIED", "LAG", "POINTS", "DISK"});
  std::string problems;
  for (const GroupWithHealth& entry : shards) {
    const v1::GroupStatus& group = *entry.group;
    if (!entry.health.text.empty()) {
      problems += fmt::format("{}: {}\n", NameOf(group), entry.health.text);
    }
    auto replicas = group.replicas();
    replicas.MergeFrom(group.read_replicas());
    for (int i = 0; i < replicas.size(); ++i) {
      const v1::GroupStatus::Replica& replica = replicas[i];
      const bool is_reader =
          i >= group.replicas_size() && replica.state() == v1::MEMBER_STATE_MEMBER;
      const std::string state = !replica.failure().empty() ? "failed"
                                : !replica.live()          ? "unreachable"
                                : IsLeader(replica, group) ? "leader"
                                : is_reader                ? "read-only"
                                                           : StateName(replica.state());
      table.Add({std::to_string(group.shard_id()), group.collection(),
                 fmt::format("{:08x}-{:08x}", group.hash_first() >> 32, group.hash_last() >> 32),
                 fmt::format("{}.{}", group.epoch().version(), group.epoch().conf_version()),
                 std::to_string(group.term()),
                 group.is_resharding_target() && entry.health.text.empty()
                     ? "filling"
                     : ConditionName(entry.health.condition),
                 std::to_string(replica.node_id()), state,
                 replica.applied_index() == 0 ? "-" : std::to_string(replica.applied_index()),
                 std::to_string(replica.lag()), std::to_string(replica.point_count()),
                 HumanBytes(static_cast<double>(replica.store_bytes()))});
    }
  }
  return problems + (problems.empty() ? "" : "\n") + table.Render();
}

StatusOr<std::string> ShardsJson(const v1::ClusterStatusResponse& status,
                                 const std::string& collection) {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<GroupWithHealth> shards,
                           FindShards(status, collection));
  JsonOutput json;
  WriteShards(shards, &json);
  return json.Finish();
}

}  // namespace vectron::cli
