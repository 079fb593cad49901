#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"
#include "model/collection.h"

namespace vectron::placement {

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
  std::map<NodeId, cluster::NodeInfo> nodes;  // includes removed nodes, which cannot rejoin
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

  bool operator==(const Catalog&) const = default;
};

// The commands in the placement group's Raft log. The proposing leader puts all nondeterministic
// input (time, scheduler choices, node liveness) into the command.

struct InitCluster {
  std::string cluster_id;
  // The cluster's first nodes, with their ids. The first `member_count` of them form the placement
  // group, as replicas 1, 2 and so on.
  std::vector<cluster::NodeInfo> initial_members;
  uint32_t member_count = 1;

  bool operator==(const InitCluster&) const = default;
};

struct RegisterNode {
  // If `info.node` is 0, the node is looked up by its store id (the id of its data directory). A
  // node that is not found gets a new node id.
  cluster::NodeInfo info;
  std::string cluster_id;  // empty if the node does not know it yet
  // An unreachable node whose internal address the registering node may take over.
  NodeId displaced_node;
  // Whether to also remove `displaced_node` permanently. Set only if its data is no longer needed.
  // If it is not removed, it may register again with another address.
  bool remove_displaced = false;
  cluster::StoreGeneration generation = {};

  bool operator==(const RegisterNode&) const = default;
};

struct SetNodeState {
  NodeId node;
  cluster::NodeState state = cluster::NodeState::kUp;
  // The map version that the decision is based on; 0 means any.
  uint64_t map_version = 0;

  bool operator==(const SetNodeState&) const = default;
};

struct CreateCollection {
  CollectionConfig config;
  // The workers that get a replica: one list per shard, in hash range order. A list is shorter than
  // the replication factor if there are too few workers.
  std::vector<std::vector<NodeId>> placements;
  cluster::CollectionAttributes attributes = {};
  std::vector<HashRange> ranges = {};  // One per shard, or empty for ranges of equal size.

  bool operator==(const CreateCollection&) const = default;
};

struct DropCollection {
  std::string name;

  bool operator==(const DropCollection&) const = default;
};

struct SetReplicationFactor {
  std::string collection;
  uint32_t replication_factor = 0;

  bool operator==(const SetReplicationFactor&) const = default;
};

// A change to a group's desired membership.
struct ReplicaChange {
  GroupId group;
  uint64_t conf_version = 0;  // the version that the change is based on
  std::vector<NodeId> add;    // each gets a new replica, or has its read replica promoted
  std::vector<ReplicaId> remove;
  std::vector<ReplicaId> keep = {};  // replicas whose pending removal is cancelled
  // Read replicas. One that is removed is deleted at once, because no quorum depends on it.
  std::vector<NodeId> add_read = {};
  std::vector<ReplicaId> remove_read = {};
  std::vector<ReplicaId> caught_up_read = {};

  bool empty() const {
    return add.empty() && remove.empty() && keep.empty() && add_read.empty() &&
           remove_read.empty() && caught_up_read.empty();
  }

  bool operator==(const ReplicaChange&) const = default;
};

// An operator's change to the placement group's membership. If the change is outdated, the command
// fails. (An outdated change in UpdateReplicas is skipped without an error.)
struct ChangePlacementGroup {
  ReplicaChange change;
  uint32_t size = 0;  // the new value of Catalog::placement_size

  bool operator==(const ChangePlacementGroup&) const = default;
};

// Reports that a group has reached the membership of `conf_version`.
struct CompletedChange {
  GroupId group;
  uint64_t conf_version = 0;

  bool operator==(const CompletedChange&) const = default;
};

// Step 1 of a resharding (model/resharding.h).
struct BeginResharding {
  std::string collection;
  // The values in CollectionInfo that the decision is based on.
  uint64_t fence_version = 0;
  uint32_t requested_shard_count = 0;
  std::vector<ShardId> sources;
  // One element per target.
  std::vector<HashRange> ranges;
  std::vector<std::vector<NodeId>> placements;
  LogIndex start_index;

  bool operator==(const BeginResharding&) const = default;
};

// A later step of a resharding.
struct AdvanceResharding {
  enum class Step : uint8_t { kSwitch = 1, kPublish = 2, kAbort = 3 };

  std::string collection;
  ShardId first_target;  // Identifies the resharding.
  Step step = Step::kAbort;

  bool operator==(const AdvanceResharding&) const = default;
};

// Sets CollectionInfo::requested_shard_count. If that changes it, aborts a resharding that is not
// switching yet.
struct RequestShardCount {
  std::string collection;
  uint32_t shard_count = 0;

