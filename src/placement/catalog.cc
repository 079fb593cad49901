#include "placement/catalog.h"

#include <absl/container/flat_hash_set.h>
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/json_object.h"
#include "cluster/catalog_proto.h"
#include "model/derived_vectors.h"
#include "model/map_version.h"
#include "model/settings_reflection.h"
#include "model/vector_config_codec.h"
#include "placement/catalog_codec.h"
#include "placement/fencing.h"

// The catalog is the placement driver's replicated state. In this file, a "group" is a Raft group,
// and the "placement group" is the placement driver's own Raft group.

namespace vectron::placement {
namespace {

using cluster::NodeInfo;
using cluster::NodeState;
using cluster::ReplicaState;
using cluster::ShardReplica;
using ShardPlacements = google::protobuf::RepeatedPtrField<pb::ShardPlacement>;

// Maximum number of replicas in a group. The limit includes leaving replicas, so that they cannot
// accumulate when membership changes fail repeatedly.
constexpr size_t kGroupReplicasMax = 4 * kReplicationFactorMax;

// Should not happen: proposers wait for initialization first.
Status NotInitialized() { return Internal("the cluster is not initialized"); }

template <typename Id>
std::vector<Id> IdsOf(const google::protobuf::RepeatedField<uint64_t>& values) {
  return std::vector<Id>(values.begin(), values.end());
}

ReplicaId AllocateReplicaId(Catalog* catalog) {
  return std::exchange(catalog->next_replica, ReplicaId(catalog->next_replica.value() + 1));
}

// Records that `replica` must be deleted from its node, unless that node was permanently removed.
void AddTombstone(GroupId group, const ShardReplica& replica, Catalog* catalog) {
  const auto node = catalog->nodes.find(replica.node);
  if (node != catalog->nodes.end() && node->second.state == NodeState::kRemoved) return;
  catalog->tombstones.insert({group, replica.replica, replica.node});
  // Unsafe recovery (RecoverShard) gave this replica a new id. If its node has not applied that
  // change, the node still has the data under the old id.
  if (replica.recovered_from != ReplicaId()) {
    catalog->tombstones.insert({group, replica.recovered_from, replica.node});
  }
}

void AddTombstones(const cluster::ShardInfo& shard, Catalog* catalog) {
  for (const ShardReplica& replica : shard.Copies())
    AddTombstone(GroupOf(shard.id), replica, catalog);
}

// Makes the nodes quarantine all former replicas of the shard that they have yet to delete.
void KeepRemovedReplicas(GroupId group, CollectionId collection, Catalog* catalog) {
  std::set<cluster::Tombstone>& tombstones = catalog->tombstones;
  for (auto it = tombstones.lower_bound({group, ReplicaId(), NodeId()});
       it != tombstones.end() && it->group == group;) {
    auto entry = tombstones.extract(it++);
    entry.value().kept_for = collection;
    tombstones.insert(std::move(entry));
  }
}

// Returns a new shard of `collection` with a replica on each node of `placement`.
cluster::ShardInfo AllocateShard(CollectionId collection, const HashRange& range,
                                 const pb::ShardPlacement& placement, Catalog* catalog) {
  cluster::ShardInfo shard{catalog->next_shard, collection, range, Epoch{1, 1}, {}};
  catalog->next_shard = ShardId(shard.id.value() + 1);
  for (const NodeId node : IdsOf<NodeId>(placement.nodes()))
    shard.replicas.push_back({AllocateReplicaId(catalog), node});
  return shard;
}

// Calls `visit` with each shard of the collection, and each target of its resharding.
template <typename Visit>
void ForEachShard(cluster::CollectionInfo* info, const Visit& visit) {
  for (cluster::ShardInfo& shard : info->shards) visit(shard);
  if (!info->resharding.has_value()) return;
  for (cluster::ShardInfo& target : info->resharding->targets) visit(target);
}

// Does nothing unless the collection has a resharding that is not switching yet.
void AbortResharding(cluster::CollectionInfo* info, Catalog* catalog) {
  if (!info->resharding.has_value() || info->resharding->is_switching) return;
  for (const cluster::ShardInfo& target : info->resharding->targets) AddTombstones(target, catalog);
  info->resharding.reset();
}

void SettleProvisionalReplication(Catalog* catalog) {
  const uint32_t factor = DefaultReplicationFactor(*catalog);
  for (auto& [name, info] : catalog->collections) {
    if (factor == 1 || !info.config.is_replication_provisional || IsStagingName(name)) continue;
    info.config.replication_factor = factor;
    info.config.is_replication_provisional = false;
  }
}

// Raises the cluster version to the highest version that all non-removed nodes support. Builds of
// different versions apply the same log, so this rule must never change.
void RaiseClusterVersion(Catalog* catalog) {
  std::optional<ClusterVersion> supported;
  for (const auto& [node, info] : catalog->nodes) {
    if (info.state == NodeState::kRemoved) continue;
    supported = std::min(supported.value_or(info.versions.max), info.versions.max);
  }
  catalog->cluster_version = std::max(catalog->cluster_version, supported.value_or(0));
}

StatusOr<CommandResult> Apply(const pb::InitCluster& command, Catalog* catalog) {
  if (!catalog->cluster_id.empty()) return CommandResult{0, catalog->map_version};
  if (command.cluster_id().empty()) return InvalidArgument("the cluster id must not be empty");
  const uint32_t count = command.member_count();
  if (count == 0 || std::cmp_greater(count, command.initial_members_size())) {
    return InvalidArgument(
        "the placement group size must be between 1 and the number of initial members");
  }
  std::vector<NodeInfo> nodes;
  absl::flat_hash_set<NodeId> ids;
  for (const pb::Node& message : command.initial_members()) {
    VECTRON_ASSIGN_OR_RETURN(nodes.emplace_back(), FromProto<NodeInfo>(message));
    if (nodes.back().node == NodeId() || !ids.insert(nodes.back().node).second) {
      return InvalidArgument("every initial member needs a unique node id");
    }
  }
  catalog->cluster_id = command.cluster_id();
  for (const NodeInfo& info : nodes) {
    catalog->nodes[info.node] = info;
    catalog->next_node = std::max(catalog->next_node, NodeId(info.node.value() + 1));
  }
  for (uint32_t i = 0; i < count; ++i) {
    catalog->placement.replicas.push_back({ReplicaId(i + 1), nodes[i].node});
  }
  // With one member, `next_replica` stays at 1. The placement group still never reuses replica id
  // 1: that member cannot leave before another has been added, and ApplyReplicaChange gives a new
  // replica a higher id than all current members.
  if (count > 1) catalog->next_replica = ReplicaId(count + 1);
  if (count > kPlacementSizeDefault) catalog->placement_size = count;
  RaiseClusterVersion(catalog);
  return CommandResult{0, ++catalog->map_version};
}

// Finds the catalog entry of the registering node. Returns nullptr for a new node.
StatusOr<const NodeInfo*> FindRegisteredNode(const NodeInfo& info, const std::string& cluster_id,
                                             const Catalog& catalog) {
  if (!cluster_id.empty() && cluster_id != catalog.cluster_id) {
    return InvalidArgument(
        fmt::format("the node's data directory belongs to cluster {}, but this is cluster {}",
                    cluster_id, catalog.cluster_id));
  }
  const NodeInfo* existing = nullptr;
  for (const auto& [node, other] : catalog.nodes) {
    if (info.store != StoreId() && other.store == info.store) existing = &other;
  }
  if (existing == nullptr && info.node == NodeId()) {
    if (info.store == StoreId()) return InvalidArgument("a new node needs a store id");
    return nullptr;
  }
  if (existing == nullptr) {
    if (!catalog.nodes.contains(info.node)) {
      return InvalidArgument(
          fmt::format("node {} was never part of this cluster", info.node.value()));
    }
    return InvalidArgument(
        fmt::format("the data directory does not belong to node {}", info.node.value()));
  }
  if (info.node != NodeId() && info.node != existing->node) {
    return InvalidArgument(fmt::format("the data directory belongs to node {}, not to node {}",
                                       existing->node.value(), info.node.value()));
  }
  if (existing->state == NodeState::kRemoved) {
    return InvalidArgument(
        fmt::format("node {} was permanently removed from this cluster; start it with an empty "
                    "data directory to join as a new node",
                    existing->node.value()));
  }
  return existing;
}

// A generation is the version counter of a node's data directory. Returns whether `reported` comes
// from a stale copy of the directory. `seen` is the last generation recorded in the catalog.
// Reporting `seen` again is valid, because a node that crashed may not know that the catalog has
// recorded it. Skipping generations is also valid: it happens when the placement driver itself was
// restored from a backup.
bool IsStaleGeneration(const cluster::StoreGeneration& reported,
                       const cluster::StoreGeneration& seen) {
  if (reported.number == seen.number) return reported.nonce != seen.nonce;
  if (reported.number == seen.number + 1) return reported.previous_nonce != seen.nonce;
  return reported.number < seen.number;
}

// Rejects a stale copy of a data directory, because it lacks Raft votes and log entries that other
// nodes rely on.
Status CheckGeneration(const cluster::StoreGeneration& reported, NodeId node,
                       const Catalog& catalog) {
  const auto seen = catalog.generations.find(node);
  if (seen == catalog.generations.end() || !IsStaleGeneration(reported, seen->second)) {
    return OkStatus();
  }
  return InvalidArgument(
      fmt::format("this is an older copy of the data directory of node {} and lacks writes that "
                  "the node has since acknowledged. Restore the latest copy, or start with an "
                  "empty data directory and --join to replicate the data as a new node, then "
                  "remove the old node with `vectron admin remove-worker --node {}`",
                  node.value(), node.value()));
}

// Returns the node that currently has the address that the registering node wants, or null if no
// other node has it. Taking over an address is allowed only if `displaced` names its
// current owner. Otherwise this returns an error.
StatusOr<NodeInfo*> FindDisplacedNode(const NodeInfo& info, NodeId displaced, Catalog* catalog) {
  const NodeId self = info.node;
  const std::string& address = info.addresses.internal;
  if (address.empty()) return nullptr;
  for (auto& [node, other] : catalog->nodes) {
    if (node == self || other.state == NodeState::kRemoved) continue;
    if (other.addresses.internal != address) continue;
    if (node == displaced) return &other;
    return InvalidArgument(fmt::format(
        "address {} is in use by live node {} and cannot be assigned to {}", address, node.value(),
        self == NodeId() ? "a new node" : fmt::format("node {}", self.value())));
  }
  return nullptr;
}

void RemovePermanently(NodeInfo* info, Catalog* catalog) {
  info->state = NodeState::kRemoved;
  catalog->generations.erase(info->node);
  std::erase_if(catalog->tombstones,
                [&](const cluster::Tombstone& tombstone) { return tombstone.node == info->node; });
}

StatusOr<CommandResult> Apply(const pb::RegisterNode& command, Catalog* catalog) {
  if (catalog->cluster_id.empty()) return NotInitialized();
  VECTRON_ASSIGN_OR_RETURN(NodeInfo info, FromProto<NodeInfo>(command));
  VECTRON_ASSIGN_OR_RETURN(const auto generation,
                           FromProto<cluster::StoreGeneration>(command.generation()));
  VECTRON_ASSIGN_OR_RETURN(const NodeInfo* existing,
                           FindRegisteredNode(info, command.cluster_id(), *catalog));
  info.node = existing == nullptr ? NodeId() : existing->node;
  VECTRON_RETURN_IF_ERROR(CheckGeneration(generation, info.node, *catalog));
  VECTRON_RETURN_IF_ERROR(CheckClusterVersionSupported(
      "this node", info.versions, catalog->cluster_version, Reason::kInvalidArgument));
  VECTRON_ASSIGN_OR_RETURN(NodeInfo * displaced,
                           FindDisplacedNode(info, NodeId(command.displaced_node()), catalog));
  if (displaced != nullptr) {
    displaced->addresses = {};
    if (command.remove_displaced()) RemovePermanently(displaced, catalog);
  }
  if (existing == nullptr) {
    info.node = catalog->next_node;
    info.state = NodeState::kUp;
    catalog->next_node = NodeId(info.node.value() + 1);
  } else {
    info.state = existing->state;
  }
  if (generation.number > 0) catalog->generations[info.node] = generation;
  // A node that re-registers with unchanged information does not need a new map version.
  if (existing == nullptr || displaced != nullptr || info != *existing) {
    catalog->nodes[info.node] = info;
    SettleProvisionalReplication(catalog);
    RaiseClusterVersion(catalog);
    ++catalog->map_version;
  }
  return CommandResult{info.node.value(), catalog->map_version};
}

StatusOr<CommandResult> Apply(const pb::SetNodeState& command, Catalog* catalog) {
  VECTRON_ASSIGN_OR_RETURN(const NodeState state, StateOf(command));
  const auto found = catalog->nodes.find(NodeId(command.node()));
  if (found == catalog->nodes.end()) {
    return InvalidArgument(fmt::format("node {} does not exist", command.node()));
  }
  if (command.map_version() != 0 && command.map_version() != catalog->map_version) {
    return MakeError(Reason::kStaleEpoch, "the cluster changed concurrently");
  }
  NodeInfo& info = found->second;
  if (info.state == state) return CommandResult{info.node.value(), catalog->map_version};
  if (info.state == NodeState::kRemoved) {
    return InvalidArgument(fmt::format("node {} was permanently removed", command.node()));
  }
  info.state = state;
  if (state == NodeState::kRemoved) RemovePermanently(&info, catalog);
  RaiseClusterVersion(catalog);
  return CommandResult{info.node.value(), ++catalog->map_version};
}

Status ZeroReplicationFactorError() {
  return InvalidArgument("a collection needs at least one replica");
}

// Checks the workers that the scheduler chose for each shard. It chose them before the command was
// committed, so some may have left since.
Status CheckPlacements(const ShardPlacements& placements, const CollectionConfig& config,
                       const Catalog& catalog) {
  const auto shard_count = static_cast<size_t>(placements.size());
  if (shard_count == 0 || shard_count > kShardCountMax) {
    return InvalidArgument(fmt::format("a collection cannot have {} shards", shard_count));
  }
  for (const pb::ShardPlacement& placement : placements) {
    const std::vector<NodeId> nodes = IdsOf<NodeId>(placement.nodes());
    if (nodes.empty() || nodes.size() > config.replication_factor) {
      return InvalidArgument("a shard's placement does not match the replication_factor");
    }
    absl::flat_hash_set<NodeId> seen;
    for (const NodeId node : nodes) {
      if (!seen.insert(node).second) {
        return InvalidArgument("two replicas of a shard are placed on one worker");
      }
      const auto worker = catalog.nodes.find(node);
      if (worker == catalog.nodes.end() || worker->second.state != NodeState::kUp) {
        return MakeError(
            Reason::kStaleEpoch,
            fmt::format("worker {} left while the collection was being created", node.value()));
      }
    }
  }
  return OkStatus();
}

// Maps aliases to collection names.
using AliasTargets = std::map<std::string, std::string>;

AliasTargets AliasTargetsOf(const Catalog& catalog) {
  AliasTargets targets;
  for (const auto& [name, info] : catalog.collections) {
    for (const std::string& alias : info.aliases) targets[alias] = name;
  }
  return targets;
}

Status ChangeAlias(const pb::AliasChange& change, const Catalog& catalog, AliasTargets* targets) {
  std::string collection = change.collection();
  if (!change.rename_from().empty()) {
    const auto renamed = targets->find(change.rename_from());
    if (renamed == targets->end()) {
      return InvalidArgument(fmt::format("alias '{}' does not exist", change.rename_from()));
    }
    collection = std::move(renamed->second);
    targets->erase(renamed);
  }
  if (collection.empty()) {
    targets->erase(change.alias());
    return OkStatus();
  }
  if (catalog.collections.contains(change.alias())) {
    return MakeError(Reason::kCollectionExists,
                     fmt::format("cannot create alias '{}': a collection with that name exists",
                                 change.alias()));
  }
  if (!catalog.collections.contains(collection)) return CollectionNotFound(collection);
  (*targets)[change.alias()] = std::move(collection);
  return OkStatus();
}

StatusOr<CommandResult> Apply(const pb::ChangeAliases& command, Catalog* catalog) {
  const AliasTargets before = AliasTargetsOf(*catalog);
  AliasTargets targets = before;
  for (const pb::AliasChange& change : command.changes()) {
    VECTRON_RETURN_IF_ERROR(ChangeAlias(change, *catalog, &targets));
  }
  if (targets == before) return CommandResult{0, catalog->map_version};
  std::map<std::string, std::vector<std::string>> aliases;
  for (const auto& [alias, collection] : targets) {
    if (aliases[collection].size() == cluster::kAliasesMax) {
      return MakeError(Reason::kLimitExceeded,
                       fmt::format("collection '{}' would have more than {} aliases", collection,
                                   cluster::kAliasesMax));
    }
    aliases[collection].push_back(alias);
  }
  for (auto& [name, info] : catalog->collections) info.aliases = std::move(aliases[name]);
  return CommandResult{0, ++catalog->map_version};
}

StatusOr<CommandResult> Apply(const pb::CreateCollection& command, int64_t time_ms,
                              Catalog* catalog) {
  if (catalog->cluster_id.empty()) return NotInitialized();
  VECTRON_ASSIGN_OR_RETURN(const cluster::CollectionSettings settings,
                           FromProto<cluster::CollectionSettings>(command.settings()));
  VECTRON_RETURN_IF_ERROR(ValidateCollectionConfig(settings.config));
  VECTRON_RETURN_IF_ERROR(cluster::ValidateAttributes(settings.attributes));
  if (settings.config.replication_factor == 0) return ZeroReplicationFactorError();
  const auto existing = catalog->collections.find(settings.config.name);
  if (existing != catalog->collections.end()) {
    return CollectionExistsError(settings.config, existing->second.config);
  }
  const AliasTargets targets = AliasTargetsOf(*catalog);
  if (const auto alias = targets.find(settings.config.name); alias != targets.end()) {
    return InvalidArgument(
        fmt::format("'{}' is an alias of collection '{}'", alias->first, alias->second));
  }
  VECTRON_RETURN_IF_ERROR(CheckPlacements(command.placements(), settings.config, *catalog));
  const auto shard_count = static_cast<uint32_t>(command.placements_size());
  const std::vector<HashRange> ranges =
      settings.initial_ranges.empty() ? SplitHashSpace(shard_count) : settings.initial_ranges;
  if (ranges.size() != shard_count || !IsPartitionOf(ranges, {})) {
    return InvalidArgument("the shards must cover the hash space");
  }

  cluster::CollectionInfo info;
  info.id = catalog->next_collection;
  catalog->next_collection = CollectionId(info.id.value() + 1);
  info.config = settings.config;
  // A configuration that was restored from a backup still has the `added_version` values of the
  // original collection, so reset them.
  for (VectorConfig& vector : info.config.vectors) vector.added_version = 0;
  info.attributes = settings.attributes;
  if (info.config.shard_count == 0) info.config.shard_count = shard_count;
  info.created_at_ms = time_ms;
  for (int i = 0; i < command.placements_size(); ++i) {
    info.shards.push_back(AllocateShard(info.id, ranges[i], command.placements(i), catalog));
  }
  const CommandResult result{info.id.value(), ++catalog->map_version};
  catalog->collections.emplace(info.config.name, std::move(info));
  SettleProvisionalReplication(catalog);
  return result;
}

// Drops the collection `name` as a part of `command`, which says whether it is kept.
CommandResult DropIfExists(const std::string& name, const Command& command, Catalog* catalog) {
  auto entry = catalog->collections.extract(name);
  if (entry.empty()) return CommandResult{0, catalog->map_version};
  cluster::CollectionInfo& info = entry.mapped();
  const CommandResult result{info.id.value(), ++catalog->map_version};
  if (!command.has_keep_dropped()) {
    for (const cluster::ShardInfo* shard : info.AllShards()) AddTombstones(*shard, catalog);
    return result;
  }
  AbortResharding(&info, catalog);
  info.pending_change_scope = FenceScope::kNone;
  catalog->dropped.push_back(
      {std::move(info), *FromProto<cluster::DroppedCollection::Record>(command.keep_dropped())});
  return result;
}

auto FindDropped(uint64_t id, Catalog* catalog) {
  return std::find_if(catalog->dropped.begin(), catalog->dropped.end(),
                      [id](const auto& dropped) { return dropped.collection.id.value() == id; });
}

// Returns false if there is no such dropped collection.
bool Purge(uint64_t id, Catalog* catalog) {
  const auto found = FindDropped(id, catalog);
  if (found == catalog->dropped.end()) return false;
  for (const cluster::ShardInfo* shard : found->collection.AllShards())
    AddTombstones(*shard, catalog);
  catalog->dropped.erase(found);
  return true;
}

// Adds to `info` the candidate aliases that are valid and whose names are not taken by a collection
// or another alias, up to kAliasesMax.
void AddAvailableAliases(const std::vector<std::string>& candidates, const Catalog& catalog,
                         cluster::CollectionInfo* info) {
  AliasTargets targets = AliasTargetsOf(catalog);
  for (const std::string& alias : candidates) {
    if (info->aliases.size() == cluster::kAliasesMax) break;
    if (!ValidateNewCollectionName(alias).ok() || catalog.collections.contains(alias)) continue;
    if (targets.emplace(alias, info->config.name).second) info->aliases.push_back(alias);
  }
  std::sort(info->aliases.begin(), info->aliases.end());
}

// Checks that `info`, which may have been dropped, can take the name `name`.
Status CheckCanTakeName(const cluster::CollectionInfo& info, const std::string& name,
                        const Catalog& catalog) {
  VECTRON_RETURN_IF_ERROR(ValidateNewCollectionName(name));
  for (const auto& [other_name, other] : catalog.collections) {
    if (other_name == name) {
      return MakeError(Reason::kCollectionExists,
                       fmt::format("collection '{}' already exists: choose another name", name));
    }
    if (other.id != info.id && std::binary_search(other.aliases.begin(), other.aliases.end(), name))
      return InvalidArgument(fmt::format("'{}' is an alias of collection '{}'", name, other_name));
  }
  for (const auto& [key_name, key] : catalog.api_keys) {
    if (key.permissions.AccessTo(name) <= key.permissions.AccessTo(info.config.name)) continue;
    return InvalidArgument(fmt::format(
        "API key '{0}' has more access to the name '{1}' than to '{2}', so the new name would "
        "expose the collection to it: revoke the key, or replace it with one that has that access "
        "to both",
        key_name, name, info.config.name));
  }
  return OkStatus();
}

// Adds `info` to the catalog under `name`, with those of its aliases that are free.
CommandResult AddUnderName(cluster::CollectionInfo info, const std::string& name,
                           Catalog* catalog) {
  info.config.name = name;
  // The shards' fences stay raised, and so reject the maps in which they have the former name.
  info.pending_change_scope = FenceScope::kNone;
  const std::vector<std::string> aliases = std::exchange(info.aliases, {});
  cluster::CollectionInfo& added = catalog->collections[name] = std::move(info);
  AddAvailableAliases(aliases, *catalog, &added);
  SettleProvisionalReplication(catalog);
  return {added.id.value(), ++catalog->map_version};
}

const cluster::CollectionInfo* FindById(CollectionId id, const Catalog& catalog) {
  for (const auto& [name, info] : catalog.collections) {
    if (info.id == id) return &info;
  }
  return nullptr;
}

StatusOr<CommandResult> Apply(const pb::RenameCollection& command, Catalog* catalog) {
  const auto found = catalog->collections.find(command.collection());
  if (found == catalog->collections.end()) return CollectionNotFound(command.collection());
  VECTRON_RETURN_IF_ERROR(CheckCanTakeName(found->second, command.new_name(), *catalog));
  return AddUnderName(std::move(catalog->collections.extract(found).mapped()), command.new_name(),
                      catalog);
}

StatusOr<CommandResult> Apply(const pb::UndeleteCollection& command, Catalog* catalog) {
  const auto found = FindDropped(command.id(), catalog);
  if (found == catalog->dropped.end())
    return MakeError(Reason::kCollectionNotFound,
                     "the collection was purged or undeleted meanwhile");
  VECTRON_RETURN_IF_ERROR(CheckCanTakeName(found->collection, command.name(), *catalog));
  cluster::CollectionInfo info = std::move(found->collection);
  // The primary no longer has it, or the standby would have undeleted it.
  info.attributes.policies.clear_origin();
  catalog->dropped.erase(found);
  return AddUnderName(std::move(info), command.name(), catalog);
}

StatusOr<CommandResult> Apply(const pb::CloneCollection& message, int64_t time_ms,
                              Catalog* catalog) {
  VECTRON_ASSIGN_OR_RETURN(const auto command, FromProto<cluster::CloneCollection>(message));
  if (!IsStagingName(command.staging_name) || command.seed_id == 0)
    return InvalidArgument("a clone needs a staging name and seeds");
  if (const auto found = catalog->collections.find(command.staging_name);
      found != catalog->collections.end()) {
    return CommandResult{found->second.id.value(), catalog->map_version};  // a retry
  }
  const cluster::CollectionInfo* const source = FindById(command.source, *catalog);
  if (source == nullptr)
    return MakeError(Reason::kCollectionNotFound, "the collection was dropped");
  ShardPlacements placements;
  for (const auto& shard : message.shards()) *placements.Add()->mutable_nodes() = shard.nodes();
  const auto is_copy = [](const cluster::ShardInfo& shard, const auto& copy) {
    return shard.id == copy.source && copy.start_index != LogIndex();
  };
  if (!std::equal(source->shards.begin(), source->shards.end(), command.shards.begin(),
                  command.shards.end(), is_copy) ||
      !CheckPlacements(placements, source->config, *catalog).ok()) {
    return MakeError(Reason::kUnavailable, "the collection's shards or their nodes have changed");
  }
  cluster::CollectionInfo info{.id = catalog->next_collection,
                               .config = source->config,
                               .created_at_ms = time_ms,
                               .payload_schema = source->payload_schema};
  catalog->next_collection = CollectionId(info.id.value() + 1);
  info.config.name = command.staging_name;
  for (int i = 0; i < placements.size(); ++i) {
    const cluster::ShardInfo& original = source->shards[i];
    cluster::ShardInfo& shard =
        info.shards.emplace_back(AllocateShard(info.id, original.range, placements[i], catalog));
    shard.epoch.version = original.epoch.version;
    // If a seed lacks a change of the vector fields, the shard makes it with this fence.
    shard.fence = original.fence;
    shard.start_index = command.shards[i].start_index;
    shard.seed_id = command.seed_id;
  }
  const CommandResult result{info.id.value(), ++catalog->map_version};
  catalog->collections.emplace(command.staging_name, std::move(info));
  return result;
}

StatusOr<CommandResult> Publish(const Command& message, Catalog* catalog) {
  VECTRON_ASSIGN_OR_RETURN(const auto command,
                           FromProto<cluster::PublishCollection>(message.publish_collection()));
  VECTRON_RETURN_IF_ERROR(ValidateNewCollectionName(command.name));
  VECTRON_RETURN_IF_ERROR(cluster::ValidateAttributes(command.attributes));
  const auto existing = catalog->collections.find(command.name);
  const bool exists = existing != catalog->collections.end();
  if (exists && existing->second.id == command.id) {
    return CommandResult{command.id.value(), catalog->map_version};  // a retry
  }
  const auto staging = catalog->collections.find(command.staging_name);
  if (!IsStagingName(command.staging_name) || staging == catalog->collections.end() ||
      staging->second.id != command.id) {
    return CollectionNotFound(command.staging_name);
  }
  if (exists && !command.replace) {
    return MakeError(Reason::kCollectionExists,
                     fmt::format("collection '{}' already exists", command.name));
  }
  if (AliasTargetsOf(*catalog).contains(command.name)) {
    return InvalidArgument(fmt::format("'{}' is an alias of another collection", command.name));
  }
  cluster::CollectionInfo info = std::move(catalog->collections.extract(staging).mapped());
  info.config.name = command.name;
  info.attributes = command.attributes;
  info.attributes.policies.clear_origin();  // A copy of a mirror is not one.
  info.aliases = exists ? existing->second.aliases : std::vector<std::string>();
  for (cluster::ShardInfo& shard : info.shards) {
    // As after a restore, the log alone does not hold the shard's points.
    if (std::exchange(shard.seed_id, 0) != 0) shard.start_index = {};
  }
  DropIfExists(command.name, message, catalog);
  const auto published = catalog->collections.emplace(command.name, std::move(info)).first;
  AddAvailableAliases(command.aliases, *catalog, &published->second);
  SettleProvisionalReplication(catalog);
  return CommandResult{command.id.value(), ++catalog->map_version};
}

StatusOr<CommandResult> Apply(const pb::SetReplicationFactor& command, Catalog* catalog) {
  const auto found = catalog->collections.find(command.collection());
  if (found == catalog->collections.end()) return CollectionNotFound(command.collection());
  CollectionConfig config = found->second.config;
  config.replication_factor = command.replication_factor();
  // A restore sets the factor that its backup had, which may be provisional.
  if (!IsStagingName(config.name)) config.is_replication_provisional = false;
  VECTRON_RETURN_IF_ERROR(ValidateCollectionConfig(config));
  if (config.replication_factor == 0) return ZeroReplicationFactorError();
  if (config != found->second.config) {
    found->second.config = std::move(config);
    ++catalog->map_version;
  }
  return CommandResult{found->second.id.value(), catalog->map_version};
}

Status CheckOnlyMutableSettingsDiffer(const CollectionConfig& from, const CollectionConfig& to) {
  CollectionConfig changed = from;
  changed.replication_factor = to.replication_factor;
  changed.is_replication_provisional &= to.is_replication_provisional;
  changed.read_replicas = to.read_replicas;
  changed.vectors = to.vectors;
  bool is_changeable = changed == to;
  for (const VectorConfig& vector : to.vectors) {
    const VectorConfig* const old = FindVectorField(from.vectors, vector.name);
    if (old == nullptr) continue;
    // The shards would take that for the switch to the alternate, and drop the field's vectors.
    if (vector.is_derived() && !old->is_derived() &&
        FindVectorField(to.vectors, AlternateNameOf(vector.name)) != nullptr) {
      return InvalidArgument(fmt::format(
          "vector field '{}' cannot get a 'source' while its model is changed; cancel that first",
          vector.name));
    }
    is_changeable &= FindPredecessor(from.vectors, vector) != nullptr;
  }
  if (is_changeable) return OkStatus();
  return InvalidArgument(
      fmt::format("these settings of collection '{}' cannot be changed after creation", from.name));
}

// Returns true if the vector fields differ in more than their search settings.
bool AffectsShards(const std::vector<VectorConfig>& from, std::vector<VectorConfig> to) {
  for (size_t i = 0; i < std::min(from.size(), to.size()); ++i) {
    to[i].idf_weighting = from[i].idf_weighting;
    if (!to[i].is_derived()) to[i].model = from[i].model;
    CopyIndexSettings(model::SettingOptions::SEARCH, from[i].index, &to[i].index);
  }
  return from != to;
}

bool HasSameFields(const std::vector<VectorConfig>& a, const std::vector<VectorConfig>& b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), IsSameVectorSpace);
}

