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

  // Returns a cluster of three nodes. Node 1 is the local node. Node 2 leads the placement group,
  // which is the Raft group that stores the cluster's metadata.
  static Status Cluster() {
    Status status;
    for (uint64_t id = 1; id <= 3; ++id) {
      Status::Node& node = status.nodes.emplace_back();
      node.info.node = NodeId(id);
      node.info.addresses.internal = fmt::format("10.0.0.{}:6335", id);
      node.alive = true;
    }
    Status::Group& group = status.groups.emplace_back();
    group.group = kPlacementGroup;
    group.leader = NodeId(2);
    group.term = Term(7);
    group.replicas = {ReplicaOnNode(1), ReplicaOnNode(2), ReplicaOnNode(3)};
    group.replicas[1].applied = LogIndex(41);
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
  // Node 4 has no address. A node loses its address when another node registers with the same one.
  status.nodes.emplace_back().info.node = NodeId(4);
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

TEST_F(ClusterRoutesTest, StatusReportsNodesLeadersAndLag) {
  Status status = Cluster();
  status.nodes[0].info.addresses.http = "10.0.0.1:6333";
  status.nodes[0].replicas.resize(2, {.stats = {.index_bytes = 5, .store_bytes = 7}});
  status.nodes[1].info.state = cluster::NodeState::kDraining;
  status.nodes[1].info.roles = {.placement = false, .worker = true, .gateway = false};
  status.nodes[1].alive = false;
  status.nodes[2].info.state = cluster::NodeState::kRemoved;
  status.groups[0] = {.group = kPlacementGroup, .replica_count = 3};
  Status::Group& shard = status.groups.emplace_back(
      Shard(16, {ReplicaOnNode(1, ReplicaState::kJoining), ReplicaOnNode(2)}));
  shard.replica_count = 2;
  shard.blocked_reason = "no spare node";
  shard.replicas[0].lag = 4;
  shard.replicas[0].point_count = 9;
  shard.replicas[1].live = false;
  shard.replicas[1].failure = "corrupt";
  status.placement_error = "no quorum";
  gateway_.SetClusterStatus(status);
  EXPECT_EQ(
      Result("GET", "/cluster/status"),
      R"({"node_id":1,"placement_error":"no quorum","nodes":[)"
      R"({"node_id":1,"http_address":"10.0.0.1:6333","roles":["placement","worker","gateway"],)"
      R"("state":"up","alive":true,"index_bytes":10,"store_bytes":14},)"
      R"({"node_id":2,"http_address":"","roles":["worker"],)"
      R"("state":"draining","alive":false,"index_bytes":0,"store_bytes":0}],)"
      R"("groups":[{"replica_count":3,"replicas":[]},)"
      R"({"collection":"c","shard_id":16,"leader_node_id":2,"blocked_reason":"no spare node",)"
      R"("replica_count":2,"replicas":[)"
      R"({"node_id":1,"state":"joining","live":true,"lag":4,"point_count":9},)"
      R"({"node_id":2,"state":"member","live":false,"lag":0,"point_count":0,)"
      R"("failure":"corrupt"}]}]})");
}

// The web console's tests (tests/console) cover successful drains and moves on a real cluster.
TEST_F(ClusterRoutesTest, DrainAndMoveRejectInvalidRequests) {
  for (const char* id : {"x", "-1", "1x", "18446744073709551616"}) {
    EXPECT_THAT(Error("PUT", fmt::format("/cluster/nodes/{}/drain", id)),
                HasSubstr("must be an unsigned integer"));
  }
  EXPECT_EQ(Do("POST", "/cluster/nodes/1/drain").status, 405);
  EXPECT_THAT(Error("POST", "/cluster/shards/16/move", R"({"from_node_id":1})"),
              HasSubstr("'to_node_id' is missing"));
  EXPECT_THAT(Error("POST", "/cluster/shards/16/move", R"({"to":1})"), HasSubstr("unknown field"));
}

}  // namespace
}  // namespace vectron::api::rest
