#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/ids.h"
#include "common/mutex.h"
#include "rpc/placement_api.h"

namespace vectron::rpc {

// Who the cluster's processes are and where they listen, for all that calls them: a copy of the
// map's nodes, or what is known before there is a map. Thread-safe.
class PeerDirectory {
 public:
  using NodeAddressMap = std::map<NodeId, std::string>;

  // Takes the place of all that was known.
  void Update(const std::vector<NodeInfo>& nodes);
  // Takes the place of what was known of this node.
  void Set(const NodeInfo& node);
  // Somebody found the node's process there, and not where the map says. Counts until the map says
  // something else. False if it is no news, or of a node that is not known as this store.
  bool Relocate(NodeId node, StoreId store, const std::string& internal_address);

  // Hides these addresses, whatever the map says: this may be a restored copy of a cluster whose
  // original runs there. An entry ends when the map has another address for the node. All end when
  // Relocate confirms one, which shows that the cluster has not moved.
  void Retire(NodeAddressMap addresses);
  NodeAddressMap Retired() const;

  // Also of nodes that were removed.
  std::optional<NodeInfo> Find(NodeId node) const;
  std::vector<NodeInfo> All() const;

  // Grows with every change.
  uint64_t version() const { return version_.load(std::memory_order_acquire); }

 private:
  struct Move {
    std::string from;
    std::string to;
  };

  bool IsRetired(NodeId node, const std::string& address) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  NodeInfo Visible(NodeInfo node) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable Mutex mutex_;
  NodeAddressMap retired_ ABSL_GUARDED_BY(mutex_);
  std::map<NodeId, NodeInfo> nodes_ ABSL_GUARDED_BY(mutex_);
  std::map<NodeId, Move> moves_ ABSL_GUARDED_BY(mutex_);
  std::atomic<uint64_t> version_{1};
};

}  // namespace vectron::rpc
