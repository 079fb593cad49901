#include "cli/admin/comparison.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "base/runtime.h"
#include "cli/admin/status_line.h"
#include "cli/json_output.h"
#include "cli/table.h"
#include "model/collection.h"

namespace vectron::cli {
namespace {

using VerifiedReplica = v1::VerifyShardResponse::Replica;

enum class Outcome { kEqual, kIncomplete, kDifferent };

// Returns kDifferent if two replicas returned different hashes, or if a replica reports corruption.
Outcome OutcomeOf(const v1::VerifyShardResponse& response) {
  if (response.equal()) return Outcome::kEqual;
  const std::string* hash = nullptr;
  for (const VerifiedReplica& replica : response.replicas()) {
    if (!replica.failure().empty()) {
      if (replica.failure().find(ReasonName(Reason::kCorruption)) != std::string::npos) {
        return Outcome::kDifferent;
      }
      continue;
    }
    if (hash != nullptr && *hash != replica.content_hash()) return Outcome::kDifferent;
    hash = &replica.content_hash();
  }
  return Outcome::kIncomplete;
}

const char* OutcomeName(Outcome outcome) {
  switch (outcome) {
    case Outcome::kEqual:
      return "equal";
    case Outcome::kIncomplete:
      return "incomplete";
    case Outcome::kDifferent:
      return "DIFFERENT";
  }
  return "unknown";
}

StatusOr<v1::VerifyShardResponse> CallVerifyShard(const AdminOptions& options,
                                                  const std::string& collection, uint64_t shard,
                                                  Client* client) {
  v1::VerifyShardRequest request;
  request.set_collection(collection);
  request.set_shard_id(shard);
  return client->Call<v1::VerifyShardResponse>("VerifyShard", request, options.timeout());
}

size_t CountWithOutcome(const std::vector<ShardComparison>& shards, Outcome outcome) {
  return static_cast<size_t>(std::count_if(shards.begin(), shards.end(), [&](const auto& shard) {
    return OutcomeOf(shard.response) == outcome;
  }));
}

// Returns the nodes whose compared replicas have failed or are gone, if the shard has a leader that
// can replace them.
std::vector<uint64_t> RebuiltNodesOf(const ShardComparison& shard,
                                     const v1::ClusterStatusResponse& status) {
  std::vector<uint64_t> nodes;
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.shard_id() != shard.shard || !group.has_leader_node_id()) continue;
    for (const VerifiedReplica& compared : shard.response.replicas()) {
      const auto is_serving = [&](const v1::GroupStatus::Replica& replica) {
        return replica.replica_id() == compared.replica_id() && replica.failure().empty();
      };
      if (std::none_of(group.replicas().begin(), group.replicas().end(), is_serving) &&
          std::none_of(group.read_replicas().begin(), group.read_replicas().end(), is_serving)) {
        nodes.push_back(compared.node_id());
      }
    }
  }
  return nodes;
}

// The placement driver needs a few heartbeats to learn the hashes and act on them.
void AwaitRepairs(const AdminOptions& options, Client* client,
                  std::vector<ShardComparison>* shards) {
  constexpr int kPollCount = 20;
  constexpr std::chrono::milliseconds kPollPeriod{500};
  const auto is_open = [](const ShardComparison& shard) {
    return OutcomeOf(shard.response) == Outcome::kDifferent && shard.rebuilt_nodes.empty() &&
           shard.response.replicas_size() > 1;
  };
  for (int i = 0; i < kPollCount && std::any_of(shards->begin(), shards->end(), is_open); ++i) {
    SystemRuntime().SleepFor(kPollPeriod);
    const StatusOr<v1::ClusterStatusResponse> status = FetchStatus(options, client);
    if (!status.ok()) return;
    for (ShardComparison& shard : *shards) {
      if (is_open(shard)) shard.rebuilt_nodes = RebuiltNodesOf(shard, *status);
    }
  }
}

}  // namespace