StatusOr<CommandResult> Apply(const pb::ChangeSettings& message, Catalog* catalog) {
  VECTRON_ASSIGN_OR_RETURN(const auto command, FromProto<cluster::ChangeSettings>(message));
  const auto found = catalog->collections.find(command.from.config.name);
  if (found == catalog->collections.end()) return CollectionNotFound(command.from.config.name);
  VECTRON_RETURN_IF_ERROR(CheckOnlyMutableSettingsDiffer(command.from.config, command.to.config));
  VECTRON_RETURN_IF_ERROR(ValidateCollectionConfig(command.to.config));
  VECTRON_RETURN_IF_ERROR(cluster::ValidateAttributes(command.to.attributes));
  if (command.to.config.replication_factor == 0) return ZeroReplicationFactorError();
  cluster::CollectionInfo& info = found->second;
  const cluster::CollectionSettings current{info.config, info.attributes};
  if (current != command.from) {
    return MakeError(Reason::kStaleEpoch, "the collection's settings changed concurrently");
  }
  if (AffectsShards(info.config.vectors, command.to.config.vectors)) {
    // Shards receive the change together with a new fence, which is the minimum cluster map version
    // that they accept in a request. A fence cannot be raised while a drop of the collection is
    // pending (FenceScope::kAll).
    if (info.pending_change_scope == FenceScope::kAll) {
      return MakeError(Reason::kUnavailable, "the collection is being dropped");
    }
  }
  // Sources and targets must have the same vector fields, so the resharding starts again later.
  if (!HasSameFields(info.config.vectors, command.to.config.vectors)) {
    if (info.resharding.has_value() && info.resharding->is_switching) {
      return MakeError(Reason::kStaleEpoch, "the collection's shards are being replaced");
    }
    AbortResharding(&info, catalog);
  }
  if (current != command.to) {
    info.config = command.to.config;
    info.config.is_replication_provisional &=
        info.config.replication_factor == current.config.replication_factor;
    for (VectorConfig& vector : info.config.vectors) {
      const VectorConfig* const old = FindPredecessor(current.config.vectors, vector);
      vector.added_version = old != nullptr ? old->added_version : catalog->map_version + 1;
    }
    info.attributes = command.to.attributes;
    ++catalog->map_version;
  }
  return CommandResult{info.id.value(), catalog->map_version};
}

