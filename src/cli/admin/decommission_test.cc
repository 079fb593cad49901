#include "cli/admin/decommission.h"

#include <gtest/gtest.h>

#include "cli/admin/testing/cluster_builder.h"

namespace vectron::cli {
namespace {

// MakeClusterStatus returns five live nodes with ids 1 to 5. In replica lists, {1, 'm'} means that
// node 1 is a member of the Raft group.

TEST(DecommissionTest, SelectsStatefulSetPodsByOrdinal) {
  v1::ClusterStatusResponse status = MakeClusterStatus({{1, 'm'}});
  int index = 0;
  for (const char* address : {"db-0.p:1", "db-10.p:1", "db-2:1", "db-3-4.p:1", "db-1.p:1"}) {
    status.mutable_workers(index++)->set_internal_address(address);
  }
  // Scaling the StatefulSet "db" down to 2 pods removes db-10 and db-2, which are nodes 2 and 3.
  const DecommissionOptions scale_down{.nodes = {}, .statefulset = "db", .replicas = 2};
  EXPECT_EQ(*PlanDecommission(scale_down, status), (std::set<uint64_t>{2, 3}));
  status.mutable_workers(1)->set_state(v1::WORKER_STATE_REMOVED);
  EXPECT_EQ(*PlanDecommission(scale_down, status), (std::set<uint64_t>{3}));
  EXPECT_FALSE(PlanDecommission({{}, "other", 2}, status).ok());
  EXPECT_FALSE(PlanDecommission({{9}, ""}, status).ok());
}

TEST(DecommissionTest, RequiresEnoughLiveNodesForEveryReplica) {
  v1::ClusterStatusResponse status = MakeClusterStatus({{1, 'm'}});
  AddShard(16, "c", {{3, 'm'}, {4, 'm'}, {5, 'm'}}, &status);
  EXPECT_TRUE(PlanDecommission({{4, 5}, ""}, status).ok());
  EXPECT_FALSE(PlanDecommission({{3, 4, 5}, ""}, status).ok());
  status.mutable_workers(1)->set_alive(false);
  EXPECT_FALSE(PlanDecommission({{4, 5}, ""}, status).ok());
}

}  // namespace
}  // namespace vectron::cli