Status CompareReplicas(const AdminOptions& options, const std::string& collection, uint64_t shard) {
  Client client(options.server);
  // Only verifying a shard needs a long timeout. The other requests get at most the default.
  AdminOptions short_timeout_options = options;
  short_timeout_options.timeout_seconds =
      std::min(options.timeout_seconds, AdminOptions().timeout_seconds);
  VECTRON_ASSIGN_OR_RETURN(const v1::ClusterStatusResponse status,
                           FetchStatus(short_timeout_options, &client));
  std::string name;
  if (!collection.empty()) {
    VECTRON_ASSIGN_OR_RETURN(name,
                             ResolveAlias(short_timeout_options, status, collection, &client));
  }
  std::vector<ShardComparison> shards;
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.collection().empty()) continue;
    if (!name.empty() && group.collection() != name) continue;
    if (shard != 0 && group.shard_id() != shard) continue;
    shards.push_back({group.collection(), group.shard_id(), {}});
  }
  if (shards.empty() && shard != 0)
    return InvalidArgument(fmt::format("shard {} does not exist", shard));
  if (shards.empty() && !collection.empty()) return CollectionNotFound(collection);
  {
    StatusLine line;
    for (size_t i = 0; i < shards.size(); ++i) {
      line.Show(fmt::format("verifying shard {} of '{}' ({} of {} remaining)", shards[i].shard,
                            shards[i].collection, shards.size() - i, shards.size()));
      auto comparison = CallVerifyShard(options, shards[i].collection, shards[i].shard, &client);
      // The collection was dropped after the status was fetched.
      if (ReasonOf(comparison.status()) == Reason::kCollectionNotFound) continue;
      if (comparison.ok()) {
        shards[i].response = *std::move(comparison);
      } else {
        shards[i].failure = comparison.status().ToString();
      }
    }
  }
  std::erase_if(shards, [](const auto& compared) {
    return compared.response.replicas().empty() && compared.failure.empty();
  });
  AwaitRepairs(short_timeout_options, &client, &shards);
  fmt::print("{}", options.json ? ComparisonJson(shards) : ComparisonText(shards));
  return ComparisonStatus(shards);
}

std::string ComparisonText(const std::vector<ShardComparison>& shards) {
  Table table({"SHARD", "COLLECTION", "LOG INDEX", "NODE", "POINTS", "CONTENT", "REPLICAS"});
  std::string failures;
  for (const ShardComparison& shard : shards) {
    const char* outcome = OutcomeName(OutcomeOf(shard.response));
    if (!shard.failure.empty()) {
      failures +=
          fmt::format("shard {} of '{}': {}\n", shard.shard, shard.collection, shard.failure);
    }
    for (const VerifiedReplica& replica : shard.response.replicas()) {
      const bool failed = !replica.failure().empty();
      table.Add({std::to_string(shard.shard), shard.collection,
                 std::to_string(shard.response.log_index()), std::to_string(replica.node_id()),
                 failed ? "-" : std::to_string(replica.point_count()),
                 failed ? "-" : replica.content_hash(), outcome});
      if (failed) {
        failures += fmt::format("shard {} of '{}', node {}: {}\n", shard.shard, shard.collection,
                                replica.node_id(), replica.failure());
      }
    }
    for (const uint64_t node : shard.rebuilt_nodes) {
      failures += fmt::format(
          "shard {} of '{}': the replica on node {} has stopped serving, and is being rebuilt\n",
          shard.shard, shard.collection, node);
    }
    if (OutcomeOf(shard.response) == Outcome::kDifferent && shard.rebuilt_nodes.empty()) {
      failures += fmt::format(
          "shard {} of '{}': no replica is being rebuilt, because that needs a majority that "
          "agrees; see `vectron admin status`\n",
          shard.shard, shard.collection);
    }
  }
  return table.Render() + failures;
}

std::string ComparisonJson(const std::vector<ShardComparison>& shards) {
  JsonOutput json;
  json.Key("shards").Begin('[');
  for (const ShardComparison& shard : shards) {
    json.Begin('{');
    json.Key("shard_id").Value(shard.shard);
    json.Key("collection").Value(shard.collection);
    json.Key("log_index").Value(shard.response.log_index());
    json.Key("equal").Value(shard.response.equal());
    if (!shard.failure.empty()) json.Key("failure").Value(shard.failure);
    json.Key("rebuilt_node_ids").Begin('[');
    for (const uint64_t node : shard.rebuilt_nodes) json.Value(node);
    json.End(']');
    json.Key("replicas").Begin('[');
    for (const VerifiedReplica& replica : shard.response.replicas()) {
      json.Begin('{');
      json.Key("node_id").Value(replica.node_id());
      json.Key("replica_id").Value(replica.replica_id());
      if (replica.failure().empty()) {
        json.Key("points").Value(replica.point_count());
        json.Key("content_hash").Value(replica.content_hash());
      } else {
        json.Key("failure").Value(replica.failure());
      }
      json.End('}');
    }
    json.End(']');
    json.End('}');
  }
  json.End(']');
  return json.Finish();
}

Status ComparisonStatus(const std::vector<ShardComparison>& shards) {
  if (const size_t count = CountWithOutcome(shards, Outcome::kDifferent); count > 0) {
    return Corruption(fmt::format("{} of {} shards have replicas that differ or are corrupt", count,
                                  shards.size()));
  }
  if (const size_t count = CountWithOutcome(shards, Outcome::kIncomplete); count > 0) {
    return MakeError(Reason::kUnavailable,
                     fmt::format("{} of {} shards have replicas that could not be verified", count,
                                 shards.size()));
  }
  return OkStatus();
}

}  // namespace vectron::cli
