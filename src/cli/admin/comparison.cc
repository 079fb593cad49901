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

// Bound each wait for the placement driver.
constexpr int kStatusPollCount = 20;
constexpr std::chrono::milliseconds kStatusPollPeriod{500};

enum class Outcome { kEqual, kIncomplete, kDifferent };

// Returns kDifferent if two replicas returned different hashes, or if a replica reports corruption.
Outcome OutcomeOf(const v1::VerifyShardResponse& response) {
  if (response.equal()) return Outcome::kEqual;
  const std::string* hash = nullptr;
  for (const VerifiedReplica& replica : response.replicas()) {
    if (!replica.failure().empty()) {
      if (replica.failure().contains(ReasonName(Reason::kCorruption))) {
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

// Compares each of `groups` that has no result in `shards` yet, and appends its result.
void CompareRemaining(const AdminOptions& options, std::vector<const v1::GroupStatus*> groups,
                      Client* client, std::vector<ShardComparison>* shards) {
  std::erase_if(groups, [&](const v1::GroupStatus* group) {
    return std::any_of(shards->begin(), shards->end(),
                       [&](const auto& done) { return done.shard == group->shard_id(); });
  });
  StatusLine line;
  for (size_t i = 0; i < groups.size(); ++i) {
    ShardComparison shard{groups[i]->collection(), groups[i]->shard_id(), {}};
    line.Show(fmt::format("verifying shard {} of '{}' ({} of {} remaining)", shard.shard,
                          shard.collection, groups.size() - i, groups.size()));
    v1::VerifyShardRequest request;
    request.set_collection(shard.collection);
    request.set_shard_id(shard.shard);
    auto result = client->Call<v1::VerifyShardResponse>("VerifyShard", request, options.timeout());
    if (result.ok()) {
      shard.response = *std::move(result);
    } else {
      shard.failure = result.status().ToString();
    }
    shards->push_back(std::move(shard));
  }
}

// Returns null if `status` does not list the shard.
const v1::GroupStatus* FindGroup(const v1::ClusterStatusResponse& status, uint64_t shard) {
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.shard_id() == shard) return &group;
  }
  return nullptr;
}

// Returns true if the shard is still listed, but the targets of its resharding are taking over.
bool IsBeingReplaced(const v1::ClusterStatusResponse& status, uint64_t shard) {
  for (const v1::ReshardingStatus& resharding : status.reshardings()) {
    const auto& sources = resharding.source_shard_ids();
    if (std::ranges::contains(sources, shard))
      return resharding.stage() == v1::ReshardingStatus::STAGE_SWITCHING;
  }
  return false;
}

// If comparisons are incomplete because a split, merge or drop has removed their shards, discards
// them, updates `status` and returns true. The caller must then compare the shards' successors.
bool DiscardRemovedShards(const AdminOptions& options, Client* client,
                          v1::ClusterStatusResponse* status, std::vector<ShardComparison>* shards) {
  std::vector<uint64_t> incomplete;
  for (const ShardComparison& shard : *shards) {
    if (OutcomeOf(shard.response) == Outcome::kIncomplete) incomplete.push_back(shard.shard);
  }
  if (incomplete.empty()) return false;
  StatusOr<v1::ClusterStatusResponse> newer;
  for (int i = 0; i < kStatusPollCount; ++i) {
    newer = FetchStatus(options, client);
    if (!newer.ok() || !newer->placement_error().empty()) return false;
    const auto is_being_replaced = [&](uint64_t shard) { return IsBeingReplaced(*newer, shard); };
    if (std::none_of(incomplete.begin(), incomplete.end(), is_being_replaced)) break;
    SystemRuntime().SleepFor(kStatusPollPeriod);
  }
  const auto is_removed = [&](const ShardComparison& shard) {
    return OutcomeOf(shard.response) == Outcome::kIncomplete &&
           FindGroup(*newer, shard.shard) == nullptr;
  };
  if (std::erase_if(*shards, is_removed) == 0) return false;
  // A target may have been compared before it had all points.
  std::erase_if(*shards, [&](const ShardComparison& shard) {
    const v1::GroupStatus* group = FindGroup(*status, shard.shard);
    return group != nullptr && group->is_resharding_target() &&
           OutcomeOf(shard.response) != Outcome::kDifferent;
  });
  *status = *std::move(newer);
  return true;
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
  const auto is_open = [](const ShardComparison& shard) {
    return OutcomeOf(shard.response) == Outcome::kDifferent && shard.rebuilt_nodes.empty() &&
           shard.response.replicas_size() > 1;
  };
  for (int i = 0; i < kStatusPollCount && std::any_of(shards->begin(), shards->end(), is_open);
       ++i) {
    SystemRuntime().SleepFor(kStatusPollPeriod);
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
  VECTRON_ASSIGN_OR_RETURN(v1::ClusterStatusResponse status,
                           FetchStatus(short_timeout_options, &client));
  std::string name;
  if (!collection.empty()) {
    VECTRON_ASSIGN_OR_RETURN(name,
                             ResolveAlias(short_timeout_options, status, collection, &client));
  }
  std::vector<ShardComparison> shards;
  do {
    std::vector<const v1::GroupStatus*> groups;
    for (const v1::GroupStatus& group : status.groups()) {
      if (group.collection().empty()) continue;
      if (!name.empty() && group.collection() != name) continue;
      if (shard == 0 || group.shard_id() == shard) groups.push_back(&group);
    }
    CompareRemaining(options, std::move(groups), &client, &shards);
  } while (DiscardRemovedShards(short_timeout_options, &client, &status, &shards));
  if (shards.empty() && shard != 0)
    return InvalidArgument(fmt::format("shard {} does not exist", shard));
  if (shards.empty() && !collection.empty()) return CollectionNotFound(collection);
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
