#pragma once

#include "base/error.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/placement_api.h"
#include "placement/placement.h"
#include "server/config.h"
#include "server/membership/identity.h"
#include "server/membership/peer_network.h"

// The steps that a starting node takes to recover the placement group from a permanent loss of
// quorum (ADR 64). The placement group is the Raft group that stores the cluster's metadata. Nodes
// cache a versioned copy of that metadata, the cluster map.

namespace vectron::server {

// Runs the recovery if --recover-placement is this node's id and the nodes in --lost-nodes have not
// been removed from the cluster yet. Call after opening `environment.host` and before starting this
// node's replica of the placement group. Blocks while it fetches the other nodes' cluster maps.
// Updates and saves `identity`.
//
// Returns INVALID_ARGUMENT, without any effect, if a safety check fails or --accept-data-loss is
// missing. After any other error or a crash, call this function again to finish the recovery.
Status MaybeRecoverPlacement(const ServeConfig& config, placement::PlacementOptions options,
                             const placement::PlacementEnvironment& environment,
                             PeerNetwork* network, Identity* identity);

// Fetches the cluster maps of the other nodes, waiting at most one second. Returns the newest one,
// or `known` if none is newer than `known`. `known` may be null.
cluster::ClusterMapPtr FetchNewestMap(const Identity& identity, cluster::ClusterMapPtr known,
                                      cluster::PeerChannels* channels);

// Returns INVALID_ARGUMENT if `map`, which may be null, shows that this node was removed.
Status CheckNotRemoved(const Identity& identity, const cluster::ClusterMapPtr& map);

}  // namespace vectron::server
