#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "cluster/placement_api.h"

namespace vectron::cluster {

// The cluster's nodes and their addresses, shared by all code that calls other nodes. Holds a copy
// of the cluster map's node list. Until the first map arrives, it holds the nodes that were learned
// in other ways. Thread-safe.
class PeerDirectory {
 public:
  // Replaces all entries.
  void Update(const std::vector<NodeInfo>& nodes);
  // Adds or replaces the entry of one node.
  void Set(const NodeInfo& node);
  // Overrides the node's address, after the node was found at a different address than the cluster
  // map lists. The override lasts until the map lists a new address for the node. Returns false and
  // does nothing if the directory already has this address, if the node is unknown, or if `store`
  // (the id of the node's data directory) does not match the node's entry.
  bool OverrideAddress(NodeId node, StoreId store, const std::string& internal_address);

  // Both methods also return nodes that have been removed from the cluster.
  std::optional<NodeInfo> Find(NodeId node) const;
  std::vector<NodeInfo> All() const;

  // The cluster version, which determines the features that nodes may use. It comes from the newest
  // cluster map, and is 0 until the first map arrives.
  ClusterVersion cluster_version() const { return cluster_version_.load(); }
  void set_cluster_version(ClusterVersion version) { cluster_version_.store(version); }

  // Increases with every change to an entry.
  uint64_t version() const { return version_.load(std::memory_order_acquire); }

 private:
  struct AddressOverride {
    std::string from;
    std::string to;
  };

  mutable Mutex mutex_;
  std::map<NodeId, NodeInfo> nodes_ ABSL_GUARDED_BY(mutex_);
  std::map<NodeId, AddressOverride> address_overrides_ ABSL_GUARDED_BY(mutex_);
  std::atomic<uint64_t> version_{1};
  std::atomic<ClusterVersion> cluster_version_{0};
};

}  // namespace vectron::cluster