StatusOr<CommandResult> Apply(const pb::SetPayloadIndex& message, Catalog* catalog) {
  VECTRON_ASSIGN_OR_RETURN(const cluster::SetPayloadIndex command, IndexChangeOf(message));
  const auto found = catalog->collections.find(command.collection);
  if (found == catalog->collections.end()) return CollectionNotFound(command.collection);
  PayloadSchema schema = found->second.payload_schema;
  if (command.index.has_value()) {
    VECTRON_RETURN_IF_ERROR(PutPayloadIndex(command.field, *command.index, &schema));
  } else {
    schema.erase(command.field);
  }
  // A no-op does not need a new map version.
  if (schema != found->second.payload_schema) {
    found->second.payload_schema = std::move(schema);
    ++catalog->map_version;
  }
  return CommandResult{found->second.id.value(), catalog->map_version};
}

// Pointers to a group's membership in the catalog.
struct GroupMembers {
  uint64_t* conf_version = nullptr;
  std::vector<ShardReplica>* replicas = nullptr;  // null: no such group
  // Null for the placement group.
  std::vector<ShardReplica>* read_replicas = nullptr;
  cluster::CollectionInfo* collection = nullptr;
};

GroupMembers FindGroup(GroupId group, Catalog* catalog) {
  if (group == kPlacementGroup) {
    return {&catalog->placement.conf_version, &catalog->placement.replicas};
  }
  GroupMembers found;
  for (auto& entry : catalog->collections) {
    ForEachShard(&entry.second, [&](cluster::ShardInfo& shard) {
      if (GroupOf(shard.id) != group) return;
      found = {&shard.epoch.conf_version, &shard.replicas, &shard.read_replicas, &entry.second};
    });
  }
  return found;
}

