#include "api/rest/qdrant_json/cluster_json.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "api/rest/qdrant_json/version.h"
#include "model/collection.h"
#include "model/payload/json_writer.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api::rest {
namespace {

using Group = v1::GroupStatus;
using Replica = v1::GroupStatus::Replica;

std::string FormatDateTime(int64_t wall_ms) {
  const auto seconds = static_cast<std::time_t>(wall_ms / 1000);
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z", fmt::gmtime(seconds), wall_ms % 1000);
}

const Replica* ReplicaOn(const Group& group, uint64_t node) {
  for (const Replica& replica : group.replicas()) {
    if (replica.node_id() == node) return &replica;
  }
  return nullptr;
}

// Writes the Raft state of the placement driver's group. The cluster status has no commit index, so
// "commit" is the leader's applied index and "pending_operations" is always 0.
void WriteRaftInfo(const Group& placement, NodeId self, JsonWriter* json) {
  const Replica* leader =
      placement.has_leader_node_id() ? ReplicaOn(placement, placement.leader_node_id()) : nullptr;
  const Replica* local = ReplicaOn(placement, self.value());
  json->Key("raft_info").Begin('{').Key("term").Value(placement.term());
  json->Key("commit").Value(leader == nullptr ? 0 : leader->applied_index());
  json->Key("pending_operations").Value(0).Key("leader");
  placement.has_leader_node_id() ? json->Value(placement.leader_node_id()) : json->Null();
  json->Key("role");
  local == nullptr ? json->Null() : json->Value(local == leader ? "Leader" : "Follower");
  json->Key("is_voter").Value(local != nullptr && local->state() != v1::MEMBER_STATE_JOINING);
  json->End('}');
}

std::string_view StateName(const Replica& replica) {
  if (!replica.live()) return "Dead";
  return replica.state() == v1::MEMBER_STATE_JOINING ? "Partial" : "Active";
}

// Writes one shard transfer per joining replica. The source of the transfer is the replica being
// replaced, if there is one, and otherwise the leader.
void WriteTransfers(const Group& group, JsonWriter* json) {
  std::vector<uint64_t> leaving_nodes;
  for (const Replica& replica : group.replicas()) {
    if (replica.state() == v1::MEMBER_STATE_LEAVING) leaving_nodes.push_back(replica.node_id());
  }
  for (const Replica& replica : group.replicas()) {
    if (replica.state() != v1::MEMBER_STATE_JOINING) continue;
    const bool is_move = !leaving_nodes.empty();
    if (!is_move && !group.has_leader_node_id()) continue;
    const uint64_t from = is_move ? leaving_nodes.back() : group.leader_node_id();
    if (is_move) leaving_nodes.pop_back();
    json->Begin('{').Key("shard_id").Value(group.shard_id()).Key("from").Value(from);
    json->Key("to").Value(replica.node_id()).Key("sync").Value(!is_move).End('}');
  }
}

bool IsClustered(const cluster::ClusterStatus& status) {
  return !status.groups().empty() &&
         std::any_of(status.workers().begin(), status.workers().end(),
                     [](const auto& node) { return !node.internal_address().empty(); });
}

}  // namespace

std::string WriteTelemetry(const cluster::ClusterStatus& status, NodeId self,
                           int64_t started_at_ms) {
  std::set<std::string_view> collections;
  for (const Group& group : status.groups()) {
    if (!cluster::IsPlacementGroup(group)) collections.insert(group.collection());
  }
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("id").Value(fmt::format("{}-{}", status.cluster_id(), self.value()));
  json.Key("app").Begin('{').Key("name").Value("vectron").Key("version").Value(kQdrantApiVersion);
  json.Key("vectron_version").Value(VECTRON_VERSION);
  json.Key("startup").Value(FormatDateTime(started_at_ms)).End('}');
  json.Key("collections")
      .Begin('{')
      .Key("number_of_collections")
      .Value(collections.size())
      .End('}');
  json.Key("cluster").Begin('{').Key("enabled").Value(IsClustered(status));
  if (IsClustered(status)) {
    const auto peer_count =
        std::count_if(status.workers().begin(), status.workers().end(),
                      [](const auto& node) { return node.state() != v1::WORKER_STATE_REMOVED; });
    json.Key("number_of_peers").Value(peer_count);
  }
  json.End('}').End('}');
  return out;
}

