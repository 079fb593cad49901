#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "cluster/peer/peer_channels.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/peer/peer_unary_call.h"
#include "cluster/peer/placement_client.h"
#include "cluster/placement_api.h"

namespace vectron::cluster {

// Spreads the newest cluster map (the versioned cluster metadata) by pull gossip while the
// placement driver, which normally distributes it, is down. Serves the map that the PlacementClient
// has cached, and fills that cache from other nodes. A map from another node contains only
// committed changes, but may be stale. This is safe because shards reject requests that are based
// on outdated collection metadata (ADR 48). Thread-safe.
class MapExchange final : public PeerUnaryService {
 public:
  // The pointer arguments must outlive this object. Stop `channels` before destroying this object.
  // `seeds` (HOST:PORT) are polled in addition to the nodes in the directory.
  MapExchange(PeerChannels* channels, const PeerDirectory* directory, PlacementClient* placement,
              const std::vector<std::string>& seeds);

  // Returns the newest known map, or null. Also asks other nodes for a newer map, without waiting
  // for their responses. Asks a few nodes in round-robin order, or all of them if no map is known.
  ClusterMapPtr Poll();

 private:
  PeerChannels& channels_;
  const PeerDirectory& directory_;
  PlacementClient& placement_;
  std::vector<std::shared_ptr<net::ClientChannel>> seeds_;
  std::atomic<size_t> next_peer_{0};
};

// Fetches the cluster map that `node` has cached. Returns UNAVAILABLE unless that map is newer than
// `known_version`.
void FetchNewerMap(PeerChannels* channels, const NodeInfo& node, uint64_t known_version,
                   Deadline deadline, Callback<ClusterMapPtr> done);

}  // namespace vectron::cluster