  bool operator==(const RequestShardCount&) const = default;
};

// A batch of the scheduler's decisions and observations. Each part is applied only if it is still
// valid, so a late or duplicate command has no effect.
struct UpdateReplicas {
  std::vector<CompletedChange> completed;
  std::vector<cluster::Tombstone> destroyed;  // tombstones whose replicas have been deleted
  std::vector<ReplicaChange> changes;
  std::vector<BeginResharding> begun = {};
  std::vector<AdvanceResharding> advanced = {};

  bool empty() const {
    return completed.empty() && destroyed.empty() && changes.empty() && begun.empty() &&
           advanced.empty();
  }
  bool operator==(const UpdateReplicas&) const = default;
};

// Unsafe recovery from quorum loss: the replica or read replica `survivor` is converted into a new
// replica that is the shard's only member. All other replicas are removed, regardless of the data
// on their nodes.
struct RecoverShard {
  ShardId shard;
  uint64_t conf_version = 0;  // the version that the decision is based on
  ReplicaId survivor;
  // Set instead of `survivor` for a shard that has lost all replicas. It starts again, empty, on
  // this node. Requires CanStartEmpty, or that the shard's nodes have all been removed.
  NodeId refill_node = {};

  bool operator==(const RecoverShard&) const = default;
};

// If a majority of the placement group is lost, the lost members may have allocated ids in log
// entries that the surviving members never received. To avoid reusing those ids, recovery skips
// kRecoveryIdGap collection, shard and replica ids, kRecoveryNodeIdGap node ids, and
// kRecoveryVersionGap map versions.
inline constexpr uint64_t kRecoveryIdGap = 1'000'000;
inline constexpr uint64_t kRecoveryNodeIdGap = 1'000;

// Unsafe recovery of the placement group (ADR 64), and the first command that the recovered group
// commits. `member` becomes the only member, and `lost_nodes` are removed permanently. It has no
// effect if `member` is already in the group.
struct RecoverPlacement {
  cluster::ShardReplica member;
  std::vector<NodeId> lost_nodes;
  // Set if recovery found a cluster map that is newer than the surviving member's catalog. Holds
  // CatalogFromMap of that map. Only the fields that a map contains are copied into the catalog.
  std::optional<Catalog> newer = {};

  bool operator==(const RecoverPlacement&) const = default;
};

// A collection's fence is the minimum cluster map version that its shards accept in a request.
// A metadata change that would invalidate cached cluster maps takes three steps:
// 1. RaiseFences marks the change as pending and raises the fences of the affected collections.
// 2. The placement driver waits until the shards of those collections have applied the new fences.
// 3. The change is committed with Command::enforced_fences set, or abandoned with AbortChanges.
//
// FenceScopes and FenceVersions are keyed by collection name.
using FenceScopes = std::map<std::string, FenceScope>;
using FenceVersions = std::map<std::string, uint64_t>;

// Marks each collection in `scopes` as having a pending change, and raises its fence to the new map
// version. The collection's shards then reject requests that were routed with an older map.
struct RaiseFences {
  FenceScopes scopes;

  bool operator==(const RaiseFences&) const = default;
};

// Clears the pending-change flag of each collection whose fence version still equals its entry in
// `fences`. Fences are not lowered.
struct AbortChanges {
  FenceVersions fences;

  bool operator==(const AbortChanges&) const = default;
};

using cluster::ChangeAliases;
using cluster::ChangeSettings;
using cluster::CreateApiKey;
using cluster::PublishCollection;
using cluster::RevokeApiKey;
using cluster::SetPayloadIndex;

struct Command {
  int64_t time_ms = 0;  // wall time at the proposer
  std::variant<InitCluster, RegisterNode, SetNodeState, CreateCollection, DropCollection,
               SetReplicationFactor, ChangePlacementGroup, UpdateReplicas, SetPayloadIndex,
               RecoverShard, ChangeSettings, ChangeAliases, RaiseFences, AbortChanges, CreateApiKey,
               RevokeApiKey, PublishCollection, RecoverPlacement, RequestShardCount>
      body;
  // The fence versions that the shards have applied. If set, the command fails with STALE_EPOCH
  // unless these are the current fence versions of the affected collections. On success, the
  // pending-change flags of those collections are cleared. A command that changes settings also
  // raises the fence a second time, so that shards reject maps that show the change as pending.
  std::optional<FenceVersions> enforced_fences = {};

  bool operator==(const Command&) const = default;
};

struct CommandResult {
  // The id of the registered node or of the created or dropped collection, or the number of replica
  // changes applied; 0 if none.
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
