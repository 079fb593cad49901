#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <memory>
#include <set>

#include "base/atomic_file.h"
#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/testing/eventually.h"
#include "base/testing/temp_dir.h"
#include "base/thread.h"
#include "cluster/testing/admin_request.h"
#include "consensus/testing/memory_network.h"
#include "placement/placement.h"
#include "placement/testing/catalog_fixture.h"

// Tests of the placement group, the Raft group that replicates the placement driver's state. They
// run several members, with real Raft hosts on an in-memory network. "Map" means the cluster map.

namespace vectron::placement {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::Config;
using testing::InitialMembers;

Deadline DeadlineIn(Duration delay) { return SystemRuntime().Now() + delay; }

class PlacementGroupTest : public ::testing::Test {
 protected:
  struct Process {
    MetricsRegistry metrics;
    std::unique_ptr<consensus::Host> host;
    std::unique_ptr<Placement> placement;  // null if the node is not a member
  };

  PlacementGroupTest()
      : network_({}, &SystemRuntime()),
        delivery_thread_("network", ThreadPriority::kNormal, [this] {
          while (!stop_) {
            if (!network_.DeliverDuePackets()) Pause(milliseconds(1));
          }
        }) {
    options_.worker_alive_timeout = milliseconds(700);
    options_.repair_after = milliseconds(1500);
  }
  ~PlacementGroupTest() override {
    while (!processes_.empty()) Kill(processes_.begin()->first);
    stop_ = true;
    delivery_thread_.Join();
  }

  static void Pause(Duration duration) {
    Mutex mutex;
    CondVar never_notified;
    MutexLock lock(mutex);
    never_notified.WaitFor(mutex, duration);
  }

  void StartHost(NodeId node) {
    network_.Isolate(node, false);
    consensus::HostOptions options;
    options.self = node;
    options.dir = temp_.Join(std::to_string(node.value()));
    options.disk_reserve_bytes = 0;
    options.seed = node.value();
    Process& process = processes_[node];
    auto host = consensus::Host::Open(options, {.runtime = &SystemRuntime(),
                                                .transport = network_.TransportOf(node),
                                                .metrics = &process.metrics});
    ASSERT_TRUE(host.ok()) << host.status();
    process.host = *std::move(host);
  }
  void StartPlacement(NodeId node, ReplicaId self = {}) {
    PlacementOptions options = options_;
    options.node = node;
    options.dir = temp_.Join(std::to_string(node.value()) + "/placement");
    options.self = self;
    if (self == ReplicaId()) {
      options.self = ReplicaId(node.value());  // an initial member's replica id
    } else {
      options.initial_members.clear();
    }
    Process& process = processes_.at(node);
    auto placement =
        Placement::Start(options, {&SystemRuntime(), process.host.get(), &process.metrics});
    ASSERT_TRUE(placement.ok()) << placement.status();
    process.placement = *std::move(placement);
  }
  void Bootstrap(uint64_t count) {
    options_.initial_members = InitialMembers(count);
    options_.cluster_id = "c1";
    for (uint64_t node = 1; node <= count; ++node) {
      StartHost(NodeId(node));
      StartPlacement(NodeId(node));
    }
  }
  // Simulates kill -9: the node sends nothing more, and its peers detect the crash.
  void Kill(NodeId node) {
    network_.Isolate(node, true);
    Process& process = processes_.at(node);
    process.placement.reset();
    process.host.reset();
    processes_.erase(node);
    network_.Crash(node);
  }

  // Returns NodeId() if there is no leader.
  NodeId Leader() {
    NodeId leader;
    Term term;
    for (const auto& [node, process] : processes_) {
      if (process.placement == nullptr) continue;
      const auto status = process.host->GetStatus(kPlacementGroup);
      if (!status.ok() || !status->is_leader || status->term <= term) continue;
      leader = node;
      term = status->term;
    }
    return leader;
  }
  Placement& PlacementOn(NodeId node) { return *processes_.at(node).placement; }

