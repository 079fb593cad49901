#pragma once

#include <string>
#include <vector>

#include "cmd/cluster/formation.h"
#include "common/error.h"
#include "common/ids.h"
#include "rpc/placement_api.h"

namespace vectron::cmd {

// Which process a data directory is, kept in its file `identity` from the first start on.
struct Identity {
  StoreId store;  // random; 0 for a stateless gateway, whose identity is never saved
  // Of the cluster that it belongs to; 0 and empty until it does.
  NodeId node;
  std::string cluster_id;
  // With whom it founds that cluster, or is about to; empty if it joined.
  std::vector<Peer> founders;

  // It has begun what a founder begins: that happens once, whatever is lost later.
  bool has_founded = false;
  // Its member of placement's group; 0: none.
  ReplicaId placement_replica;
  // The cluster's processes, as they were when this one last heard: to find them again.
  std::vector<Peer> neighbours;

  const std::vector<Peer>& known_nodes() const {
    return neighbours.empty() ? founders : neighbours;
  }

  bool operator==(const Identity&) const = default;
};

bool HasIdentity(const std::string& dir);
// Reads it; makes it where there is none yet, with a new store. CORRUPTION, INCOMPATIBLE_FORMAT.
StatusOr<Identity> LoadIdentity(const std::string& dir);
// Durable when it returns.
Status SaveIdentity(const std::string& dir, const Identity& identity);

// As the cluster's map would have them, as far as it is known here.
std::vector<rpc::NodeInfo> NodesOf(const std::vector<Peer>& peers);

}  // namespace vectron::cmd
