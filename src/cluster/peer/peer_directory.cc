#include "cluster/peer/peer_directory.h"

#include <utility>

namespace vectron::cluster {

void PeerDirectory::Update(const std::vector<NodeInfo>& nodes) {
  std::map<NodeId, NodeInfo> update;
  for (const NodeInfo& node : nodes) update.emplace(node.node, node);
  MutexLock lock(mutex_);
  // `nodes` comes from the cluster map (the cluster's replicated metadata), which may still list a
  // node's old address after a call to OverrideAddress. Keep applying each override until the
  // cluster map lists a new address for the node or no longer lists the node.
  std::erase_if(address_overrides_, [&](const auto& entry) {
    const auto node = update.find(entry.first);
    if (node == update.end()) return true;
    std::string& address = node->second.addresses.internal;
    // An empty address does not count as new. The cluster map clears a node's address when another
    // node starts to use it, and leaves it empty until the first node reports its new address.
    if (!address.empty() && address != entry.second.from) return true;
    address = entry.second.to;
    return false;
  });
  if (nodes_ == update) return;
  nodes_ = std::move(update);
  version_.fetch_add(1, std::memory_order_release);
}

void PeerDirectory::Set(const NodeInfo& node) {
  MutexLock lock(mutex_);
  NodeInfo& entry = nodes_[node.node];
  if (entry == node) return;
  entry = node;
  version_.fetch_add(1, std::memory_order_release);
}

bool PeerDirectory::OverrideAddress(NodeId node, StoreId store,
                                    const std::string& internal_address) {
  MutexLock lock(mutex_);
  const auto it = nodes_.find(node);
  if (it == nodes_.end() || it->second.store != store) return false;
  std::string& address = it->second.addresses.internal;
  if (address == internal_address) return false;
  address_overrides_.try_emplace(node, AddressOverride{address, {}}).first->second.to =
      internal_address;
  address = internal_address;
  version_.fetch_add(1, std::memory_order_release);
  return true;
}

std::optional<NodeInfo> PeerDirectory::Find(NodeId node) const {
  MutexLock lock(mutex_);
  const auto found = nodes_.find(node);
  if (found == nodes_.end()) return std::nullopt;
  return found->second;
}

std::vector<NodeInfo> PeerDirectory::All() const {
  MutexLock lock(mutex_);
  std::vector<NodeInfo> all;
  all.reserve(nodes_.size());
  for (const auto& [id, node] : nodes_) all.push_back(node);
  return all;
}

}  // namespace vectron::cluster
