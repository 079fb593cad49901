#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"
#include "gateway/gateway.h"

// Formats the cluster status in Qdrant's format. Qdrant's peers correspond to nodes, and its
// consensus state to the Raft state of the placement driver. `self` is the local node.

namespace vectron::api::rest {

// Returns the result of GET /cluster. The status is "disabled" if no node has an internal address.
// `wall_ms` is the time at which the placement driver's leader reported `status`.
std::string WriteClusterInfo(const cluster::ClusterStatus& status, NodeId self, int64_t wall_ms);

// Returns the result of GET /telemetry. `started_at_ms` is the wall-clock time at which this node
// started to serve.
std::string WriteTelemetry(const cluster::ClusterStatus& status, NodeId self,
                           int64_t started_at_ms);

// Returns the result of GET /collections/{name}/cluster, or COLLECTION_NOT_FOUND.
StatusOr<std::string> WriteCollectionClusterInfo(const cluster::ClusterStatus& status, NodeId self,
                                                 std::string_view collection);

// Fetches the cluster status and passes the output of WriteCollectionClusterInfo to `done`. `name`
// may be an alias. `gateway` must outlive the call.
void ReadCollectionClusterInfo(gateway::Gateway* gateway, std::string name, Deadline deadline,
                               Callback<std::string> done);

}  // namespace vectron::api::rest