// Promotes the group's joining replicas and tombstones its leaving ones. Returns false if
// `completion` is stale or changes nothing.
bool CompleteChange(const pb::CompletedChange& completion, Catalog* catalog) {
  const GroupId id(completion.group());
  const GroupMembers group = FindGroup(id, catalog);
  if (group.replicas == nullptr || *group.conf_version != completion.conf_version()) return false;
  std::vector<ShardReplica> members;
  for (ShardReplica replica : *group.replicas) {
    if (replica.state == ReplicaState::kLeaving) {
      AddTombstone(id, replica, catalog);
      continue;
    }
    replica.state = ReplicaState::kMember;
    members.push_back(replica);
  }
  if (members == *group.replicas) return false;
  *group.replicas = std::move(members);
  return true;
}

bool CanHost(GroupId group, NodeId node, const std::vector<ShardReplica>& replicas,
             const Catalog& catalog) {
  const auto found = catalog.nodes.find(node);
  if (found == catalog.nodes.end() || found->second.state != NodeState::kUp) return false;
  const cluster::Roles& roles = found->second.roles;
  if (!(group == kPlacementGroup ? roles.placement : roles.worker)) return false;
  const auto is_on_node = [&](const auto& replica) { return replica.node == node; };
  if (std::any_of(replicas.begin(), replicas.end(), is_on_node)) return false;
  // A node hosts at most one replica of a group, so its previous replica must be deleted first.
  const auto tombstone_entry = catalog.tombstones.lower_bound({group, ReplicaId(), NodeId()});
  for (auto it = tombstone_entry; it != catalog.tombstones.end() && it->group == group; ++it) {
    if (it->node == node) return false;
  }
  return true;
}

