#pragma once

#include <string>
#include <vector>

#include "base/ids.h"
#include "cluster/placement_api.h"
#include "worker/salvage.h"

// A *stray* replica is one whose files are on a node although its cluster map does not say so,
// because the catalog was lost or is outdated. Salvage builds the missing part of the map from
// them.

namespace vectron::server {

// Returns the replicas in `on_disk` that `map` neither lists nor marks as removed.
std::vector<worker::ReplicaKey> FindStrayReplicas(const cluster::ClusterMap& map,
                                                  std::vector<worker::ReplicaKey> on_disk);

struct StrayReplica {
  worker::ReplicaKey key;
  worker::ReplicaDescription description;
};

// Makes each of `strays`, which are sorted, the only member of its shard, on `node`. A shard that
// `map` lacks gets a new collection, `recovered-SHARD`, whose other shards are empty. Shards share
// a collection only if consecutive ids and ranges show that they were created together. Returns the
// names of the new collections.
std::vector<std::string> AdoptStrayReplicas(const std::vector<StrayReplica>& strays, NodeId node,
                                            cluster::ClusterMap* map);

}  // namespace vectron::server