std::string WriteClusterInfo(const cluster::ClusterStatus& status, NodeId self, int64_t wall_ms) {
  std::string out;
  JsonWriter json(&out);
  if (!IsClustered(status)) return R"({"status":"disabled"})";
  json.Begin('{').Key("status").Value("enabled").Key("peer_id").Value(self.value());
  json.Key("peers").Begin('{');
  for (const v1::WorkerStatus& node : status.workers()) {
    // A dead node has no address if a different node has since registered with that address.
    const bool has_address = !node.internal_address().empty();
    if (node.state() == v1::WORKER_STATE_REMOVED || !has_address) continue;
    json.Key(std::to_string(node.node_id())).Begin('{').Key("uri");
    json.Value(fmt::format("http://{}/", node.internal_address())).End('}');
  }
  json.End('}');
  WriteRaftInfo(status.groups(0), self, &json);
  json.Key("consensus_thread_status").Begin('{');
  if (status.placement_error().empty()) {
    json.Key("consensus_thread_status").Value("working");
    json.Key("last_update").Value(FormatDateTime(wall_ms)).End('}');
  } else {
    json.Key("consensus_thread_status").Value("stopped_with_err");
    json.Key("err").Value(status.placement_error()).End('}');
  }
  json.Key("message_send_failures").Begin('{').End('}').End('}');
  return out;
}

StatusOr<std::string> WriteCollectionClusterInfo(const cluster::ClusterStatus& status, NodeId self,
                                                 std::string_view collection) {
  std::vector<const Group*> shards;
  for (const Group& group : status.groups()) {
    if (cluster::IsPlacementGroup(group) || group.is_resharding_target()) continue;
    if (group.collection() == collection) shards.push_back(&group);
  }
  if (shards.empty()) return CollectionNotFound(collection);
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("peer_id").Value(self.value()).Key("shard_count").Value(shards.size());
  for (const bool is_local : {true, false}) {
    json.Key(is_local ? "local_shards" : "remote_shards").Begin('[');
    for (const Group* group : shards) {
      for (const Replica& replica : group->replicas()) {
        if ((NodeId(replica.node_id()) == self) != is_local) continue;
        json.Begin('{').Key("shard_id").Value(group->shard_id());
        if (is_local) json.Key("points_count").Value(replica.point_count());
        if (!is_local) json.Key("peer_id").Value(replica.node_id());
        json.Key("state").Value(StateName(replica)).End('}');
      }
    }
    json.End(']');
  }
  json.Key("shard_transfers").Begin('[');
  for (const Group* group : shards) WriteTransfers(*group, &json);
  json.End(']').End('}');
  return out;
}

// Treats `name` as an alias only if the cluster status has no collection of that name. Resolving an
// alias needs a quorum of the placement group, and a request by collection name must work even when
// that quorum is lost.
void ReadCollectionClusterInfo(gateway::Gateway* gateway, std::string name, Deadline deadline,
                               Callback<std::string> done) {
  auto write = [gateway, name = std::move(name), deadline,
                done = std::move(done)](StatusOr<cluster::ClusterStatus> status) mutable {
    if (!status.ok()) return done(status.status());
    const NodeId self = gateway->node();
    StatusOr<std::string> by_name = WriteCollectionClusterInfo(*status, self, name);
    if (by_name.ok()) return done(std::move(by_name));
    gateway->FindCollection(name, {.deadline = deadline},
                            [self, status = *std::move(status), done = std::move(done)](
                                const StatusOr<cluster::CollectionInfo>& info) mutable {
                              if (!info.ok()) return done(info.status());
                              done(WriteCollectionClusterInfo(status, self, info->config.name));
                            });
  };
  gateway->ClusterStatus(deadline, std::move(write));
}

}  // namespace vectron::api::rest
