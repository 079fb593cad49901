#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"
#include "gateway/gateway.h"

// Converts the cluster status to Qdrant's JSON format. Nodes are reported as Qdrant's "peers". The
// Raft state of the placement driver, which stores the cluster metadata, is reported as Qdrant's
// consensus state. In all functions, `self` is the local node.

namespace vectron::api::rest {

// Returns the result of GET /cluster. Its "status" field is "disabled" if no node has an address
// for node-to-node traffic. `wall_ms` is the wall-clock time at which `status` was received.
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
