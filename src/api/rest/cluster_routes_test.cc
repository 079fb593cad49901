#include "api/rest/testing/rest_fixture.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api::rest {
namespace {

using testing::HasSubstr;
using testing::MatchesRegex;

class ClusterRoutesTest : public RestFixture {
 protected:
  using Status = cluster::ClusterStatus;
  using Replica = v1::GroupStatus::Replica;

  static Replica* AddReplica(v1::GroupStatus* group, uint64_t node,
                             v1::MemberState state = v1::MEMBER_STATE_MEMBER) {
    Replica* replica = group->add_replicas();
    replica->set_node_id(node);
    replica->set_state(state);
    replica->set_live(true);
    return replica;
  }

  // Returns a cluster of three nodes. Node 1 is the local node. Node 2 leads the placement group,
  // which is the Raft group that stores the cluster's metadata.
  static Status Cluster() {
    Status status;
    v1::GroupStatus* group = status.add_groups();
    group->set_leader_node_id(2);
    group->set_term(7);
    for (uint64_t id = 1; id <= 3; ++id) {
      v1::WorkerStatus* node = status.add_workers();
      node->set_node_id(id);
      node->set_internal_address(fmt::format("10.0.0.{}:6335", id));
      node->set_state(v1::WORKER_STATE_UP);
      node->set_alive(true);
      AddReplica(group, id);
    }
    group->mutable_replicas(1)->set_applied_index(41);
    return status;
  }

  static v1::GroupStatus* AddShard(Status* status, uint64_t id, const char* collection = "c") {
    v1::GroupStatus* group = status->add_groups();
    group->set_collection(collection);
    group->set_shard_id(id);
    group->set_leader_node_id(2);
    return group;
  }
};

TEST_F(ClusterRoutesTest, StandaloneNodeReportsClusterDisabled) {
  EXPECT_EQ(Result("GET", "/cluster"), R"({"status":"disabled"})");
}

TEST_F(ClusterRoutesTest, ReportsPeersAndRaftState) {
  Status status = Cluster();
  status.mutable_workers(2)->set_state(v1::WORKER_STATE_REMOVED);
  // Node 4 has no address. A node loses its address when another node registers with the same one.
  status.add_workers()->set_node_id(4);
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

  status.mutable_groups(0)->mutable_replicas()->DeleteSubrange(0, 1);
  status.mutable_groups(0)->clear_leader_node_id();
  gateway_.SetClusterStatus(status);
  EXPECT_THAT(Result("GET", "/cluster"),
              HasSubstr(R"("leader":null,"role":null,"is_voter":false})"));
  EXPECT_EQ(Error("GET", "/cluster?x=1").substr(0, 3), "400");
}

TEST_F(ClusterRoutesTest, ReportsShardLocationsAndTransfers) {
  Status status = Cluster();
  v1::GroupStatus* moving = AddShard(&status, 16);
  AddReplica(moving, 1, v1::MEMBER_STATE_LEAVING)->set_point_count(12);
  AddReplica(moving, 2);
  AddReplica(moving, 3, v1::MEMBER_STATE_JOINING);
  v1::GroupStatus* growing = AddShard(&status, 17);
  AddReplica(growing, 2);
  AddReplica(growing, 3, v1::MEMBER_STATE_JOINING)->set_live(false);
  AddReplica(AddShard(&status, 18, "other"), 1);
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
  v1::WorkerStatus* first = status.mutable_workers(0);
  first->set_http_address("10.0.0.1:6333");
  for (const v1::Role role : {v1::ROLE_PLACEMENT, v1::ROLE_WORKER, v1::ROLE_GATEWAY}) {
    first->add_roles(role);
  }
  for (int i = 0; i < 2; ++i) {
    v1::Stats* stats = first->add_replicas()->mutable_stats();
    stats->set_index_bytes(5);
    stats->set_store_bytes(7);
  }
  v1::WorkerStatus* second = status.mutable_workers(1);
  second->set_state(v1::WORKER_STATE_DRAINING);
  second->add_roles(v1::ROLE_WORKER);
  second->set_alive(false);
  status.mutable_workers(2)->set_state(v1::WORKER_STATE_REMOVED);
  status.mutable_groups(0)->Clear();
  status.mutable_groups(0)->set_replica_count(3);
  v1::GroupStatus* shard = AddShard(&status, 16);
  shard->set_replica_count(2);
  shard->set_blocked_reason("no spare node");
  Replica* joining = AddReplica(shard, 1, v1::MEMBER_STATE_JOINING);
  joining->set_lag(4);
  joining->set_point_count(9);
  Replica* failed = AddReplica(shard, 2);
  failed->set_live(false);
  failed->set_failure("corrupt");
  status.set_placement_error("no quorum");
  gateway_.SetClusterStatus(status);
  EXPECT_EQ(
      Result("GET", "/cluster/status"),
      R"({"node_id":1,"placement_error":"no quorum","nodes":[)"
      R"({"node_id":1,"http_address":"10.0.0.1:6333","roles":["placement","worker","gateway"],)"
      R"("state":"up","alive":true,"index_bytes":10,"store_bytes":14},)"
      R"({"node_id":2,"http_address":"","roles":["worker"],)"
      R"("state":"draining","alive":false,"index_bytes":0,"store_bytes":0}],)"
      R"("groups":[{"replica_count":3,"replicas":[],"read_replicas":[]},)"
      R"({"collection":"c","shard_id":16,"leader_node_id":2,"blocked_reason":"no spare node",)"
      R"("replica_count":2,"replicas":[)"
      R"({"node_id":1,"state":"joining","live":true,"lag":4,"point_count":9},)"
      R"({"node_id":2,"state":"member","live":false,"lag":0,"point_count":0,)"
      R"("failure":"corrupt"}],"read_replicas":[]}],"reshardings":[],"advice":[]})");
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
