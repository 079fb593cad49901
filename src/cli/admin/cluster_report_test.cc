#include "cli/admin/cluster_report.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/error.h"
#include "cli/admin/group_health.h"
#include "cli/admin/testing/cluster_builder.h"

namespace vectron::cli {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// Shard 16 is healthy, shard 17 has a failed replica, and shard 18 has no leader. A replica is
// written as {node id, state}, where 'm' means member and 'j' means joining.
v1::ClusterStatusResponse UnhealthyCluster() {
  v1::ClusterStatusResponse status = MakeClusterStatus({{2, 'm'}, {1, 'm'}, {3, 'j'}});
  AddShard(16, "a", {{1, 'm'}, {2, 'm'}}, &status);
  v1::GroupStatus* degraded = AddShard(17, "a", {{2, 'm'}, {3, 'm'}}, &status);
  degraded->mutable_replicas(1)->set_live(false);
  degraded->mutable_replicas(1)->set_failure("000012.sst is corrupt");
  v1::GroupStatus* stuck = AddShard(18, "b", {{4, 'm'}, {5, 'm'}}, &status);
  stuck->clear_leader_node_id();
  stuck->set_blocked_reason("no quorum: only 1 of 2 members are alive");
  stuck->mutable_replicas(0)->set_live(false);
  return status;
}

TEST(ClusterReportTest, StatusListsUnhealthyShardsFirst) {
  const std::string text = StatusText(UnhealthyCluster());
  EXPECT_THAT(
      text, HasSubstr("2 of 3 shards are not healthy:\n  shard 18 of 'b': has no leader; node 4 is "
                      "unreachable; no quorum: only 1 of 2 members are alive\n  shard 17 of 'a': "
                      "the replica on node 3 cannot serve: 000012.sst is corrupt\n\nNODE  STATE"));
  EXPECT_THAT(text, HasSubstr("placement group (cluster metadata): node 2 (leader, term 4), node "
                              "1, node 3 (joining)\n"));

  v1::ClusterStatusResponse healthy = MakeClusterStatus({{1, 'm'}});
  AddShard(16, "a", {{1, 'm'}}, &healthy);
  healthy.mutable_workers(4)->set_state(v1::WORKER_STATE_REMOVED);
  const std::string healthy_text = StatusText(healthy);
  EXPECT_THAT(healthy_text, Not(HasSubstr("not healthy")));
  EXPECT_THAT(healthy_text, HasSubstr("not shown: 1 node that was permanently removed"));
}

TEST(ClusterReportTest, ShardsCommandListsLeastHealthyShardsFirst) {
  const v1::ClusterStatusResponse status = UnhealthyCluster();
  const auto all = ShardsText(status, "");
  ASSERT_TRUE(all.ok());
  EXPECT_LT(all->find("no leader   "), all->find("degraded   "));
  EXPECT_LT(all->find("degraded   "), all->find("healthy   "));
  EXPECT_THAT(*all, HasSubstr("00000000-ffffffff"));
  const auto one = ShardsText(status, "b");
  ASSERT_TRUE(one.ok());
  EXPECT_THAT(*one, Not(HasSubstr("'a'")));
  EXPECT_EQ(ReasonOf(ShardsText(status, "nowhere").status()), Reason::kCollectionNotFound);
  const auto json = ShardsJson(status, "b");
  ASSERT_TRUE(json.ok());
  EXPECT_THAT(*json, HasSubstr(R"("hash_last": "ffffffffffffffff")"));
  EXPECT_THAT(*json, HasSubstr(R"("condition": "no leader")"));
}

TEST(GroupHealthTest, DistinguishesMembershipChangeFromWaitingForWorkers) {
  v1::ClusterStatusResponse status;
  v1::GroupStatus* group = AddShard(16, "a", {{1, 'm'}, {2, 'j'}}, &status);
  EXPECT_EQ(HealthOf(*group).condition, Condition::kChanging);
  group->mutable_replicas(1)->set_state(v1::MEMBER_STATE_MEMBER);
  EXPECT_EQ(HealthOf(*group).condition, Condition::kHealthy);
  EXPECT_EQ(HealthOf(*group).text, "");
  group->set_replica_count(3);
  EXPECT_EQ(HealthOf(*group).text, "has 2 of 3 replicas");
  group->set_blocked_reason("has 2 of 3 replicas: 1 more worker is needed");
  EXPECT_EQ(HealthOf(*group).condition, Condition::kWaiting);
  EXPECT_EQ(HealthOf(*group).text, "has 2 of 3 replicas: 1 more worker is needed");
}

}  // namespace
}  // namespace vectron::cli
