#pragma once

#include <string>

#include "base/error.h"
#include "base/mutex.h"
#include "cluster/placement_api.h"

namespace vectron::server {

// A node caches the latest cluster map (the nodes, collections and replica locations) in the file
// `map` in its data directory. If the placement driver is unreachable at startup, the node uses the
// cached map. On a single node, it is also the second copy of the catalog that a salvage needs.
// Losing the file is not an error.

// Returns null if the file is missing or unreadable.
cluster::ClusterMapPtr LoadCachedMap(const std::string& dir);
Status SaveCachedMap(const std::string& dir, const cluster::ClusterMapPtr& map);

// That file in a running node. Thread-safe.
class CachedMapFile {
 public:
  explicit CachedMapFile(std::string dir);

  // What the file held at startup, or null.
  const cluster::ClusterMapPtr& initial() const { return initial_; }
  // Writes `map`, unless that or a newer one was saved. Blocks. An error is only logged, because a
  // node with a full disk must still be able to drop a collection.
  void Save(const cluster::ClusterMapPtr& map);

 private:
  const std::string dir_;
  const cluster::ClusterMapPtr initial_;
  Mutex mutex_;
  uint64_t saved_version_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::server