// Returns false, and changes nothing, if `change` is stale or invalid.
bool ApplyReplicaChange(const pb::ReplicaChange& change, Catalog* catalog) {
  const GroupId group_id(change.group());
  const GroupMembers group = FindGroup(group_id, catalog);
  if (group.replicas == nullptr || *group.conf_version != change.conf_version()) return false;
  if (IsEmpty(change) || (group.read_replicas == nullptr && !change.add_read_nodes().empty()))
    return false;
  std::vector<ShardReplica> read_replicas;
  if (group.read_replicas != nullptr) read_replicas = *group.read_replicas;
  std::vector<ShardReplica> replicas = *group.replicas;
  // Returns false if the replica does not exist or is already in that state.
  const auto set_leaving = [&](ReplicaId id, bool is_leaving) {
    const auto found = std::find_if(replicas.begin(), replicas.end(),
                                    [&](const auto& r) { return r.replica == id; });
    if (found == replicas.end() || (found->state == ReplicaState::kLeaving) == is_leaving)
      return false;
    found->state = is_leaving ? ReplicaState::kLeaving : ReplicaState::kMember;
    return true;
  };
  for (const ReplicaId id : IdsOf<ReplicaId>(change.remove_replicas())) {
    if (!set_leaving(id, true)) return false;
  }
  for (const ReplicaId id : IdsOf<ReplicaId>(change.keep_replicas())) {
    if (!set_leaving(id, false)) return false;
  }
  ReplicaId next = catalog->next_replica;
  for (const ShardReplica& replica : replicas) {
    next = std::max(next, ReplicaId(replica.replica.value() + 1));
  }
  const auto allocate = [&](NodeId node) {
    return ShardReplica{std::exchange(next, ReplicaId(next.value() + 1)), node,
                        ReplicaState::kJoining};
  };
  for (const NodeId node : IdsOf<NodeId>(change.add_nodes())) {
    if (!CanHost(group_id, node, replicas, *catalog)) return false;
    const auto promoted =
        std::find_if(read_replicas.begin(), read_replicas.end(),
                     [node](const auto& replica) { return replica.node == node; });
    if (promoted == read_replicas.end()) {
      replicas.push_back(allocate(node));
      continue;
    }
    replicas.push_back({promoted->replica, node, ReplicaState::kJoining});
    read_replicas.erase(promoted);
  }
  for (const NodeId node : IdsOf<NodeId>(change.add_read_nodes())) {
    if (!CanHost(group_id, node, replicas, *catalog) ||
        !CanHost(group_id, node, read_replicas, *catalog)) {
      return false;
    }
    read_replicas.push_back(allocate(node));
  }
  const auto remaining_count =
      std::count_if(replicas.begin(), replicas.end(),
                    [](const auto& replica) { return replica.state != ReplicaState::kLeaving; });
  if (remaining_count == 0 || remaining_count > kReplicationFactorMax ||
      replicas.size() > kGroupReplicasMax) {
    return false;
  }
  *group.replicas = std::move(replicas);
  if (group.read_replicas != nullptr) group.read_replicas->clear();
  for (ShardReplica& replica : read_replicas) {
    const auto is_in = [&](const google::protobuf::RepeatedField<uint64_t>& ids) {
      return std::ranges::contains(ids, replica.replica.value());
    };
    if (is_in(change.caught_up_read_replicas())) replica.state = ReplicaState::kMember;
    is_in(change.remove_read_replicas()) ? AddTombstone(group_id, replica, catalog)
                                         : group.read_replicas->push_back(replica);
  }
  ++*group.conf_version;
  catalog->next_replica = next;
  return true;
}

StatusOr<CommandResult> Apply(const pb::ChangePlacementGroup& command, Catalog* catalog) {
  if (GroupId(command.change().group()) != kPlacementGroup || command.size() > kPlacementSizeMax) {
    return InvalidArgument("invalid change to the placement group");
  }
  if (!ApplyReplicaChange(command.change(), catalog)) {
    return MakeError(Reason::kStaleEpoch, "the placement group's membership changed concurrently");
  }
  catalog->placement_size = command.size();
  return CommandResult{0, ++catalog->map_version};
}

