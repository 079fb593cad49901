#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"
#include "model/collection.h"
#include "vectron/internal/placement.pb.h"

namespace vectron::placement {

namespace pb = ::vectron::internal::placement;

// The default and the maximum size of the placement group, the Raft group that replicates the
// Catalog. Unless an operator has chosen a size, the group grows to the default size when enough
// nodes are available.
inline constexpr uint32_t kPlacementSizeDefault = 3;
inline constexpr uint32_t kPlacementSizeMax = 7;

// The placement driver's replicated state: the collections and nodes that exist, and the desired
// placement of every replica. Only ApplyCommand modifies it, so members of the placement group that
// have applied the same log have equal catalogs. Ids are never reused.
struct Catalog {
  std::string cluster_id;  // empty until the cluster is initialized
  // The version of the cluster map, which is the part of the catalog that gateways and workers see.
  // Incremented by every change to that part.
  uint64_t map_version = 0;
  NodeId next_node{1};
  CollectionId next_collection{1};
  ShardId next_shard = kFirstShardId;
  ReplicaId next_replica{1};  // one counter for all Raft groups
  std::map<std::string, cluster::CollectionInfo> collections;
  std::vector<cluster::DroppedCollection> dropped;  // in the order of their drops
  std::map<NodeId, cluster::NodeInfo> nodes;        // includes removed nodes, which cannot rejoin
  cluster::PlacementGroup placement;
  // The desired size of the placement group; 0 means kPlacementSizeDefault.
  uint32_t placement_size = 0;
  std::set<cluster::Tombstone> tombstones;  // removed replicas that their nodes must still delete
  // The latest generation (version counter) that each node reported for its data directory. Used to
  // detect stale copies of the directory. Not part of the cluster map.
  std::map<NodeId, cluster::StoreGeneration> generations;
  // The highest feature version that all non-removed nodes support. It never decreases.
  ClusterVersion cluster_version = 1;
  std::map<std::string, ApiKey> api_keys;  // keyed by name
  cluster::StandbyState standby;

  bool operator==(const Catalog&) const = default;
};

// An entry of the placement group's Raft log. The proposing leader puts all nondeterministic input
// (time, scheduler choices, node liveness) into it. placement.proto describes the kinds of command,
// and commands.h builds them.
using Command = pb::Command;

// The values of pb::AdvanceResharding::step. model/resharding.h describes the steps.
enum class ReshardingStep : uint8_t { kSwitch = 1, kPublish = 2, kAbort = 3 };

// Whether `change` neither adds, removes nor modifies a replica.
bool IsEmpty(const pb::ReplicaChange& change);

// If a majority of the placement group is lost, the lost members may have allocated ids in log
// entries that the surviving members never received. To avoid reusing those ids, recovery skips
// kRecoveryIdGap collection, shard and replica ids, kRecoveryNodeIdGap node ids, and
// kRecoveryVersionGap map versions.
inline constexpr uint64_t kRecoveryIdGap = 1'000'000;
inline constexpr uint64_t kRecoveryNodeIdGap = 1'000;

// A collection's fence is the minimum cluster map version that its shards accept in a request.
// A metadata change that would invalidate cached cluster maps takes three steps:
// 1. RaiseFences marks the change as pending and raises the fences of the affected collections.
// 2. The placement driver waits until the shards of those collections have applied the new fences.
// 3. The change is committed with `enforced_fences` set, or abandoned with AbortChanges.
//
// FenceScopes and FenceVersions are keyed by collection name.
using FenceScopes = std::map<std::string, FenceScope>;
using FenceVersions = std::map<std::string, uint64_t>;

struct CommandResult {
  // The id of the registered node or of the created or dropped collection, or the number of replica
  // changes and purges applied; 0 if none.
  uint64_t id = 0;
  uint64_t map_version = 0;  // the first version that reflects the command

  bool operator==(const CommandResult&) const = default;
};

// Applies `command` deterministically, without I/O. On error, `catalog` is unchanged. Errors:
// - COLLECTION_EXISTS, COLLECTION_NOT_FOUND, LIMIT_EXCEEDED.
// - INVALID_ARGUMENT, for example if a registering node belongs to another cluster, was removed,
//   has a stale copy of its data directory, uses another node's address, or does not support the
//   cluster version.
// - STALE_EPOCH if the state that the command was based on has changed. The caller should replan.
// - INTERNAL if InitCluster has not been applied.
// - CORRUPTION, but never for a command that DecodeCommand has accepted.
StatusOr<CommandResult> ApplyCommand(const Command& command, Catalog* catalog);

// Builds the COLLECTION_EXISTS error for creating `config` when `existing` has the same name. When
// comparing the settings, a shard_count or replication_factor of 0 matches any value.
Status CollectionExistsError(const CollectionConfig& config, const CollectionConfig& existing);

// Returns UNSUPPORTED if `settings` uses an index setting that the cluster version does not enable.
// Call it before proposing a command, never while applying one.
Status RequireIndexSettings(const cluster::CollectionSettings& settings, const Catalog& catalog);

// The replication factor of a collection that does not specify one. Draining workers count, because
// a drain is usually temporary.
uint32_t DefaultReplicationFactor(const Catalog& catalog);

// Whether other shards have the shard's points: the sources of a target, which feed it once more,
// or the targets of a switching source.
bool CanStartEmpty(const cluster::CollectionInfo& collection, ShardId shard);

// Extracts the part of the catalog that gateways and workers need.
cluster::ClusterMapPtr MakeClusterMap(const Catalog& catalog);
// The inverse of MakeClusterMap. The fields that a map lacks keep their defaults.
Catalog CatalogFromMap(const cluster::ClusterMap& map);

}  // namespace vectron::placement
