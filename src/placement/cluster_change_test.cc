#include <gtest/gtest.h>

#include <algorithm>

#include "cluster/testing/admin_request.h"
#include "placement/cluster_status.h"
#include "placement/testing/placement_fixture.h"
#include "vectron/v1/vectron.pb.h"

// End-to-end tests of the placement driver: admin commands, and workers that join or leave.

namespace vectron::placement {
namespace {

using cluster::ReplicaState;
using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::Config;
using testing::DeadlineAfter;
using testing::LeaderReport;
using testing::MakeRegisterRequest;

class ClusterChangeTest : public testing::PlacementFixture {
 protected:
  void SetUp() override {
    options_.worker_alive_timeout = milliseconds(1000);
    options_.repair_after = milliseconds(2000);
    PlacementFixture::SetUp();
    ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  }

  // Returns the registration request of a worker. The worker does not run the placement driver,
  // because the fixture's fake Raft host cannot add a second member to the driver's Raft group.
  // `store` is the id of the worker's data directory.
  cluster::RegisterRequest Worker(uint64_t store, std::string address = "") {
    cluster::RegisterRequest request;
    request.store = StoreId(store);
    request.addresses.internal = std::move(address);
    request.roles.placement = false;
    return request;
  }
  NodeId Join(uint64_t store, std::string address = "") {
    const auto response = Register(Worker(store, std::move(address)));
    EXPECT_TRUE(response.ok()) << response.status();
    return response.value_or(cluster::RegisterResponse()).node;
  }

  StatusOr<uint64_t> Change(cluster::ClusterChange change, Duration timeout = seconds(10)) {
    return SyncCall<uint64_t>([&](auto done) {
      placement_->ChangeCluster(change, DeadlineAfter(timeout), std::move(done));
    });
  }
  cluster::ClusterStatus Status() {
    const auto status = SyncCall<cluster::ClusterStatus>(
        [&](auto done) { placement_->GetStatus(DeadlineAfter(seconds(10)), std::move(done)); });
    EXPECT_TRUE(status.ok()) << status.status();
    return status.value_or(cluster::ClusterStatus());
  }

  // Each of `nodes` reports the replicas that the cluster map assigns to it. `leader` reports that
  // it leads every shard that it hosts, and that these shards have reached the desired membership.
  void SendHeartbeats(const std::vector<NodeId>& nodes, NodeId leader) {
    const cluster::ClusterMapPtr map = Map();
    for (const NodeId node : nodes) {
      cluster::HeartbeatRequest request{node, map->version, {}};
      for (const auto& [name, collection] : map->collections) {
        for (const cluster::ShardInfo& shard : collection.shards) {
          for (const cluster::ShardReplica& replica : shard.replicas) {
            if (replica.node != node) continue;
            cluster::ReplicaReport report = LeaderReport(shard.id, replica.replica);
            report.is_leader = node == leader;
            report.conf_version = report.is_leader ? shard.epoch.conf_version : 0;
            report.stats.applied = LogIndex(report.is_leader ? 100 : 90);
            request.replicas.push_back(report);
          }
        }
      }
      for (const cluster::Tombstone& tombstone : map->tombstones) {
        if (tombstone.node == node) request.destroyed.push_back(tombstone);
      }
      const auto response = Heartbeat(request);
      ASSERT_TRUE(response.ok()) << response.status();
      for (const cluster::LeaderTransfer& transfer : response->transfers)
        transfers_.push_back(transfer);
    }
  }
  template <typename Condition>
  bool HeartbeatUntil(const std::vector<NodeId>& nodes, const Condition& condition) {
    for (int i = 0; i < 3000; ++i) {
      SendHeartbeats(nodes, nodes.front());
      if (condition()) return true;
      Pause(milliseconds(10));
    }
    return false;
  }
  static void Pause(Duration duration) {
    Mutex mutex;
    CondVar never_notified;
    MutexLock lock(mutex);
    never_notified.WaitFor(mutex, duration);
  }
  // The nodes that host the first shard of collection "a"; empty while its membership is changing.
  std::vector<NodeId> Members() {
    std::vector<NodeId> nodes;
    const auto map = Map();
    for (const cluster::ShardReplica& replica : map->collections.at("a").shards[0].replicas) {
      if (replica.state != ReplicaState::kMember) return {};
      nodes.push_back(replica.node);
    }
    std::sort(nodes.begin(), nodes.end());
    return nodes;
  }

