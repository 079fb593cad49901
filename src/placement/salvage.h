#pragma once

#include <string>

#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"
#include "consensus/log/log_store.h"

// Offline repair of a catalog that has no intact replica (`vectron admin salvage`).

namespace vectron::placement {

// Returns the cluster map in the checkpoint in `dir` plus the entries of `log`, if replica `self`
// can start from them. Otherwise returns null.
cluster::ClusterMapPtr LoadIntactMap(const std::string& dir, const consensus::LogStore& log,
                                     ReplicaId self);

// Returns the map that SalvageCatalog would start from. Has the same arguments and errors.
StatusOr<cluster::ClusterMapPtr> FindNewestMap(const std::string& dir, const std::string& new_dir,
                                               const consensus::LogStore* log,
                                               const cluster::ClusterMapPtr& cached_map);

struct SalvagedCatalog {
  // As it was before the damage, as far as that is known.
  cluster::ClusterMapPtr map;
  // The new checkpoint's index, and the only member of the placement group in that checkpoint.
  LogIndex applied;
  ReplicaId member;
};

// Writes a checkpoint into the new directory `new_dir`, from the newer of two sources: the
// checkpoint in `dir` plus the entries of `log` up to the first lost one, and `cached_map`. As in
// an unsafe recovery (ADR 64), `node` becomes the only member of the placement group. With
// `remove_other_nodes`, it also becomes the only member of each shard, which starts empty if it has
// no copy. `log` and `cached_map` may be null. Returns CORRUPTION if neither source is usable.
StatusOr<SalvagedCatalog> SalvageCatalog(const std::string& dir, const std::string& new_dir,
                                         const consensus::LogStore* log,
                                         const cluster::ClusterMapPtr& cached_map, NodeId node,
                                         bool remove_other_nodes);

}  // namespace vectron::placement
