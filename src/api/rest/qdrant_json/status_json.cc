#include "api/rest/qdrant_json/status_json.h"

#include <cstdint>

#include "cluster/placement_api.h"
#include "model/payload/json_writer.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api::rest {
namespace {

const char* MembershipName(v1::MemberState state) {
  if (state == v1::MEMBER_STATE_JOINING) return "joining";
  return state == v1::MEMBER_STATE_LEAVING ? "leaving" : "member";
}

void WriteNodeStatus(const v1::WorkerStatus& node, JsonWriter* json) {
  json->Begin('{').Key("node_id").Value(node.node_id());
  json->Key("http_address").Value(node.http_address()).Key("roles").Begin('[');
  if (cluster::HasRole(node, v1::ROLE_PLACEMENT)) json->Value("placement");
  if (cluster::HasRole(node, v1::ROLE_WORKER)) json->Value("worker");
  if (cluster::HasRole(node, v1::ROLE_GATEWAY)) json->Value("gateway");
  json->End(']').Key("state").Value(node.state() == v1::WORKER_STATE_UP ? "up" : "draining");
  uint64_t index_bytes = 0;
  uint64_t store_bytes = 0;
  for (const v1::ReplicaStatus& replica : node.replicas()) {
    index_bytes += replica.stats().index_bytes();
    store_bytes += replica.stats().store_bytes();
  }
  json->Key("alive").Value(node.alive()).Key("index_bytes").Value(index_bytes);
  json->Key("store_bytes").Value(store_bytes).End('}');
}

void WriteReplicas(const google::protobuf::RepeatedPtrField<v1::GroupStatus::Replica>& replicas,
                   JsonWriter* json) {
  json->Begin('[');
  for (const v1::GroupStatus::Replica& replica : replicas) {
    json->Begin('{').Key("node_id").Value(replica.node_id());
    json->Key("state").Value(MembershipName(replica.state())).Key("live").Value(replica.live());
    json->Key("lag").Value(replica.lag()).Key("point_count").Value(replica.point_count());
    if (!replica.failure().empty()) json->Key("failure").Value(replica.failure());
    json->End('}');
  }
  json->End(']');
}

void WriteGroupStatus(const v1::GroupStatus& group, JsonWriter* json) {
  json->Begin('{');
  if (!cluster::IsPlacementGroup(group)) {
    json->Key("collection").Value(group.collection()).Key("shard_id").Value(group.shard_id());
  }
  if (group.has_leader_node_id()) json->Key("leader_node_id").Value(group.leader_node_id());
  if (!group.blocked_reason().empty()) json->Key("blocked_reason").Value(group.blocked_reason());
  if (group.is_resharding_target()) json->Key("is_resharding_target").Value(true);
  json->Key("replica_count").Value(group.replica_count());
  WriteReplicas(group.replicas(), &json->Key("replicas"));
  WriteReplicas(group.read_replicas(), &json->Key("read_replicas"));
  json->End('}');
}

}  // namespace

std::string WriteClusterStatus(const cluster::ClusterStatus& status, NodeId self) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("node_id").Value(self.value());
  if (!status.placement_error().empty())
    json.Key("placement_error").Value(status.placement_error());
  json.Key("nodes").Begin('[');
  for (const v1::WorkerStatus& node : status.workers()) {
    if (node.state() != v1::WORKER_STATE_REMOVED) WriteNodeStatus(node, &json);
  }
  json.End(']').Key("groups").Begin('[');
  for (const v1::GroupStatus& group : status.groups()) WriteGroupStatus(group, &json);
  json.End(']');
  cluster::WriteReshardingsAndAdvice(status, &json);
  json.End('}');
  return out;
}

}  // namespace vectron::api::rest
