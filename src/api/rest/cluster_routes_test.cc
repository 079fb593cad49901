#include "api/rest/testing/rest_fixture.h"

namespace vectron::api::rest {
namespace {

using cluster::ReplicaState;
using testing::HasSubstr;
using testing::MatchesRegex;

class ClusterRoutesTest : public RestFixture {
 protected:
  using Status = cluster::ClusterStatus;

  static Status::Replica ReplicaOnNode(uint64_t node, ReplicaState state = ReplicaState::kMember) {
    Status::Replica replica;
    replica.info = {ReplicaId(node), NodeId(node), state};
    replica.live = true;
    return replica;
  }

  // Returns a cluster of three nodes. Node 1 is the local node and node 2 is the leader.
  static Status Cluster() {
    Status status;
    for (uint64_t id = 1; id <= 3; ++id) {
      Status::Node& node = status.nodes.emplace_back();
      node.info.node = NodeId(id);
      node.info.addresses.internal = fmt::format("10.0.0.{}:6335", id);
      node.alive = true;
    }
    Status::Group& placement = status.groups.emplace_back();
    placement.group = kPlacementGroup;
    placement.leader = NodeId(2);
    placement.term = Term(7);
    placement.replicas = {ReplicaOnNode(1), ReplicaOnNode(2), ReplicaOnNode(3)};
    placement.replicas[1].applied = LogIndex(41);
    return status;
  }

  static Status::Group Shard(uint64_t id, std::vector<Status::Replica> replicas) {
    Status::Group group;
    group.collection = "c";
    group.group = GroupId(id);
    group.leader = NodeId(2);
    group.replicas = std::move(replicas);
    return group;
  }
};

TEST_F(ClusterRoutesTest, StandaloneNodeReportsClusterDisabled) {
  EXPECT_EQ(Result("GET", "/cluster"), R"({"status":"disabled"})");
}

TEST_F(ClusterRoutesTest, ReportsPeersAndRaftState) {
  Status status = Cluster();
  status.nodes[2].info.state = cluster::NodeState::kRemoved;
  status.nodes.emplace_back().info.node = NodeId(4);  // Another node has taken over its address.
  gateway_.SetClusterStatus(status);
  const std::string result = Result("GET", "/cluster");
  EXPECT_THAT(result,
              HasSubstr(R"({"status":"enabled","peer_id":1,"peers":{"1":{"uri":"http://10.0.0.1:)"
                        R"(6335/"},"2":{"uri":"http://10.0.0.2:6335/"}},"raft_info":{"term":7,)"
                        R"("commit":41,"pending_operations":0,"leader":2,"role":"Follower",)"
                        R"("is_voter":true},)"));
  EXPECT_THAT(result, HasSubstr(R"("message_send_failures":{}})"));
  const size_t update = result.find(R"("last_update":")") + 15;
  EXPECT_THAT(result.substr(update, 24),
              MatchesRegex("[0-9]+-[0-9]+-[0-9]+T[0-9]+:[0-9]+:[0-9]+.[0-9]+Z"));

  status.groups[0].replicas.erase(status.groups[0].replicas.begin());
  status.groups[0].leader.reset();
  gateway_.SetClusterStatus(status);
  EXPECT_THAT(Result("GET", "/cluster"),
              HasSubstr(R"("leader":null,"role":null,"is_voter":false})"));
  EXPECT_EQ(Error("GET", "/cluster?x=1").substr(0, 3), "400");
}

TEST_F(ClusterRoutesTest, ReportsShardLocationsAndTransfers) {
  Status status = Cluster();
  status.groups.push_back(Shard(16, {ReplicaOnNode(1, ReplicaState::kLeaving), ReplicaOnNode(2),
                                     ReplicaOnNode(3, ReplicaState::kJoining)}));
  status.groups.back().replicas[0].point_count = 12;
  status.groups.push_back(Shard(17, {ReplicaOnNode(2), ReplicaOnNode(3, ReplicaState::kJoining)}));
  status.groups.back().replicas[1].live = false;
  status.groups.push_back(Shard(18, {ReplicaOnNode(1)}));
  status.groups.back().collection = "other";
  gateway_.SetClusterStatus(status);
  EXPECT_EQ(Result("GET", "/collections/c/cluster"),
            R"({"peer_id":1,"shard_count":2,)"
            R"("local_shards":[{"shard_id":16,"points_count":12,"state":"Active"}],)"
            R"("remote_shards":[{"shard_id":16,"peer_id":2,"state":"Active"},)"
            R"({"shard_id":16,"peer_id":3,"state":"Partial"},)"
            R"({"shard_id":17,"peer_id":2,"state":"Active"},)"
            R"({"shard_id":17,"peer_id":3,"state":"Dead"}],)"
            R"("shard_transfers":[{"shard_id":16,"from":1,"to":3,"sync":false},)"
            R"({"shard_id":17,"from":2,"to":3,"sync":true}]})");
  EXPECT_EQ(Error("GET", "/collections/nowhere/cluster").substr(0, 3), "404");
}

}  // namespace
}  // namespace vectron::api::rest