  std::vector<cluster::LeaderTransfer> transfers_;
};

using Nodes = std::vector<NodeId>;

TEST_F(ClusterChangeTest, CollectionGainsReplicasWhenWorkersJoin) {
  CreateAndWait(Config("a", 1, 3));
  EXPECT_EQ(Members(), Nodes{NodeId(1)});
  const cluster::ClusterStatus status = Status();
  ASSERT_EQ(status.groups_size(), 2);
  // The placement group is not a shard, so it has no shard id or hash range.
  EXPECT_EQ(status.groups(0).shard_id(), 0u);
  EXPECT_EQ(status.groups(0).hash_last(), 0u);
  EXPECT_EQ(status.groups(0).blocked_reason(), "");
  EXPECT_EQ(status.groups(1).replica_count(), 3u);
  EXPECT_EQ(status.groups(1).blocked_reason(), "has 1 of 3 replicas: 2 more workers are needed");
  const Nodes all{NodeId(1), Join(2), Join(3)};
  EXPECT_TRUE(HeartbeatUntil(all, [&] { return Members() == all; }));
  EXPECT_EQ(Map()->collections.at("a").shards[0].epoch, (Epoch{1, 2}));
}

TEST_F(ClusterChangeTest, UnreachableWorkerIsReplaced) {
  const Nodes all{NodeId(1), Join(2), Join(3), Join(4)};
  ASSERT_TRUE(HeartbeatUntil(all, [] { return true; }));
  CreateAndWait(Config("a", 1, 3));
  const Nodes before = Members();
  const NodeId victim = before.back();
  Nodes rest = all;
  std::erase(rest, victim);
  EXPECT_TRUE(HeartbeatUntil(rest, [&] { return Members() == rest; }));
  // The tombstone remains until the node reports that it has deleted the replica.
  ASSERT_EQ(Map()->tombstones.size(), 1u);
  EXPECT_EQ(Map()->tombstones[0].node, victim);
  EXPECT_TRUE(HeartbeatUntil(all, [&] { return Map()->tombstones.empty(); }));
}

TEST_F(ClusterChangeTest, StatusShowsLeadersAndLag) {
  const Nodes all{NodeId(1), Join(2), Join(3)};
  SendHeartbeats(all, all[0]);
  CreateAndWait(Config("a", 1, 3));
  SendHeartbeats(all, all[0]);
  cluster::ClusterStatus status = Status();
  EXPECT_EQ(status.placement_leader_node_id(), 1u);
  ASSERT_EQ(status.groups_size(), 2);
  const v1::GroupStatus& shard = status.groups(1);
  EXPECT_EQ(shard.collection(), "a");
  EXPECT_EQ(shard.leader_node_id(), 1u);
  EXPECT_EQ(shard.term(), 1u);
  ASSERT_EQ(shard.replicas_size(), 3);
  for (const v1::GroupStatus::Replica& replica : shard.replicas()) {
    EXPECT_TRUE(replica.live());
    EXPECT_EQ(replica.lag(), replica.node_id() == 1 ? 0u : 10u);
  }
  ASSERT_EQ(status.workers_size(), 3);
  EXPECT_EQ(status.workers(2).replicas_size(), 1);
}

TEST_F(ClusterChangeTest, StatusWithBinaryFailureMessageCanBeParsed) {
  const Nodes all{NodeId(1), Join(2)};
  SendHeartbeats(all, all[0]);
  const cluster::ShardInfo shard = CreateAndWait(Config("a", 1, 1)).shards[0];
  const cluster::ReplicaReport report{
      .shard = shard.id, .replica = shard.replicas[0].replica, .failure = "bad \xff"};
  ASSERT_TRUE(Heartbeat({shard.replicas[0].node, Map()->version, {report}}).ok());
  cluster::ClusterStatus parsed;
  ASSERT_TRUE(parsed.ParseFromString(Status().SerializeAsString()));
  EXPECT_EQ(parsed.groups(1).replicas(0).failure(), "bad \\xff");
}

TEST(ClusterStatusTest, DescribesNodesShardsAndReplicas) {
  cluster::ClusterStatus status;
  const cluster::NodeInfo node{
      .node = NodeId(3), .addresses = {"h:1", "h:2", "h:3"}, .roles = {false, true, true}};
  const v1::WorkerStatus* worker = AddNodeStatus(node, {}, &status);
  EXPECT_EQ(std::vector<int>(worker->roles().begin(), worker->roles().end()),
            (std::vector<int>{v1::ROLE_WORKER, v1::ROLE_GATEWAY}));
  EXPECT_EQ(worker->grpc_address(), "h:3");
  v1::GroupStatus group;
  FillShardStatus({.config = Config("c")}, {.id = ShardId(17), .range = {8, 15}, .epoch = {2, 5}},
                  &group);
  FillReplicaStatus({ReplicaId(4), NodeId(3), ReplicaState::kJoining}, group.add_replicas());
  EXPECT_EQ(
      group.ShortDebugString(),
      "collection: \"c\" shard_id: 17 hash_first: 8 hash_last: 15 "
      "epoch { version: 2 conf_version: 5 } "
      "replicas { replica_id: 4 node_id: 3 state: MEMBER_STATE_JOINING } read_replica_config { }");
}

TEST_F(ClusterChangeTest, LeadershipTransferRespondsOnCompletion) {
  const Nodes all{NodeId(1), Join(2), Join(3)};
  SendHeartbeats(all, all[0]);
  const ShardId shard = CreateAndWait(Config("a", 1, 3)).shards[0].id;
  SendHeartbeats(all, all[0]);
  const auto expired = Change(admin_request::TransferLeadership(shard, all[1]), milliseconds(300));
  EXPECT_EQ(ReasonOf(expired.status()), Reason::kUnavailable);
  EXPECT_NE(expired.status().message().find("did not become the leader"), absl::string_view::npos);

  auto moved = std::async(std::launch::async,
                          [&] { return Change(admin_request::TransferLeadership(shard, all[1])); });
  transfers_.clear();
  ASSERT_TRUE(HeartbeatUntil(all, [&] { return !transfers_.empty(); }));
  EXPECT_EQ(transfers_[0].shard, shard);
  EXPECT_EQ(transfers_[0].term, Term(1));
  EXPECT_EQ(moved.wait_for(milliseconds(20)), std::future_status::timeout);
  SendHeartbeats(all, all[1]);
  const auto done = moved.get();
  EXPECT_TRUE(done.ok()) << done.status();
}

TEST_F(ClusterChangeTest, DrainedWorkerIsEmptiedAndRemoved) {
  const Nodes all{NodeId(1), Join(2), Join(3), Join(4)};
  SendHeartbeats(all, all[0]);
  CreateAndWait(Config("a", 1, 3));
  const NodeId victim = Members().back();
  SendHeartbeats(all, all[0]);
  EXPECT_EQ(ReasonOf(Change(admin_request::RemoveNode(victim)).status()), Reason::kInvalidArgument);
  ASSERT_TRUE(Change(admin_request::DrainNode(victim)).ok());
  ASSERT_TRUE(HeartbeatUntil(all, [&] {
    const Nodes members = Members();
    return members.size() == 3 && !std::binary_search(members.begin(), members.end(), victim);
  }));
  ASSERT_TRUE(HeartbeatUntil(all, [&] { return Map()->tombstones.empty(); }));
  const auto removed = Change(admin_request::RemoveNode(victim));
  ASSERT_TRUE(removed.ok()) << removed.status();
  EXPECT_GE(Map()->version, *removed);
  const auto heartbeat = Heartbeat({victim, 0, {}});
  EXPECT_NE(heartbeat.status().message().find("was permanently removed"), absl::string_view::npos);
}

TEST_F(ClusterChangeTest, WipedNodeReplacesPreviousNodeAtItsAddress) {
  const Nodes all{NodeId(1), Join(2, "h:2"), Join(3, "h:3")};
  SendHeartbeats(all, all[0]);
  CreateAndWait(Config("a", 1, 3));
  SendHeartbeats(all, all[0]);
  cluster::RegisterRequest wiped = Worker(33, "h:3");
  const auto rejected = Register(wiped);
  EXPECT_EQ(ReasonOf(rejected.status()), Reason::kUnavailable);
  EXPECT_EQ(rejected.status().message(),
            "address h:3 is in use by live node 3: use a different address, or stop that node and "
            "retry after 1 s");
  const Nodes others{all[0], all[1]};
  ASSERT_TRUE(HeartbeatUntil(others, [&] { return !Status().workers(2).alive(); }));
  EXPECT_EQ(Join(33, "h:3"), NodeId(4));
  EXPECT_EQ(Map()->nodes[2].state, cluster::NodeState::kRemoved);
  const Nodes expected{all[0], all[1], NodeId(4)};
  EXPECT_TRUE(HeartbeatUntil(expected, [&] { return Members() == expected; }));
  EXPECT_EQ(ReasonOf(Register(Worker(3, "h:9")).status()), Reason::kInvalidArgument);
}

TEST_F(ClusterChangeTest, StartingWithWrongDirectoryDoesNotLoseData) {
  const NodeId second = Join(2, "h:2");
  SendHeartbeats({NodeId(1), second}, second);
  auto created = StartCreate(Config("a", 2, 1));  // one shard on each node
  while (!Map()->collections.contains("a")) Pause(milliseconds(1));
  SendHeartbeats({NodeId(1)}, NodeId(1));
  SendHeartbeats({second}, second);
  ASSERT_TRUE(created.get().ok());
  ASSERT_TRUE(HeartbeatUntil({NodeId(1)}, [&] { return !Status().workers(1).alive(); }));
  // The node is started with an empty directory by mistake...
  EXPECT_EQ(Join(44, "h:2"), NodeId(3));
  EXPECT_EQ(Map()->nodes[1].state, cluster::NodeState::kUp);
  // ... and then with the correct one, at another address.
  EXPECT_EQ(Join(2, "h:5"), second);
}

TEST_F(ClusterChangeTest, InvalidAdminCommandsAreRejected) {
  CreateAndWait(Config("a", 1, 1));
  EXPECT_EQ(ReasonOf(Change(admin_request::SetReplicationFactor("zoo", 3)).status()),
            Reason::kCollectionNotFound);
  EXPECT_EQ(ReasonOf(Change(admin_request::SetReplicationFactor("a", 0)).status()),
            Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Change(admin_request::RemovePlacementMember(NodeId(1))).status()),
            Reason::kInvalidArgument);
  EXPECT_TRUE(Change(admin_request::SetReplicationFactor("a", 5)).ok());
  EXPECT_EQ(Map()->collections.at("a").config.replication_factor, 5u);
  EXPECT_TRUE(Change(admin_request::DrainNode(NodeId(1))).ok())
      << "the drain waits for another worker";
  EXPECT_EQ(Members(), Nodes{NodeId(1)});
  placement_->Stop();
  EXPECT_EQ(ReasonOf(Change(admin_request::DrainNode(NodeId(1))).status()), Reason::kShuttingDown);
}

}  // namespace
}  // namespace vectron::placement