  // Retries the call on the current leader until it responds, as a client stub does.
  template <typename T, typename Call>
  StatusOr<T> CallLeader(const Call& call) {
    StatusOr<T> reply = MakeError(Reason::kUnavailable, "no leader");
    Eventually([&] {
      const NodeId leader = Leader();
      if (leader == NodeId()) return false;
      reply = SyncCall<T>([&](auto done) { call(PlacementOn(leader), std::move(done)); });
      const Reason reason = ReasonOf(reply.status());
      return reason != Reason::kNotLeader && reason != Reason::kUnavailable;
    });
    return reply;
  }
  cluster::ClusterMapPtr MapAt(NodeId node) {
    const auto map = SyncCall<cluster::ClusterMapPtr>(
        [&](auto done) { PlacementOn(node).GetMap(DeadlineIn(seconds(20)), std::move(done)); });
    EXPECT_TRUE(map.ok()) << map.status();
    return map.value_or(std::make_shared<cluster::ClusterMap>());
  }
  // The leader's map, or an empty map if no leader responds promptly.
  cluster::ClusterMapPtr LeaderMap() {
    const NodeId leader = Leader();
    if (leader == NodeId()) return std::make_shared<cluster::ClusterMap>();
    const auto map = SyncCall<cluster::ClusterMapPtr>([&](auto done) {
      PlacementOn(leader).GetMap(DeadlineIn(milliseconds(300)), std::move(done));
    });
    return map.value_or(std::make_shared<cluster::ClusterMap>());
  }

  // Sends a heartbeat on behalf of each node's worker. The heartbeat reports the replicas that the
  // map assigns to the node, with the first live replica of each shard as the shard's leader.
  void SendHeartbeats() {
    const cluster::ClusterMapPtr map = LeaderMap();
    const NodeId leader = Leader();
    if (leader == NodeId()) return;
    for (const auto& [node, process] : processes_) {
      cluster::HeartbeatRequest request{node, map->version, {}};
      for (const auto& [name, collection] : map->collections) {
        for (const cluster::ShardInfo& shard : collection.shards) {
          for (const cluster::ShardReplica& replica : shard.replicas) {
            if (replica.node != node) continue;
            const auto first_live_replica =
                std::find_if(shard.replicas.begin(), shard.replicas.end(),
                             [&](const auto& other) { return processes_.contains(other.node); });
            const bool is_leader = replica == *first_live_replica;
            request.replicas.push_back({.shard = shard.id,
                                        .replica = replica.replica,
                                        .is_leader = is_leader,
                                        .term = Term(1),
                                        .conf_version = is_leader ? shard.epoch.conf_version : 0,
                                        .stats = {}});
          }
        }
      }
      for (const cluster::Tombstone& tombstone : map->tombstones) {
        if (tombstone.node == node) request.destroyed.push_back(tombstone);
      }
      PlacementOn(leader).Heartbeat(request, [](const auto&) {});
    }
  }
  bool HeartbeatUntil(const std::function<bool()>& condition) {
    return Eventually([&] {
      SendHeartbeats();
      Pause(milliseconds(20));
      return condition();
    });
  }
  void Create(const std::string& name) {
    std::atomic<bool> done = false;
    Thread caller("caller", ThreadPriority::kNormal, [&] {
      const auto info = CallLeader<cluster::CollectionInfo>([&](Placement& placement, auto reply) {
        placement.CreateCollection({Config(name, 2)}, DeadlineIn(seconds(10)), std::move(reply));
      });
      // If the leader died, the response may be lost and the retry finds that the collection
      // exists.
      EXPECT_TRUE(info.ok() || ReasonOf(info.status()) == Reason::kCollectionExists)
          << info.status();
      done = true;
    });
    EXPECT_TRUE(HeartbeatUntil([&] { return done.load(); }));
    caller.Join();
  }
  // Expects all members to have the same map. Retries, because the placement driver's scheduler may
  // change the map between two reads.
  void ExpectMapsConverge() {
    EXPECT_TRUE(Eventually([&] {
      const cluster::ClusterMapPtr map = MapAt(Leader());
      return std::all_of(processes_.begin(), processes_.end(), [&](const auto& process) {
        if (process.second.placement == nullptr) return true;
        const cluster::ClusterMapPtr other = MapAt(process.first);
        return other->version == map->version && other->cluster_id == map->cluster_id &&
               other->collections == map->collections && other->nodes == map->nodes &&
               other->placement == map->placement && other->tombstones == map->tombstones;
      });
    }));
  }
  // The voters according to the leader.
  std::set<NodeId> Voters() {
    std::set<NodeId> voters;
    const NodeId leader = Leader();
    if (leader == NodeId()) return voters;
    const auto status = processes_.at(leader).host->GetStatus(kPlacementGroup);
    for (const consensus::Member& member : status->members) {
      if (!member.learner) voters.insert(member.node);
    }
    return voters;
  }
  // Registers a new node and starts its Raft host.
  void Join(uint64_t store) {
    cluster::RegisterRequest request;
    request.store = StoreId(store);
    const auto response =
        CallLeader<cluster::RegisterResponse>([&](Placement& placement, auto reply) {
          placement.Register(request, DeadlineIn(seconds(10)), std::move(reply));
        });
    ASSERT_TRUE(response.ok()) << response.status();
    StartHost(response->node);
  }
  // Starts the placement group members that the map lists but that are not running yet.
  void StartAssignedMembers() {
    const auto map = LeaderMap();
    for (const cluster::ShardReplica& replica : map->placement.replicas) {
      const auto process = processes_.find(replica.node);
      if (process == processes_.end() || process->second.placement != nullptr) continue;
      StartPlacement(replica.node, replica.replica);
    }
  }

