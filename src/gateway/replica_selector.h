#pragma once

#include <absl/container/flat_hash_map.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/random.h"
#include "cluster/placement_api.h"

namespace vectron::gateway {

// Chooses the replica that a read tries first (ADR 68).
//
// A call to another node costs about as much CPU time as a small search, so a read prefers the
// local replica. For shards without a local replica, each request ranks the nodes at random and
// prefers the replica on the highest-ranked node. All shards of the request use the same ranking,
// so their calls go to only a few nodes and can share network packets and ReadIndex round trips.
//
// While the preferred node is busy (see kBusyLatency), reads are spread over all replicas instead.
// If the busy node is the local one, a read goes to a remote node only if that node responds much
// faster. When all nodes are equally busy, remote calls would only add to the load.
//
// A replica with a large backlog of unindexed data must scan it for every search, so reads avoid it
// while another replica has none. Only an expensive search causes a check of its replica's backlog.
//
// Thread-safe.
class ReplicaSelector {
 public:
  // A node whose average read takes this long counts as busy.
  static constexpr Duration kBusyLatency = std::chrono::milliseconds(10);
  // A node that has not served a read for this long is sent one read as a probe, regardless of its
  // average latency.
  static constexpr Duration kProbeInterval = std::chrono::milliseconds(250);
  // A replica with more unindexed vectors or payloads than this counts as indexing. It is twice the
  // backlog at which a leader delays writes, so replicas that keep up with a load stay below it.
  static constexpr uint64_t kIndexingBacklogMin = 65'536;
  // The work (base/budget.h) of a few graph searches, or of a scan of 4 MiB.
  static constexpr uint64_t kExpensiveSearchWork = 131'072;
  // A replica's backlog is checked at most this often, and the result is used for this long.
  static constexpr Duration kBacklogCheckInterval = std::chrono::seconds(1);
  static constexpr Duration kBacklogLifetime = std::chrono::seconds(5);

  ReplicaSelector(NodeId self, uint64_t seed) : self_(self), random_(seed) {}

  // Returns a seed that defines a random ranking of the nodes, to be used for all shards of one
  // request.
  uint64_t NewRankingSeed();
  // Returns an index for ShardInfo::copy. The shard must have a replica. Avoids replicas that are
  // still joining the shard, because they may not have its data yet.
  size_t Choose(const cluster::ShardInfo& shard, uint64_t ranking_seed, TimePoint now);
  // Records a read on `node`, whether it succeeded or not.
  void RecordLatency(NodeId node, TimePoint sent, TimePoint now);
  // Call when the replica on `node` has done `work_used` for a search. Returns the nodes whose
  // statistics of the shard the caller should request, and pass to RecordBacklog.
  std::vector<NodeId> TakeDueChecks(const cluster::ShardInfo& shard, NodeId node,
                                    uint64_t work_used, TimePoint now);
  void RecordBacklog(ShardId shard, NodeId node, const ShardStats& stats, TimePoint requested_at);

 private:
  struct NodeLoad {
    Duration latency{0};  // Exponentially weighted moving average.
    TimePoint probe_due;
    bool is_probing = false;  // The next sample replaces the average.
  };

  struct Backlog {
    TimePoint check_due;
    TimePoint indexing_until;
  };

  bool IsIndexing(ShardId shard, NodeId node, TimePoint now) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  size_t Preferred(const cluster::ShardInfo& shard, uint64_t ranking_seed, TimePoint now) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const NodeId self_;
  Mutex mutex_;
  Random random_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<NodeId, NodeLoad> loads_ ABSL_GUARDED_BY(mutex_);
  // Only the replicas that were checked recently, so this is usually empty.
  absl::flat_hash_map<std::pair<ShardId, NodeId>, Backlog> backlogs_ ABSL_GUARDED_BY(mutex_);
  TimePoint backlog_cleanup_due_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::gateway