// Returns false, and changes nothing, if `command` is stale or invalid.
bool StartResharding(const pb::BeginResharding& command, Catalog* catalog) {
  const auto found = catalog->collections.find(command.collection());
  if (found == catalog->collections.end()) return false;
  cluster::CollectionInfo& info = found->second;
  const std::vector<ShardId> sources = IdsOf<ShardId>(command.sources());
  const auto first =
      std::search(info.shards.begin(), info.shards.end(), sources.begin(), sources.end(),
                  [](const auto& shard, ShardId id) { return shard.id == id; });
  if (info.resharding.has_value() || info.pending_change_scope != FenceScope::kNone ||
      info.fence_version() != command.fence_version() ||
      info.requested_shard_count != command.requested_shard_count() || sources.empty() ||
      first == info.shards.end() || command.start_index() == 0) {
    return false;
  }
  const HashRange range{first->range.first, first[std::ssize(sources) - 1].range.last};
  std::vector<HashRange> ranges;
  for (const pb::HashRange& part : command.ranges()) ranges.push_back({part.first(), part.last()});
  if (!IsPartitionOf(ranges, range) || command.placements_size() != command.ranges_size() ||
      !CheckPlacements(command.placements(), info.config, *catalog).ok()) {
    return false;
  }
  info.resharding = cluster::Resharding{sources, {}};
  for (int i = 0; i < command.placements_size(); ++i) {
    cluster::ShardInfo& target = info.resharding->targets.emplace_back(
        AllocateShard(info.id, ranges[i], command.placements(i), catalog));
    target.fence = first->fence;
    target.start_index = LogIndex(command.start_index());
  }
  return true;
}

// Once the collection has the requested shards, makes their number its minimum.
void SettleShardCount(cluster::CollectionInfo* info) {
  if (info->resharding.has_value() || info->shards.size() != info->requested_shard_count) return;
  const std::vector<HashRange> ranges = SplitHashSpace(info->requested_shard_count);
  for (size_t i = 0; i < ranges.size(); ++i) {
    if (info->shards[i].range != ranges[i]) return;
  }
  info->config.shard_count = std::exchange(info->requested_shard_count, 0);
}

// Returns false, and changes nothing, if `command` is stale or invalid.
bool TakeReshardingStep(const pb::AdvanceResharding& command, Catalog* catalog) {
  const StatusOr<ReshardingStep> step = StepOf(command);
  const auto found = catalog->collections.find(command.collection());
  if (!step.ok() || found == catalog->collections.end()) return false;
  cluster::CollectionInfo& info = found->second;
  if (!info.IsTarget(ShardId(command.first_target())) ||
      info.resharding->is_switching != (*step == ReshardingStep::kPublish)) {
    return false;
  }
  if (*step == ReshardingStep::kSwitch) {
    info.resharding->is_switching = true;
  } else if (*step == ReshardingStep::kAbort) {
    AbortResharding(&info, catalog);
  } else {
    for (const ShardId source : info.resharding->sources)
      AddTombstones(*info.FindShard(source), catalog);
    info.ReplaceSourcesWithTargets();
  }
  SettleShardCount(&info);
  return true;
}

StatusOr<CommandResult> Apply(const pb::RequestShardCount& command, Catalog* catalog) {
  const auto found = catalog->collections.find(command.collection());
  if (found == catalog->collections.end()) return CollectionNotFound(command.collection());
  if (command.shard_count() > kShardCountMax) return InvalidArgument("too many shards");
  cluster::CollectionInfo& info = found->second;
  if (std::exchange(info.requested_shard_count, command.shard_count()) != command.shard_count()) {
    AbortResharding(&info, catalog);
    SettleShardCount(&info);
    ++catalog->map_version;
  }
  return CommandResult{info.id.value(), catalog->map_version};
}

StatusOr<CommandResult> Apply(const pb::UpdateReplicas& command, Catalog* catalog) {
  bool has_updates = false;
  for (const pb::CompletedChange& completion : command.completed())
    has_updates |= CompleteChange(completion, catalog);
  for (const pb::Tombstone& message : command.destroyed()) {
    VECTRON_ASSIGN_OR_RETURN(const auto tombstone, FromProto<cluster::Tombstone>(message));
    has_updates |= catalog->tombstones.erase(tombstone) > 0;
  }
  uint64_t applied_count = 0;
  for (const pb::ReplicaChange& change : command.changes())
    applied_count += ApplyReplicaChange(change, catalog) ? 1 : 0;
  for (const uint64_t id : command.purged()) applied_count += Purge(id, catalog) ? 1 : 0;
  for (const pb::BeginResharding& begin : command.begun())
    has_updates |= StartResharding(begin, catalog);
  for (const pb::AdvanceResharding& advance : command.advanced())
    has_updates |= TakeReshardingStep(advance, catalog);
  if (has_updates || applied_count > 0) ++catalog->map_version;
  return CommandResult{applied_count, catalog->map_version};
}

StatusOr<CommandResult> Apply(const pb::RecoverShard& command, Catalog* catalog) {
  const ShardId shard(command.shard());
  const GroupId id = GroupOf(shard);
  const GroupMembers group = FindGroup(id, catalog);
  if (group.replicas == nullptr || *group.conf_version != command.conf_version()) {
    return MakeError(Reason::kStaleEpoch,
                     fmt::format("shard {} changed concurrently", shard.value()));
  }
  std::vector<ShardReplica> copies;
  if (group.collection != nullptr) copies = group.collection->FindShard(shard)->Copies();
  // The catalog's version is part of the state that all members have at this entry.
  const bool is_enabled = IsEnabled(kEmptiedSources, catalog->cluster_version);
  if (const NodeId node(command.refill_node()); node != NodeId()) {
    const bool is_abandoned = std::all_of(copies.begin(), copies.end(), [&](const auto& copy) {
      return catalog->nodes.at(copy.node).state == NodeState::kRemoved;
    });
    if (copies.empty() ||
        !(CanStartEmpty(*group.collection, shard) || (is_enabled && is_abandoned)) ||
        !CanHost(id, node, is_enabled ? std::vector<ShardReplica>() : copies, *catalog)) {
      return MakeError(Reason::kStaleEpoch, "the resharding changed concurrently");
    }
    for (const ShardReplica& replica : copies) AddTombstone(id, replica, catalog);
    KeepRemovedReplicas(id, group.collection->id, catalog);
    *group.replicas = {{AllocateReplicaId(catalog), node}};
    group.read_replicas->clear();
    *group.conf_version = 1;  // That of a new group.
    return CommandResult{group.replicas->front().replica.value(), ++catalog->map_version};
  }
  const auto survivor = std::find_if(copies.begin(), copies.end(), [&](const auto& replica) {
    return replica.replica == ReplicaId(command.survivor());
  });
  if (survivor == copies.end()) {
    return InvalidArgument(
        fmt::format("shard {} has no replica {}", shard.value(), command.survivor()));
  }
  // Use a new replica id, so that messages from the old group's other members are ignored.
  const ShardReplica replacement{AllocateReplicaId(catalog), survivor->node, ReplicaState::kMember,
                                 survivor->replica};
  for (const ShardReplica& replica : copies) {
    if (replica.replica != survivor->replica) AddTombstone(id, replica, catalog);
  }
  KeepRemovedReplicas(id, group.collection->id, catalog);
  *group.replicas = {replacement};
  group.read_replicas->clear();
  ++*group.conf_version;
  // From version 2 on, the planner aborts, once it knows that the survivor is not sealed.
  if (!is_enabled && group.collection->IsSource(shard)) AbortResharding(group.collection, catalog);
  return CommandResult{replacement.replica.value(), ++catalog->map_version};
}

// Copies the fields that are part of the cluster map from `newer`. The versions never decrease.
void CopyMapFields(const Catalog& newer, Catalog* catalog) {
  catalog->map_version = std::max(catalog->map_version, newer.map_version);
  catalog->cluster_version = std::max(catalog->cluster_version, newer.cluster_version);
  catalog->collections = newer.collections;
  catalog->dropped = newer.dropped;
  catalog->nodes = newer.nodes;
  catalog->placement = newer.placement;
  catalog->tombstones = newer.tombstones;
  catalog->api_keys = newer.api_keys;
  catalog->standby = newer.standby;
}

