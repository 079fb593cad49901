#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/metrics.h"
#include "base/runtime.h"
#include "cluster/placement_api.h"
#include "consensus/host.h"

namespace vectron::placement {

// How many of a new cluster's initial nodes form the placement group (the placement driver's Raft
// group). Always odd (or 0), because a group of 2n members tolerates no more failures than a group
// of 2n - 1. Nodes with the placement role must come first in `initial_members`.
inline size_t InitialPlacementSize(const std::vector<cluster::NodeInfo>& initial_members) {
  const auto eligible =
      std::count_if(initial_members.begin(), initial_members.end(),
                    [](const cluster::NodeInfo& info) { return info.roles.placement; });
  return eligible >= 5 ? 5 : eligible >= 3 ? 3 : eligible >= 1 ? 1 : 0;
}

struct PlacementOptions {
  std::string dir;  // for the catalog checkpoint; created if missing
  NodeId node;      // this node
  // This node's replica id in the placement group, as recorded in the cluster map or the Raft log.
  ReplicaId self{1};
  // The initial members of a new cluster; must be identical on all of them. The first
  // InitialPlacementSize() nodes form the placement group, as replicas 1, 2 and so on. Ignored once
  // a log exists. Empty if this member joins an existing group.
  std::vector<cluster::NodeInfo> initial_members;
  // The id for a new cluster; must be identical on all initial members. Empty means random.
  std::string cluster_id;

  // A node without a heartbeat for this long gets no new replicas.
  std::chrono::milliseconds worker_alive_timeout{5000};
  // A node without a heartbeat for this long has its replicas replaced.
  std::chrono::milliseconds repair_after{30'000};
  // Before some metadata changes commit, each affected shard must confirm a fence: that it now
  // rejects requests based on an older cluster map (see fencing.h). This is how long a change waits
  // for that confirmation from a shard that has no leader.
  std::chrono::milliseconds fence_timeout{5000};
  // How long a dropped collection can be undeleted. With 0, its data is deleted at once.
  std::chrono::seconds dropped_retention{0};
  size_t watcher_count_max = 4096;  // pending WatchMap calls
  // In-flight collection creates, drops and admin commands.
  size_t pending_change_count_max = 1024;
  size_t collection_count_max = 10'000;
  uint32_t default_replication_factor = 0;  // 0: derived from the number of workers
  size_t replicas_per_worker_max = 4096;
};

// The pointers are not owned, and their targets must outlive the Placement object.
struct PlacementEnvironment {
  Runtime* runtime = nullptr;
  consensus::Host* host = nullptr;
  MetricsRegistry* metrics = nullptr;
  // Fetches the store id (the id of the data directory) of the node at an internal address. If
  // null, new nodes are admitted without checking that they are reachable.
  std::function<void(const std::string& address, Deadline deadline, Callback<StoreId> done)>
      fetch_store_id = {};
};

// One member of the placement driver. Runs kPlacementGroup on the given Raft host, maintains the
// catalog (the cluster metadata), assigns shard replicas to workers and tracks liveness through
// heartbeats. Thread-safe. Callbacks may run on the caller's thread, a Raft host thread or the
// driver's own thread.
//
// Every member serves GetMap and WatchMap. Only the leader serves the other calls; followers fail
// them with NOT_LEADER and a leader hint. While there is no leader, calls wait until their
// deadline.
//
// Start the Host, Placement and Worker in that order, and stop them in reverse.
class Placement : public cluster::PlacementApi {
 public:
  // Loads the catalog checkpoint and starts the Raft group. Calls are accepted immediately and wait
  // for a leader until their deadline. Errors: CORRUPTION (naming the file), INCOMPATIBLE_FORMAT.
  static StatusOr<std::unique_ptr<Placement>> Start(const PlacementOptions& options,
                                                    const PlacementEnvironment& environment);

  // Deletes the state of a member that was removed from the placement group (it has a tombstone in
  // the cluster map). The member must be stopped. Idempotent. Must succeed before this node can
  // host a new member.
  static Status Destroy(const std::string& dir, consensus::Host* host);

  // Fails pending calls with SHUTTING_DOWN or OUTCOME_UNKNOWN, stops the group and writes a
  // checkpoint. Idempotent, but only one thread may call it. The destructor does the same but skips
  // the checkpoint.
  virtual void Stop() = 0;
};

}  // namespace vectron::placement
