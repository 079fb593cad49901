#include "api/rest/qdrant_json/status_json.h"

#include <cstdint>

#include "model/payload/json_writer.h"

namespace vectron::api::rest {
namespace {

const char* MembershipName(cluster::ReplicaState state) {
  if (state == cluster::ReplicaState::kJoining) return "joining";
  return state == cluster::ReplicaState::kLeaving ? "leaving" : "member";
}

void WriteNodeStatus(const cluster::ClusterStatus::Node& node, JsonWriter* json) {
  const cluster::NodeInfo& info = node.info;
  json->Begin('{').Key("node_id").Value(info.node.value());
  json->Key("http_address").Value(info.addresses.http).Key("roles").Begin('[');
  if (info.roles.placement) json->Value("placement");
  if (info.roles.worker) json->Value("worker");
  if (info.roles.gateway) json->Value("gateway");
  json->End(']').Key("state").Value(info.state == cluster::NodeState::kUp ? "up" : "draining");
  uint64_t index_bytes = 0;
  uint64_t store_bytes = 0;
  for (const cluster::ReplicaReport& replica : node.replicas) {
    index_bytes += replica.stats.index_bytes;
    store_bytes += replica.stats.store_bytes;
  }
  json->Key("alive").Value(node.alive).Key("index_bytes").Value(index_bytes);
  json->Key("store_bytes").Value(store_bytes).End('}');
}

void WriteGroupStatus(const cluster::ClusterStatus::Group& group, JsonWriter* json) {
  json->Begin('{');
  if (group.group != kPlacementGroup) {
    json->Key("collection").Value(group.collection).Key("shard_id").Value(group.group.value());
  }
  if (group.leader.has_value()) json->Key("leader_node_id").Value(group.leader->value());
  if (!group.blocked_reason.empty()) json->Key("blocked_reason").Value(group.blocked_reason);
  json->Key("replica_count").Value(group.replica_count).Key("replicas").Begin('[');
  for (const cluster::ClusterStatus::Replica& replica : group.replicas) {
    json->Begin('{').Key("node_id").Value(replica.info.node.value());
    json->Key("state").Value(MembershipName(replica.info.state)).Key("live").Value(replica.live);
    json->Key("lag").Value(replica.lag).Key("point_count").Value(replica.point_count);
    if (!replica.failure.empty()) json->Key("failure").Value(replica.failure);
    json->End('}');
  }
  json->End(']').End('}');
}

}  // namespace

std::string WriteClusterStatus(const cluster::ClusterStatus& status, NodeId self) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("node_id").Value(self.value());
  if (!status.placement_error.empty()) json.Key("placement_error").Value(status.placement_error);
  json.Key("nodes").Begin('[');
  for (const cluster::ClusterStatus::Node& node : status.nodes) {
    if (node.info.state != cluster::NodeState::kRemoved) WriteNodeStatus(node, &json);
  }
  json.End(']').Key("groups").Begin('[');
  for (const cluster::ClusterStatus::Group& group : status.groups) WriteGroupStatus(group, &json);
  json.End(']').End('}');
  return out;
}

}  // namespace vectron::api::rest
