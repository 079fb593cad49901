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
// of the cluster map's node list, or the nodes known before the first map arrives. Thread-safe.
class PeerDirectory {
 public:
  // Replaces all entries.
  void Update(const std::vector<NodeInfo>& nodes);
  // Adds or replaces the entry of one node.
  void Set(const NodeInfo& node);
  // Records that the node was found at a different address than the map has. The override lasts
  // until the map's address changes. Returns false if the address is unchanged, or if the node is
  // unknown or has a different store id.
  bool Relocate(NodeId node, StoreId store, const std::string& internal_address);

  // Includes removed nodes.
  std::optional<NodeInfo> Find(NodeId node) const;
  std::vector<NodeInfo> All() const;

  // The cluster version of the newest map, or 0 before the first one.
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
