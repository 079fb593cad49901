#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "common/collection.h"
#include "common/error.h"
#include "common/ids.h"
#include "rpc/placement_api.h"

namespace vectron::placement {

// Members of placement: as many where there are processes for it, unless an operator chose; and
// at most.
inline constexpr uint32_t kPlacementSizeDefault = 3;
inline constexpr uint32_t kPlacementSizeMax = 7;

// The placement driver's replicated state: what exists and where it shall be. A value;
// it changes by ApplyCommand alone, so every replica of the placement group that has
// applied the same log has the same one. Ids are never used twice.
struct Catalog {
  std::string cluster_id;  // empty: the cluster is not initialised yet
  // Grows with every change that routing or workers could notice.
  uint64_t map_version = 0;
  NodeId next_node{1};
  CollectionId next_collection{1};
  ShardId next_shard = kFirstShardId;
  ReplicaId next_replica{1};  // of all groups
  std::map<std::string, rpc::CollectionInfo> collections;
  std::map<NodeId, rpc::NodeInfo> nodes;  // with those removed, which never come back
  rpc::PlacementGroup placement;
  // How many members placement shall have; 0: kPlacementSizeDefault.
  uint32_t placement_size = 0;
  std::set<rpc::Tombstone> tombstones;
  // The newest that each node's data directory was at. Not a part of the map.
  std::map<NodeId, rpc::StoreGeneration> generations;

  bool operator==(const Catalog&) const = default;
};

// Commands, as the log has them. Everything that varies (time, choices of the
// scheduler, who is alive) is in the command, put there by the leader that proposes it.

struct InitCluster {
  std::string cluster_id;
  // Its first nodes, with their ids. Placement begins in as many of them as `member_count` says, as
  // replicas 1, 2 and so on.
  std::vector<rpc::NodeInfo> founders;
  uint32_t member_count = 1;

  bool operator==(const InitCluster&) const = default;
};

struct RegisterNode {
  rpc::NodeInfo info;      // node 0: the one that its store has, or a new one
  std::string cluster_id;  // empty: not known yet
  // Is silent, and gives up its internal address if that is the same; for good if nothing is lost
  // with it (else its store may come back, at another address).
  NodeId silent;
  bool remove_silent = false;
  rpc::StoreGeneration generation = {};

  bool operator==(const RegisterNode&) const = default;
};

struct SetNodeState {
  NodeId node;
  rpc::NodeState state = rpc::NodeState::kUp;
  // The map that the decision was made by; 0: any.
  uint64_t map_version = 0;

  bool operator==(const SetNodeState&) const = default;
};

struct CreateCollection {
  CollectionConfig config;
  // The workers that get a replica, one list a shard, in the order of the ranges; fewer than
  // the replication factor where there are not so many.
  std::vector<std::vector<NodeId>> placements;
  rpc::CollectionNotes notes = {};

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

// Who shall be a member of a group from now on.
struct ReplicaChange {
  GroupId group;
  uint64_t conf_version = 0;  // that it starts from
  std::vector<NodeId> add;    // each gets a new replica
  std::vector<ReplicaId> remove;
  std::vector<ReplicaId> keep = {};  // that were to leave, and are members again

  bool operator==(const ReplicaChange&) const = default;
};

// An operator's: unlike what the scheduler wants, it is refused where it does not fit.
struct ChangePlacement {
  ReplicaChange change;
  uint32_t size = 0;  // Catalog::placement_size

  bool operator==(const ChangePlacement&) const = default;
};

// A group's members are those that conf_version asked for.
struct Settlement {
  GroupId group;
  uint64_t conf_version = 0;

  bool operator==(const Settlement&) const = default;
};

// What the scheduler wants, and what it heard of. Each part is done if it still fits: one that
// comes late, or twice, changes nothing.
struct UpdateReplicas {
  std::vector<Settlement> settled;
  std::vector<rpc::Tombstone> destroyed;
  std::vector<ReplicaChange> changes;

  bool empty() const { return settled.empty() && destroyed.empty() && changes.empty(); }
  bool operator==(const UpdateReplicas&) const = default;
};

// Forced recovery: the survivor becomes a new replica, which is the shard's only member. The others
// are gone, whatever their nodes still have of them.
struct RecoverShard {
  ShardId shard;
  uint64_t conf_version = 0;  // that it was decided by
  ReplicaId survivor;

  bool operator==(const RecoverShard&) const = default;
};

// Both by collection name.
using FenceScopes = std::map<std::string, FenceScope>;
using FenceVersions = std::map<std::string, uint64_t>;

// Marks collections as changing and raises their shards' fences to the new map version.
struct RaiseFences {
  FenceScopes scopes;

  bool operator==(const RaiseFences&) const = default;
};

// Clears the marks of collections that still have these fences. The fences stay.
struct AbortChanges {
  FenceVersions fences;

  bool operator==(const AbortChanges&) const = default;
};

using rpc::ChangeAliases;
using rpc::ChangeSettings;
using rpc::SetPayloadIndex;

struct Command {
  int64_t time_ms = 0;  // wall time at the proposer
  std::variant<InitCluster, RegisterNode, SetNodeState, CreateCollection, DropCollection,
               SetReplicationFactor, ChangePlacement, UpdateReplicas, SetPayloadIndex, RecoverShard,
               ChangeSettings, ChangeAliases, RaiseFences, AbortChanges>
      body;
  // If set, the command fails with STALE_EPOCH unless these are exactly the fences that it needs;
  // success clears their collections' marks.
  std::optional<FenceVersions> enforced_fences = {};

  bool operator==(const Command&) const = default;
};

struct CommandResult {
  // The node registered, the collection created or dropped, how many ReplicaChanges were made;
  // 0: none.
  uint64_t id = 0;
  uint64_t map_version = 0;  // of the first map that shows it

  bool operator==(const CommandResult&) const = default;
};

// Carries out `command`: pure and deterministic. On an error `catalog` is as before.
// Errors: COLLECTION_EXISTS, COLLECTION_NOT_FOUND, LIMIT_EXCEEDED, INVALID_ARGUMENT (also for a
// node of another cluster, a store that was removed, an older copy of a node's data directory, an
// address that another node has), STALE_EPOCH
// (what the command was made by is no longer so: decide again), INTERNAL (no InitCluster before).
StatusOr<CommandResult> ApplyCommand(const Command& command, Catalog* catalog);

// The COLLECTION_EXISTS that a creation with `config` gets beside `existing`. A
// shard_count or replication_factor of 0 is the same as any.
Status CollectionExists(const CollectionConfig& config, const CollectionConfig& existing);

// What routing and workers need of it.
rpc::ClusterMapPtr MakeClusterMap(const Catalog& catalog);

}  // namespace vectron::placement
