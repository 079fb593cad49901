#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "base/error.h"
#include "cli/admin/cluster_client.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::cli {

struct DecommissionOptions {
  std::vector<uint64_t> nodes;
  // Alternative to `nodes`: selects the nodes whose host name is STATEFULSET-ORDINAL with ORDINAL
  // >= `replicas`.
  std::string statefulset;
  uint32_t replicas = 0;
  bool drain_only = false;
};

// Returns the ids of the selected nodes that are still in the cluster. Fails with INVALID_ARGUMENT
// for an unknown node or StatefulSet, or if the remaining live nodes cannot host every replica.
StatusOr<std::set<uint64_t>> PlanDecommission(const DecommissionOptions& options,
                                              const v1::ClusterStatusResponse& status);

// Drains the selected nodes, waits until they are empty and removes them from the cluster. A node
// selected by StatefulSet is removed only after its pod has stopped. Otherwise the node would exit
// on removal, and Kubernetes would keep restarting it. This function is idempotent.
Status Decommission(const AdminOptions& admin, const DecommissionOptions& options);

}  // namespace vectron::cli
