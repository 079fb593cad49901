#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/ids.h"
#include "cluster/placement_api.h"
#include "placement/catalog.h"

// Builds the catalog's commands from typed arguments. vectron/internal/placement.proto describes
// what each command does. The proposer adds the time and, if the change needs them, the fences.

namespace vectron::placement::commands {

// The workers that get a replica: one list for each new shard, in hash range order.
using Placements = std::vector<std::vector<NodeId>>;

// Nodes.
Command InitCluster(const std::string& cluster_id, const std::vector<cluster::NodeInfo>& nodes,
                    uint32_t member_count);
Command RegisterNode(const cluster::RegisterRequest& request);
Command SetNodeState(NodeId node, cluster::NodeState state, uint64_t map_version = 0);

// Collections.
Command CreateCollection(const cluster::CollectionSettings& settings, const Placements& placements);
Command DropCollection(const std::string& name);
Command RenameCollection(const std::string& collection, const std::string& new_name);
Command UndeleteCollection(CollectionId id, const std::string& name);
Command CloneCollection(const cluster::CloneCollection& change);
Command PublishCollection(const cluster::PublishCollection& change);
Command ChangeSettings(const cluster::ChangeSettings& change);
Command ChangeAliases(const cluster::ChangeAliases& change);
Command SetPayloadIndex(const cluster::SetPayloadIndex& change);
Command SetReplicationFactor(const std::string& collection, uint32_t factor);
Command RequestShardCount(const std::string& collection, uint32_t shard_count);

// Standbys.
Command ChangeStandby(const cluster::ChangeStandby& change);

// API keys.
Command CreateApiKey(const ApiKey& key);
Command RevokeApiKey(const std::string& name);

// Fences. See CommitFencedChange.
Command RaiseFences(const FenceScopes& scopes);
Command AbortChanges(const FenceVersions& fences);
Command WithEnforcedFences(Command command, const FenceVersions& fences);

// Replicas and resharding. The last three build the parts of an UpdateReplicas.
Command ChangePlacementGroup(pb::ReplicaChange change, uint32_t size);
Command UpdateReplicas(pb::UpdateReplicas update);
pb::ReplicaChange ReplicaChange(GroupId group, uint64_t conf_version,
                                const std::vector<NodeId>& add = {},
                                const std::vector<ReplicaId>& remove = {});
pb::BeginResharding BeginResharding(const cluster::CollectionInfo& collection,
                                    const std::vector<ShardId>& sources,
                                    const std::vector<HashRange>& ranges,
                                    const Placements& placements, LogIndex start_index);
// `collection` must have a resharding in progress.
pb::AdvanceResharding AdvanceResharding(const cluster::CollectionInfo& collection,
                                        ReshardingStep step);

// Unsafe recovery. A shard continues from the data of `survivor`, or starts empty on `node`.
Command RecoverShard(const cluster::ShardInfo& shard, ReplicaId survivor);
Command RefillShard(const cluster::ShardInfo& shard, NodeId node);
// `newer_map` is null unless it is newer than the catalog of `member`.
Command RecoverPlacement(const cluster::ShardReplica& member, const std::vector<NodeId>& lost_nodes,
                         const cluster::ClusterMap* newer_map);

}  // namespace vectron::placement::commands
