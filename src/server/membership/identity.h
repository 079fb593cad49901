#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/runtime.h"
#include "cluster/placement_api.h"
#include "server/membership/bootstrap.h"

namespace vectron::server {

// The identity of a node, stored in the data directory's `identity` file from its first start.
struct Identity {
  // The random id of the data directory; 0 for a stateless gateway, whose identity is never saved.
  StoreId store;
  // The node id and cluster id; 0 and empty until the node belongs to a cluster.
  NodeId node;
  std::string cluster_id;  // see ClusterIdOfCopy
  // The node's ServeConfig::advertised(). Empty until the first start.
  std::string address;
  // The initial members that this node voted for during bootstrap (bootstrap.h); empty if it joined
  // an existing cluster.
  std::vector<Peer> initial_members;

  // Whether the placement group (the Raft group that stores the cluster's metadata) has been
  // bootstrapped. The bootstrap is never repeated, even if data is lost later.
  bool is_bootstrapped = false;
  // This node's replica in the placement group, or 0 if it has none.
  ReplicaId placement_replica;
  // The cluster's nodes as of the latest cluster map, used to find them again after a restart.
  std::vector<Peer> last_seen_nodes;
  // The cluster version in the latest cluster map, or 0 if unknown. It determines the newest
  // on-disk formats that the data directory may contain.
  ClusterVersion cluster_version = 0;

  const std::vector<Peer>& known_nodes() const {
    return last_seen_nodes.empty() ? initial_members : last_seen_nodes;
  }
  // A node that has joined a cluster knows no nodes until its first cluster map.
  bool has_peers() const {
    return known_nodes().empty() ? node != NodeId() : known_nodes().size() > 1;
  }

  bool operator==(const Identity&) const = default;
};

// A cluster that runs on copies of another cluster's data directories has the id ORIGIN/NAME, where
// ORIGIN is the id of the original cluster and NAME is the name that the operator gave the copy
// (ADR 56). Nodes identify themselves to each other by the whole id. The copied data (the cluster's
// metadata and the shards) still contains only ORIGIN.
//
// ClusterIdOfCopy returns ORIGIN/NAME, or ORIGIN if `name` is empty. OriginalClusterId returns
// ORIGIN. Both accept the id of an original or of a copy.
std::string ClusterIdOfCopy(std::string_view cluster_id, std::string_view name);
std::string OriginalClusterId(std::string_view cluster_id);

bool HasIdentity(const std::string& dir);
// Reads the identity file. Errors: CORRUPTION, also if it is missing, and INCOMPATIBLE_FORMAT.
StatusOr<Identity> LoadIdentity(const std::string& dir);
// Like LoadIdentity, but creates the file with a new store id if the node is new.
StatusOr<Identity> LoadOrCreateIdentity(const std::string& dir, Runtime* runtime);
// Writes the identity file atomically and durably.
Status SaveIdentity(const std::string& dir, const Identity& identity);

// Converts peers to cluster map entries. Fields that Peer lacks keep their defaults.
std::vector<cluster::NodeInfo> NodesOf(const std::vector<Peer>& peers);

}  // namespace vectron::server
