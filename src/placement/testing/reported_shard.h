#pragma once

#include <chrono>
#include <cstdint>
#include <vector>

#include "placement/cluster_view.h"
#include "placement/liveness.h"
#include "placement/testing/catalog_fixture.h"
#include "placement/testing/simulated_cluster.h"

namespace vectron::placement::testing {

// A cluster with one shard, whose copy number N is replica N on node N. The test chooses what each
// copy reports. A node that has reported nothing is down, except for node 1, the leader.
class ReportedShard {
 public:
  ReportedShard(const std::vector<cluster::ReplicaState>& voters, size_t read_replica_count) {
    SimulatedCluster cluster({});
    for (size_t i = 0; i < voters.size() + read_replica_count; ++i) cluster.AddNode();
    cluster.Create(Config("c", 1, 1));
    catalog_ = cluster.catalog();
    cluster::ShardInfo& shard = catalog_.collections.at("c").shards.front();
    shard.replicas.clear();
    for (uint64_t n = 1; n <= voters.size() + read_replica_count; ++n) {
      n <= voters.size() ? shard.replicas.push_back({ReplicaId(n), NodeId(n), voters[n - 1]})
                         : shard.read_replicas.push_back({ReplicaId(n), NodeId(n)});
    }
    id_ = shard.id;
    liveness_.Reset(kNow - std::chrono::minutes(1));
  }

  void Report(uint64_t copy, cluster::ReplicaReport report) {
    report.shard = id_;
    report.replica = ReplicaId(copy);
    cluster::HeartbeatRequest request;
    request.node = NodeId(copy);
    request.replicas = {report};
    liveness_.OnHeartbeat(request, kNow);
  }
  ClusterView View() const { return {catalog_, liveness_, kNow, {NodeId(1), Term(1)}, {}}; }

 private:
  static constexpr TimePoint kNow = TimePoint() + std::chrono::hours(1);

  Catalog catalog_;
  ShardId id_;
  Liveness liveness_{std::chrono::seconds(5)};
};

}  // namespace vectron::placement::testing