  vectron::testing::TempDir temp_;
  PlacementOptions options_;
  std::map<NodeId, Process> processes_;
  vectron::testing::MemoryNetwork network_;
  std::atomic<bool> stop_{false};
  Thread delivery_thread_;
};

TEST_F(PlacementGroupTest, ChangesContinueAfterLeaderCrash) {
  Bootstrap(3);
  Create("a");
  const NodeId first = Leader();
  Kill(first);
  Create("b");
  EXPECT_NE(Leader(), first);
  ExpectMapsConverge();
  StartHost(first);
  StartPlacement(first);
  Kill(Leader());
  Create("c");
  ExpectMapsConverge();
  const cluster::ClusterMapPtr map = MapAt(Leader());
  EXPECT_EQ(map->collections.size(), 3u);
  EXPECT_EQ(map->cluster_id, "c1");
}

TEST_F(PlacementGroupTest, StateSurvivesRestartOfAllMembers) {
  Bootstrap(3);
  Create("a");
  const cluster::ClusterMapPtr before = MapAt(Leader());
  for (uint64_t node = 1; node <= 3; ++node) Kill(NodeId(node));
  for (uint64_t node = 1; node <= 3; ++node) {
    StartHost(NodeId(node));
    StartPlacement(NodeId(node));
  }
  ASSERT_TRUE(Eventually([&] { return Leader() != NodeId(); }));
  EXPECT_EQ(MapAt(Leader())->collections, before->collections);
  ExpectMapsConverge();
}

TEST_F(PlacementGroupTest, FollowersServeMapAndRedirectOtherCalls) {
  Bootstrap(3);
  Create("a");
  const NodeId leader = Leader();
  const NodeId follower(leader.value() % 3 + 1);
  const uint64_t version = MapAt(follower)->version;
  EXPECT_TRUE(MapAt(follower)->collections.contains("a"));

  const auto created = SyncCall<cluster::CollectionInfo>([&](auto done) {
    PlacementOn(follower).CreateCollection({Config("b")}, DeadlineIn(seconds(5)), std::move(done));
  });
  EXPECT_EQ(LeaderHint(created.status()), leader) << created.status();
  const auto status = SyncCall<cluster::ClusterStatus>(
      [&](auto done) { PlacementOn(follower).GetStatus(DeadlineIn(seconds(5)), std::move(done)); });
  EXPECT_EQ(LeaderHint(status.status()), leader);
  const auto drained = SyncCall<uint64_t>([&](auto done) {
    PlacementOn(follower).ChangeCluster(admin_request::DrainNode(leader), DeadlineIn(seconds(5)),
                                        std::move(done));
  });
  EXPECT_EQ(LeaderHint(drained.status()), leader);
  const auto heartbeat = SyncCall<cluster::HeartbeatResponse>(
      [&](auto done) { PlacementOn(follower).Heartbeat({follower, 0, {}}, std::move(done)); });
  EXPECT_EQ(LeaderHint(heartbeat.status()), leader);
  const auto registered = SyncCall<cluster::RegisterResponse>([&](auto done) {
    PlacementOn(follower).Register({.store = StoreId(9)}, DeadlineIn(seconds(5)), std::move(done));
  });
  EXPECT_EQ(LeaderHint(registered.status()), leader);

  // A watcher on the follower sees the leader's changes.
  auto watched = std::make_shared<std::atomic<uint64_t>>(0);
  PlacementOn(follower).WatchMap(version, DeadlineIn(seconds(20)), [watched](const auto& map) {
    *watched = map.ok() ? (*map)->version : 1;
  });
  Create("b");
  EXPECT_TRUE(Eventually([&] { return *watched > version; }));
}

// A member that receives no map updates must reject WatchMap calls, so that the callers switch to
// another member.
TEST_F(PlacementGroupTest, RemovedOrPartitionedMemberRejectsWatchers) {
  Bootstrap(3);
  Create("a");
  const auto rejects_watch = [&](NodeId node) {
    const auto map = SyncCall<cluster::ClusterMapPtr>([&](auto done) {
      PlacementOn(node).WatchMap(UINT64_MAX, DeadlineIn(seconds(20)), std::move(done));
    });
    return ReasonOf(map.status()) == Reason::kUnavailable;
  };
  const NodeId removed = Leader();
  const auto reply = CallLeader<uint64_t>([&](Placement& placement, auto done) {
    placement.ChangeCluster(admin_request::RemovePlacementMember(removed), DeadlineIn(seconds(10)),
                            std::move(done));
  });
  ASSERT_TRUE(reply.ok()) << reply.status();
  ASSERT_TRUE(HeartbeatUntil([&] { return Voters().size() == 2; }));
  EXPECT_TRUE(rejects_watch(removed));

  const NodeId leader = Leader();
  // The remaining follower. The three node ids add up to 6.
  const NodeId partitioned(6 - removed.value() - leader.value());
  network_.Isolate(partitioned, true);
  EXPECT_TRUE(rejects_watch(partitioned));
  network_.Isolate(partitioned, false);
  EXPECT_TRUE(Eventually([&] {
    const auto map = SyncCall<cluster::ClusterMapPtr>([&](auto done) {
      PlacementOn(partitioned).WatchMap(UINT64_MAX, DeadlineIn(milliseconds(100)), std::move(done));
    });
    return map.ok();
  }));
}

TEST_F(PlacementGroupTest, GroupGrowsFromOneToThreeMembersAndSurvivesLossOfTheFirst) {
  Bootstrap(1);
  Create("a");
  Join(2);
  Join(3);
  const std::set all{NodeId(1), NodeId(2), NodeId(3)};
  ASSERT_TRUE(HeartbeatUntil([&] {
    StartAssignedMembers();
    return Voters() == all;
  }));
  ASSERT_TRUE(HeartbeatUntil([&] {
    const cluster::PlacementGroup placement = LeaderMap()->placement;
    return placement.conf_version == 2 &&
           std::all_of(placement.replicas.begin(), placement.replicas.end(),
                       [](const auto& r) { return r.state == cluster::ReplicaState::kMember; });
  }));
  ExpectMapsConverge();
  Kill(NodeId(1));
  Create("b");
  EXPECT_EQ(MapAt(Leader())->collections.size(), 2u);
}

TEST_F(PlacementGroupTest, DeadMemberIsReplaced) {
  Bootstrap(3);
  Create("a");
  Join(4);
  Kill(NodeId(2));
  const std::set others{NodeId(1), NodeId(3), NodeId(4)};
  ASSERT_TRUE(HeartbeatUntil([&] {
    StartAssignedMembers();
    return Voters() == others;
  }));
  Create("b");
  ExpectMapsConverge();
}

TEST_F(PlacementGroupTest, RemovedLeaderTransfersLeadership) {
  Bootstrap(3);
  Create("a");
  const NodeId leader = Leader();
  const auto removed = CallLeader<uint64_t>([&](Placement& placement, auto reply) {
    placement.ChangeCluster(admin_request::RemovePlacementMember(leader), DeadlineIn(seconds(10)),
                            std::move(reply));
  });
  ASSERT_TRUE(removed.ok()) << removed.status();
  ASSERT_TRUE(HeartbeatUntil([&] { return Voters().size() == 2; }));
  EXPECT_FALSE(Voters().contains(leader));
  Create("b");

  // The node can rejoin as a new replica.
  const auto has_tombstone = [&] {
    const std::vector<cluster::Tombstone> tombstones = LeaderMap()->tombstones;
    return std::any_of(tombstones.begin(), tombstones.end(),
                       [](const auto& t) { return t.group == kPlacementGroup; });
  };
  Process& process = processes_.at(leader);
  process.placement.reset();
  const std::string dir = temp_.Join(std::to_string(leader.value()) + "/placement");
  for (int i = 0; i < 2; ++i) EXPECT_EQ(Placement::Destroy(dir, process.host.get()), OkStatus());
  ASSERT_TRUE(HeartbeatUntil([&] { return !has_tombstone(); }));
  const auto added = CallLeader<uint64_t>([&](Placement& placement, auto reply) {
    placement.ChangeCluster(admin_request::AddPlacementMember(leader), DeadlineIn(seconds(10)),
                            std::move(reply));
  });
  ASSERT_TRUE(added.ok()) << added.status();
  ASSERT_TRUE(HeartbeatUntil([&] {
    StartAssignedMembers();
    return Voters().size() == 3;
  }));
  ExpectMapsConverge();
}

}  // namespace
}  // namespace vectron::placement
