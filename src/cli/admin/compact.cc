#include "cli/admin/compact.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "cli/admin/status_line.h"
#include "cli/json_output.h"
#include "cli/table.h"
#include "model/collection.h"

namespace vectron::cli {
namespace {

using Outcomes = std::map<uint64_t, v1::CompactShardResponse>;  // by shard id

// If the RPC itself fails, the result lists every replica as failed with the RPC's error.
v1::CompactShardResponse CompactShard(const AdminOptions& options, const v1::GroupStatus& shard,
                                      Client* client) {
  v1::CompactShardRequest request;
  request.set_collection(shard.collection());
  request.set_shard_id(shard.shard_id());
  const auto result =
      client->Call<v1::CompactShardResponse>("CompactShard", request, options.timeout());
  if (result.ok()) return *result;
  v1::CompactShardResponse response;
  for (const auto& replica : shard.replicas()) {
    v1::CompactShardResponse::Replica* failed = response.add_replicas();
    failed->set_node_id(replica.node_id());
    failed->set_replica_id(replica.replica_id());
    failed->set_failure(result.status().ToString(absl::StatusToStringMode::kWithNoExtraData));
  }
  return response;
}

std::string ToText(const Outcomes& outcomes) {
  Table table({"SHARD", "NODE", "STORE BYTES", "OUTCOME"});
  for (const auto& [shard, response] : outcomes) {
    for (const auto& replica : response.replicas()) {
      const bool ok = replica.failure().empty();
      table.Add({std::to_string(shard), std::to_string(replica.node_id()),
                 ok ? std::to_string(replica.store_bytes()) : "-", ok ? "compacted" : "FAILED"});
    }
  }
  return table.Render();
}

std::string ToJson(const Outcomes& outcomes) {
  JsonOutput json;
  json.Key("replicas").Begin('[');
  for (const auto& [shard, response] : outcomes) {
    for (const auto& replica : response.replicas()) {
      json.Begin('{');
      json.Key("shard_id").Value(shard);
      json.Key("node_id").Value(replica.node_id());
      json.Key("replica_id").Value(replica.replica_id());
      if (replica.failure().empty()) {
        json.Key("store_bytes").Value(replica.store_bytes());
      } else {
        json.Key("failure").Value(replica.failure());
      }
      json.End('}');
    }
  }
  json.End(']');
  return json.Finish();
}

}  // namespace

Status CompactCollection(const AdminOptions& options, const std::string& collection) {
  Client client(options.server);
  AdminOptions short_timeout_options = options;
  short_timeout_options.timeout_seconds =
      std::min(options.timeout_seconds, AdminOptions().timeout_seconds);
  VECTRON_ASSIGN_OR_RETURN(const v1::ClusterStatusResponse status,
                           FetchStatus(short_timeout_options, &client));
  VECTRON_ASSIGN_OR_RETURN(const std::string name,
                           ResolveAlias(short_timeout_options, status, collection, &client));
  Outcomes outcomes;
  std::string failures;
  for (const v1::GroupStatus& group : status.groups()) {
    if (name.empty() || group.collection() != name) continue;
    StatusLine line;
    line.Show(fmt::format("compacting shard {} ({} done)", group.shard_id(), outcomes.size()));
    const auto& response = outcomes[group.shard_id()] = CompactShard(options, group, &client);
    for (const auto& replica : response.replicas()) {
      if (replica.failure().empty()) continue;
      failures += fmt::format("\n  shard {} on node {}: {}", group.shard_id(), replica.node_id(),
                              replica.failure());
    }
  }
  if (outcomes.empty()) return CollectionNotFound(collection);
  fmt::print("{}", options.json ? ToJson(outcomes) : ToText(outcomes));
  if (failures.empty()) return OkStatus();
  return MakeError(Reason::kUnavailable, "these replicas may still hold deleted data:" + failures);
}

}  // namespace vectron::cli