// Advances every id counter past the highest id in use, plus a safety gap. The gap covers the ids
// of deleted objects, which a cluster map does not contain.
void AdvanceIdCounters(Catalog* catalog) {
  const auto raise = [](auto* next, auto used) { *next = std::max(*next, used); };
  for (const auto& [node, info] : catalog->nodes) raise(&catalog->next_node, node);
  for (const ShardReplica& replica : catalog->placement.replicas) {
    raise(&catalog->next_replica, replica.replica);
  }
  const auto raise_beyond = [&](const cluster::CollectionInfo& info) {
    raise(&catalog->next_collection, info.id);
    for (const cluster::ShardInfo* shard : info.AllShards()) {
      raise(&catalog->next_shard, shard->id);
      for (const ShardReplica& replica : shard->Copies()) {
        raise(&catalog->next_replica, replica.replica);
      }
    }
  };
  for (const auto& [name, info] : catalog->collections) raise_beyond(info);
  for (const cluster::DroppedCollection& dropped : catalog->dropped)
    raise_beyond(dropped.collection);
  catalog->next_node = NodeId(catalog->next_node.value() + kRecoveryNodeIdGap);
  catalog->next_collection = CollectionId(catalog->next_collection.value() + kRecoveryIdGap);
  catalog->next_shard = ShardId(catalog->next_shard.value() + kRecoveryIdGap);
  catalog->next_replica = ReplicaId(catalog->next_replica.value() + kRecoveryIdGap);
}

StatusOr<CommandResult> Apply(const pb::RecoverPlacement& command, Catalog* catalog) {
  VECTRON_ASSIGN_OR_RETURN(const ShardReplica member, FromProto<ShardReplica>(command.member()));
  VECTRON_ASSIGN_OR_RETURN(const Catalog newer, CatalogFromProto(command.newer()));
  for (const ShardReplica& replica : catalog->placement.replicas) {
    if (replica.replica == member.replica) return CommandResult{0, catalog->map_version};
  }
  if (!(command.has_newer() ? newer : *catalog).nodes.contains(member.node)) {
    return InvalidArgument(fmt::format("node {} does not exist", member.node.value()));
  }
  if (command.has_newer()) {
    // The cluster id is empty if this member joined late and has received none of the log.
    if (catalog->cluster_id.empty()) catalog->cluster_id = newer.cluster_id;
    CopyMapFields(newer, catalog);
  }
  for (const NodeId node : IdsOf<NodeId>(command.lost_nodes())) {
    const auto found = catalog->nodes.find(node);
    if (found != catalog->nodes.end()) RemovePermanently(&found->second, catalog);
  }
  // The other surviving members must delete their logs. Otherwise they could still form a quorum of
  // the old group.
  for (const ShardReplica& replica : catalog->placement.replicas) {
    if (replica.node != member.node) AddTombstone(kPlacementGroup, replica, catalog);
  }
  catalog->placement = {catalog->placement.conf_version + 1, {member}};
  AdvanceIdCounters(catalog);
  RaiseClusterVersion(catalog);
  catalog->map_version += kRecoveryVersionGap;
  return CommandResult{0, catalog->map_version};
}

void RaiseShardFences(const Fence& fence, cluster::CollectionInfo* info) {
  ForEachShard(info, [&](cluster::ShardInfo& shard) { shard.fence.RaiseTo(fence); });
}

// Gives a collection the settings of `desired`, and takes it out of the catalog.
StatusOr<cluster::CollectionInfo> ExtractWithSettings(const cluster::CollectionInfo& desired,
                                                      Catalog* catalog) {
  if (const auto dropped = FindDropped(desired.id.value(), catalog);
      dropped != catalog->dropped.end()) {
    cluster::CollectionInfo info = std::move(dropped->collection);
    catalog->dropped.erase(dropped);
    AddUnderName(std::move(info), MakeStagingName(desired.id.value()), catalog);
  }
  const cluster::CollectionInfo* const found = FindById(desired.id, *catalog);
  if (found == nullptr) return CollectionNotFound(desired.config.name);
  const cluster::CollectionInfo before = *found;
  cluster::ChangeSettings change{{before.config, before.attributes},
                                 {before.config, desired.attributes}};
  change.to.config.vectors = desired.config.vectors;
  pb::ChangeSettings message;
  ToProto(change, &message);
  // It may be fenced like a collection that is being dropped, because it is also being renamed.
  catalog->collections.at(before.config.name).pending_change_scope = FenceScope::kNone;
  VECTRON_RETURN_IF_ERROR(Apply(message, catalog).status());
  cluster::CollectionInfo info =
      std::move(catalog->collections.extract(before.config.name).mapped());
  info.pending_change_scope = before.pending_change_scope;
  info.payload_schema.clear();
  for (auto [field, index] : desired.payload_schema) {
    VECTRON_RETURN_IF_ERROR(PayloadPath::Parse(field).status());
    VECTRON_RETURN_IF_ERROR(NormalizePayloadIndex(&index));
    VECTRON_RETURN_IF_ERROR(PutPayloadIndex(field, index, &info.payload_schema));
  }
  // The shards get their vector fields and their role with a fence. A fenced change raises none
  // for a staging collection, nor for one that it renames.
  if (info.config.vectors != before.config.vectors || info.is_mirror() != before.is_mirror()) {
    ++catalog->map_version;
    RaiseShardFences({catalog->map_version, catalog->map_version}, &info);
  }
  return info;
}

Status ChangeMirrors(const std::vector<cluster::CollectionInfo>& all_desired, Catalog* catalog) {
  // All leave the catalog first, so that they can swap names and aliases.
  std::vector<cluster::CollectionInfo> extracted;
  for (const cluster::CollectionInfo& desired : all_desired) {
    VECTRON_ASSIGN_OR_RETURN(extracted.emplace_back(), ExtractWithSettings(desired, catalog));
  }
  for (size_t i = 0; i < extracted.size(); ++i) {
    const std::string& name = all_desired[i].config.name;
    VECTRON_RETURN_IF_ERROR(ValidateCollectionName(name));
    if (catalog->collections.contains(name) || AliasTargetsOf(*catalog).contains(name))
      return MakeError(Reason::kCollectionExists, fmt::format("the name '{}' is taken", name));
    extracted[i].aliases = all_desired[i].aliases;
    const FenceScope pending = extracted[i].pending_change_scope;
    const bool keeps_name = extracted[i].config.name == name;
    AddUnderName(std::move(extracted[i]), name, catalog);
    if (keeps_name) catalog->collections.at(name).pending_change_scope = pending;
  }
  return OkStatus();
}

StatusOr<CommandResult> ChangeStandby(const Command& message, Catalog* catalog) {
  VECTRON_ASSIGN_OR_RETURN(const auto command,
                           FromProto<cluster::ChangeStandby>(message.change_standby()));
  if (command.standby.message.revision() != catalog->standby.message.revision() + 1)
    return MakeError(Reason::kConditionFailed, "the standby was changed concurrently");
  if (!command.drop.empty() || !command.collections.empty()) {
    Catalog changed = *catalog;
    if (!command.drop.empty()) DropIfExists(command.drop, message, &changed);
    VECTRON_RETURN_IF_ERROR(ChangeMirrors(command.collections, &changed));
    *catalog = std::move(changed);
  }
  catalog->standby = command.standby;
  return CommandResult{0, ++catalog->map_version};
}

StatusOr<CommandResult> Apply(const pb::RaiseFences& command, Catalog* catalog) {
  VECTRON_ASSIGN_OR_RETURN(const FenceScopes scopes, ScopesOf(command));
  const uint64_t version = catalog->map_version + 1;
  for (const auto& [name, scope] : scopes) {
    const auto found = catalog->collections.find(name);
    if (found == catalog->collections.end() ||
        ScopeIncludes(found->second.pending_change_scope, scope))
      continue;
    found->second.pending_change_scope = ScopeUnion(found->second.pending_change_scope, scope);
    RaiseShardFences({scope == FenceScope::kAliases ? 0 : version, version}, &found->second);
    catalog->map_version = version;
  }
  return CommandResult{0, catalog->map_version};
}

FenceVersions VersionsOf(const pb::FenceVersions& message) {
  FenceVersions fences;
  for (const auto& entry : message.entries()) fences[entry.collection()] = entry.version();
  return fences;
}

// Clears `pending_change_scope` of each collection whose fence version equals its entry in
// `fences`. Returns whether any collection had a pending change.
bool ClearPendingChanges(const FenceVersions& fences, Catalog* catalog) {
  bool cleared = false;
  for (const auto& [name, version] : fences) {
    const auto found = catalog->collections.find(name);
    if (found == catalog->collections.end() || found->second.fence_version() != version) continue;
    cleared |=
        std::exchange(found->second.pending_change_scope, FenceScope::kNone) != FenceScope::kNone;
  }
  return cleared;
}

