#include "cli/admin/operation_progress.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <initializer_list>

#include "base/error.h"
#include "cli/admin/testing/cluster_builder.h"

namespace vectron::cli {
namespace {

using ::testing::HasSubstr;

// Replicas are written as {node id, state}, where the state is 'm' (member), 'j' (joining) or 'l'
// (leaving). AddShard takes the replicas of a shard. MakeClusterStatus takes the replicas of the
// placement group, the Raft group that stores the cluster's metadata.

std::string MessageOf(const StatusOr<OperationProgress>& progress) {
  return std::string(progress.status().message());
}

TEST(OperationProgressTest, MoveCompletesWhenTargetIsMemberAndSourceIsRemoved) {
  v1::ChangeClusterRequest change;
  change.mutable_move_replica()->set_shard_id(16);
  change.mutable_move_replica()->set_from_node_id(1);
  change.mutable_move_replica()->set_to_node_id(4);
  EXPECT_TRUE(IsLongRunning(change));

  v1::ClusterStatusResponse status = MakeClusterStatus({{1, 'm'}, {2, 'm'}, {3, 'm'}});
  AddShard(16, "c", {{1, 'l'}, {2, 'm'}, {3, 'm'}, {4, 'j'}}, &status)
      ->set_blocked_reason("waiting for node 4");
  const auto progress = GetOperationProgress(change, status);
  ASSERT_TRUE(progress.ok()) << progress.status();
  EXPECT_EQ(progress->replicas_left, 1u);
  EXPECT_EQ(progress->blocked_reason, "shard 16 of 'c': waiting for node 4");

  status = MakeClusterStatus({{1, 'm'}});
  AddShard(16, "c", {{2, 'm'}, {3, 'm'}, {4, 'm'}}, &status);
  EXPECT_EQ(GetOperationProgress(change, status)->replicas_left, 0u);

  // Node 4 died, so the replica went to node 5 instead.
  status = MakeClusterStatus({{1, 'm'}});
  AddShard(16, "c", {{2, 'm'}, {3, 'm'}, {5, 'm'}}, &status);
  EXPECT_THAT(MessageOf(GetOperationProgress(change, status)), HasSubstr("node 4 failed"));
  EXPECT_THAT(MessageOf(GetOperationProgress(change, MakeClusterStatus({{1, 'm'}}))),
              HasSubstr("was dropped"));
}

TEST(OperationProgressTest, DrainCompletesWhenNodeHasNoReplicas) {
  v1::ChangeClusterRequest change;
  change.mutable_drain_node()->set_node_id(2);
  v1::ClusterStatusResponse status = MakeClusterStatus({{1, 'm'}, {2, 'l'}, {3, 'j'}});
  AddShard(16, "c", {{1, 'm'}, {2, 'm'}}, &status);
  AddShard(17, "c", {{1, 'm'}, {3, 'm'}}, &status);
  status.mutable_workers(1)->set_state(v1::WORKER_STATE_DRAINING);
  EXPECT_EQ(GetOperationProgress(change, status)->replicas_left, 2u);
  status.mutable_workers(1)->set_state(v1::WORKER_STATE_UP);
  EXPECT_THAT(MessageOf(GetOperationProgress(change, status)), HasSubstr("undrain"));

  status = MakeClusterStatus({{1, 'm'}});
  AddShard(17, "c", {{1, 'm'}, {3, 'm'}}, &status);
  status.mutable_workers(1)->set_state(v1::WORKER_STATE_DRAINING);
  EXPECT_EQ(GetOperationProgress(change, status)->replicas_left, 0u);
}

TEST(OperationProgressTest, ReplicationChangeCountsReplicasToAddAndRemove) {
  v1::ChangeClusterRequest change;
  change.mutable_set_replication_factor()->set_collection("c");
  change.mutable_set_replication_factor()->set_replication_factor(3);
  v1::ClusterStatusResponse status = MakeClusterStatus({{1, 'm'}});
  AddShard(16, "c", {{1, 'm'}}, &status)->set_replica_count(3);
  AddShard(17, "c", {{1, 'm'}, {2, 'j'}, {3, 'j'}}, &status)->set_replica_count(3);
  AddShard(18, "c", {{1, 'm'}, {2, 'm'}, {3, 'm'}}, &status)->set_replica_count(3);
  AddShard(19, "other", {{1, 'm'}}, &status)->set_replica_count(3);
  EXPECT_EQ(GetOperationProgress(change, status)->replicas_left, 4u);

  change.mutable_set_replication_factor()->set_replication_factor(1);
  EXPECT_THAT(MessageOf(GetOperationProgress(change, status)),
              HasSubstr("replication factor of collection 'c' to 3"));
  status = MakeClusterStatus({{1, 'm'}});
  AddShard(16, "c", {{1, 'm'}, {2, 'm'}, {3, 'm'}}, &status)->set_replica_count(1);
  AddShard(17, "c", {{1, 'm'}, {2, 'l'}, {3, 'l'}}, &status)->set_replica_count(1);
  EXPECT_EQ(GetOperationProgress(change, status)->replicas_left, 4u);
  EXPECT_EQ(ReasonOf(GetOperationProgress(change, MakeClusterStatus({{1, 'm'}})).status()),
            Reason::kCollectionNotFound);
}

TEST(OperationProgressTest, TracksPlacementMembershipChanges) {
  v1::ChangeClusterRequest change;
  change.mutable_add_placement_member()->set_node_id(2);
  EXPECT_EQ(GetOperationProgress(change, MakeClusterStatus({{1, 'm'}, {2, 'j'}}))->replicas_left,
            1u);
  EXPECT_EQ(GetOperationProgress(change, MakeClusterStatus({{1, 'm'}, {2, 'm'}}))->replicas_left,
            0u);
  EXPECT_THAT(MessageOf(GetOperationProgress(change, MakeClusterStatus({{1, 'm'}}))),
              HasSubstr("no longer being added to the placement group"));
  change.mutable_remove_placement_member()->set_node_id(2);
  EXPECT_EQ(GetOperationProgress(change, MakeClusterStatus({{1, 'm'}, {2, 'l'}}))->replicas_left,
            1u);
  EXPECT_EQ(GetOperationProgress(change, MakeClusterStatus({{1, 'm'}}))->replicas_left, 0u);
  EXPECT_THAT(MessageOf(GetOperationProgress(change, MakeClusterStatus({{1, 'm'}, {2, 'm'}}))),
              HasSubstr("again"));
  // An older server version does not include Raft groups in its status response.
  EXPECT_EQ(ReasonOf(GetOperationProgress(change, {}).status()), Reason::kUnsupported);
}

}  // namespace
}  // namespace vectron::cli
