#pragma once

#include "base/error.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/placement_api.h"
#include "placement/placement.h"
#include "server/config.h"
#include "server/membership/identity.h"
#include "server/membership/peer_network.h"

// The node-level steps for recovering the placement group from a permanent loss of quorum (ADR 64).

namespace vectron::server {

// Carries out --recover-placement, if it names this node and the lost nodes have not been removed
// yet. Call after the Raft host has opened and before the placement member starts. Blocks while it
// fetches the other nodes' cluster maps. Updates and saves `identity`.
//
// Returns INVALID_ARGUMENT, without any effect, if a safety check fails or --accept-data-loss is
// missing. After any other error or a crash, call this function again to finish the recovery.
Status MaybeRecoverPlacement(const ServeConfig& config, placement::PlacementOptions options,
                             const placement::PlacementEnvironment& environment,
                             PeerNetwork* network, Identity* identity);

// Fetches the cluster maps of the other nodes, waiting at most one second. Returns the newest among
// those maps and `known`, which may be null.
cluster::ClusterMapPtr FetchNewestMap(const Identity& identity, cluster::ClusterMapPtr known,
                                      cluster::PeerChannels* channels);

// Returns INVALID_ARGUMENT if `map`, which may be null, shows that this node was removed.
Status CheckNotRemoved(const Identity& identity, const cluster::ClusterMapPtr& map);

}  // namespace vectron::server