CommandResult AbortPendingChanges(const pb::FenceVersions& fences, Catalog* catalog) {
  if (ClearPendingChanges(VersionsOf(fences), catalog)) ++catalog->map_version;
  return CommandResult{0, catalog->map_version};
}

StatusOr<CommandResult> AddApiKey(const pb::ApiKey& message, Catalog* catalog) {
  VECTRON_ASSIGN_OR_RETURN(const ApiKey key, FromProto<ApiKey>(message));
  VECTRON_RETURN_IF_ERROR(ValidateApiKey(key));
  for (const auto& [name, other] : catalog->api_keys) {
    if (other == key) return CommandResult{0, catalog->map_version};
    if (name == key.name || other.secret_hash == key.secret_hash) {
      return InvalidArgument(fmt::format("API key '{}' already exists", name));
    }
  }
  if (catalog->api_keys.size() >= kApiKeysMax) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("the cluster has reached its limit of {} API keys, including "
                                 "expired ones: revoke those that are no longer needed",
                                 kApiKeysMax));
  }
  catalog->api_keys.emplace(key.name, key);
  return CommandResult{0, ++catalog->map_version};
}

StatusOr<CommandResult> RemoveApiKey(const std::string& name, Catalog* catalog) {
  if (catalog->api_keys.erase(name) == 0) {
    return InvalidArgument(fmt::format("API key '{}' does not exist", name));
  }
  return CommandResult{0, ++catalog->map_version};
}

StatusOr<CommandResult> ApplyBody(const Command& command, Catalog* catalog) {
  switch (command.command_case()) {
    case Command::kInitCluster:
      return Apply(command.init_cluster(), catalog);
    case Command::kRegisterNode:
      return Apply(command.register_node(), catalog);
    case Command::kSetNodeState:
      return Apply(command.set_node_state(), catalog);
    case Command::kCreateCollection:
      return Apply(command.create_collection(), command.time_ms(), catalog);
    case Command::kDropCollection:
      return DropIfExists(command.drop_collection().name(), command, catalog);
    case Command::kRenameCollection:
      return Apply(command.rename_collection(), catalog);
    case Command::kUndeleteCollection:
      return Apply(command.undelete_collection(), catalog);
    case Command::kCloneCollection:
      return Apply(command.clone_collection(), command.time_ms(), catalog);
    case Command::kPublishCollection:
      return Publish(command, catalog);
    case Command::kChangeStandby:
      return ChangeStandby(command, catalog);
    case Command::kChangeSettings:
      return Apply(command.change_settings(), catalog);
    case Command::kChangeAliases:
      return Apply(command.change_aliases(), catalog);
    case Command::kSetPayloadIndex:
      return Apply(command.set_payload_index(), catalog);
    case Command::kSetReplicationFactor:
      return Apply(command.set_replication_factor(), catalog);
    case Command::kRequestShardCount:
      return Apply(command.request_shard_count(), catalog);
    case Command::kCreateApiKey:
      return AddApiKey(command.create_api_key(), catalog);
    case Command::kRevokeApiKey:
      return RemoveApiKey(command.revoke_api_key(), catalog);
    case Command::kRaiseFences:
      return Apply(command.raise_fences(), catalog);
    case Command::kAbortChanges:
      return AbortPendingChanges(command.abort_changes(), catalog);
    case Command::kChangePlacementGroup:
      return Apply(command.change_placement_group(), catalog);
    case Command::kUpdateReplicas:
      return Apply(command.update_replicas(), catalog);
    case Command::kRecoverShard:
      return Apply(command.recover_shard(), catalog);
    case Command::kRecoverPlacement:
      return Apply(command.recover_placement(), catalog);
    case Command::COMMAND_NOT_SET:
      break;
  }
  return Corruption("the catalog's command is malformed");
}

}  // namespace

bool IsEmpty(const pb::ReplicaChange& change) {
  return change.add_nodes().empty() && change.remove_replicas().empty() &&
         change.keep_replicas().empty() && change.add_read_nodes().empty() &&
         change.remove_read_replicas().empty() && change.caught_up_read_replicas().empty();
}

StatusOr<CommandResult> ApplyCommand(const Command& command, Catalog* catalog) {
  if (!command.has_enforced_fences()) return ApplyBody(command, catalog);
  Catalog changed = *catalog;
  VECTRON_ASSIGN_OR_RETURN(const CommandResult result, ApplyBody(command, &changed));
  const FenceScopes scopes = RequiredFences(*catalog, changed);
  VECTRON_ASSIGN_OR_RETURN(const FenceVersions required_fences,
                           CheckFencesRaised(scopes, *catalog));
  if (required_fences != VersionsOf(command.enforced_fences())) {
    return MakeError(Reason::kStaleEpoch,
                     "the fences required by the change are no longer the enforced ones");
  }
  ClearPendingChanges(required_fences, &changed);
  for (const auto& [name, scope] : scopes) {
    // While the placement driver is down, gateways may use a map in which the settings change is
    // still pending. Raise the fence again so that shards reject requests routed with that map.
    if (!ScopeIncludes(scope, FenceScope::kSettings)) continue;
    if (catalog->collections.at(name).pending_change_scope == FenceScope::kAll) continue;
    RaiseShardFences({changed.map_version, changed.map_version}, &changed.collections.at(name));
  }
  *catalog = std::move(changed);
  return result;
}

Status CollectionExistsError(const CollectionConfig& config, const CollectionConfig& existing) {
  CollectionConfig desired = config;
  if (desired.shard_count == 0) desired.shard_count = existing.shard_count;
  if (desired.replication_factor == 0) desired.replication_factor = existing.replication_factor;
  desired.is_replication_provisional = existing.is_replication_provisional;
  return MakeError(Reason::kCollectionExists,
                   fmt::format("collection '{}' already exists with {} settings", config.name,
                               desired == existing ? "the same" : "different"));
}

Status RequireIndexSettings(const cluster::CollectionSettings& settings, const Catalog& catalog) {
  VECTRON_RETURN_IF_ERROR(RequireVectorFeatures(settings.config.vectors, catalog.cluster_version));
  return RequireSettings(settings.attributes.declared.hnsw_config(), catalog.cluster_version);
}

uint32_t DefaultReplicationFactor(const Catalog& catalog) {
  const auto workers =
      std::count_if(catalog.nodes.begin(), catalog.nodes.end(), [](const auto& node) {
        return node.second.roles.worker && node.second.state != NodeState::kRemoved;
      });
  return workers >= 3 ? 3 : 1;
}

cluster::ClusterMapPtr MakeClusterMap(const Catalog& catalog) {
  auto map = std::make_shared<cluster::ClusterMap>();
  map->version = catalog.map_version;
  map->cluster_id = catalog.cluster_id;
  map->cluster_version = catalog.cluster_version;
  map->collections.reserve(catalog.collections.size());
  for (const auto& [name, info] : catalog.collections) map->collections.emplace(name, info);
  for (const auto& [node, info] : catalog.nodes) map->nodes.push_back(info);
  map->dropped = catalog.dropped;
  map->standby = catalog.standby;
  map->placement = catalog.placement;
  map->tombstones.assign(catalog.tombstones.begin(), catalog.tombstones.end());
  for (const auto& [name, key] : catalog.api_keys) map->api_keys.emplace(key.secret_hash, key);
  return map;
}

bool CanStartEmpty(const cluster::CollectionInfo& collection, ShardId shard) {
  return collection.IsTarget(shard) ||
         (collection.IsSource(shard) && collection.resharding->is_switching);
}

Catalog CatalogFromMap(const cluster::ClusterMap& map) {
  Catalog catalog;
  catalog.map_version = map.version;
  catalog.cluster_id = map.cluster_id;
  catalog.cluster_version = map.cluster_version;
  catalog.collections.insert(map.collections.begin(), map.collections.end());
  for (const NodeInfo& info : map.nodes) catalog.nodes.emplace(info.node, info);
  catalog.dropped = map.dropped;
  catalog.standby = map.standby;
  catalog.placement = map.placement;
  catalog.tombstones.insert(map.tombstones.begin(), map.tombstones.end());
  for (const auto& [hash, key] : map.api_keys) catalog.api_keys.emplace(key.name, key);
  return catalog;
}

}  // namespace vectron::placement
