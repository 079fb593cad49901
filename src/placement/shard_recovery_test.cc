#include "placement/shard_recovery.h"

#include <gtest/gtest.h>

#include "placement/testing/reported_shard.h"

namespace vectron::placement {
namespace {

TEST(ShardRecoveryTest, DamagedVoterIsPreferredOnlyToAnIncompleteCopy) {
  testing::ReportedShard shard({cluster::ReplicaState::kMember, cluster::ReplicaState::kJoining},
                               1);
  const auto survivor = [&shard] {
    const ClusterView view = shard.View();
    const AdminPlan plan = PlanShardRecovery(view.groups().back(), true, view).value();
    return ReplicaId(plan.command.value().recover_shard().survivor());
  };
  cluster::ReplicaReport intact;
  intact.stats.point_count = 1;
  cluster::ReplicaReport damaged;
  damaged.failure = "a checksum is wrong";

  shard.Report(2, intact);
  shard.Report(1, damaged);
  EXPECT_EQ(survivor(), ReplicaId(1));
  shard.Report(3, intact);
  EXPECT_EQ(survivor(), ReplicaId(3));
  intact.is_warm = true;
  intact.stats.applied = LogIndex(9);
  shard.Report(2, intact);
  EXPECT_EQ(survivor(), ReplicaId(2));
}

}  // namespace
}  // namespace vectron::placement
