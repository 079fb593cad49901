#include "placement/placement.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <future>

#include "base/atomic_file.h"
#include "base/runtime.h"
#include "cluster/testing/admin_request.h"
#include "placement/catalog_machine.h"
#include "placement/testing/placement_fixture.h"

namespace vectron::placement {
namespace {

using consensus::FakeHost;
using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::Config;
using testing::DeadlineAfter;
using testing::LeaderReport;
using testing::MakeRegisterRequest;

// A Raft host (the object that runs a node's Raft groups) that can delay a GetStatus result until
// it is stale.
class SlowHost : public FakeHost {
 public:
  using FakeHost::FakeHost;

  StatusOr<consensus::GroupStatus> GetStatus(GroupId group) const override {
    auto status = FakeHost::GetStatus(group);
    MutexLock lock(mutex_);
    if (!std::exchange(hold_next_, false)) return status;
    is_blocked_ = true;
    changed_.NotifyAll();
    while (is_blocked_) changed_.Wait(mutex_);
    return status;
  }

  // Makes the next GetStatus call block, after it has computed its result, until Release is called.
  // Returns once that call is blocked.
  void HoldNextResponse() {
    MutexLock lock(mutex_);
    hold_next_ = true;
    while (!is_blocked_) changed_.Wait(mutex_);
  }
  void Release() {
    MutexLock lock(mutex_);
    is_blocked_ = false;
    changed_.NotifyAll();
  }

 private:
  mutable Mutex mutex_;
  mutable CondVar changed_;
  mutable bool hold_next_ ABSL_GUARDED_BY(mutex_) = false;
  mutable bool is_blocked_ ABSL_GUARDED_BY(mutex_) = false;
};

class PlacementTest : public testing::PlacementFixture {
 protected:
  std::unique_ptr<FakeHost> MakeHost() override {
    return std::make_unique<SlowHost>(NodeId(1), disk_);
  }
  SlowHost& slow_host() { return static_cast<SlowHost&>(*host_); }
};

TEST_F(PlacementTest, CreateRespondsOnceEveryShardHasALeader) {
  ASSERT_EQ(Register(MakeRegisterRequest(1))->node, NodeId(1));
  auto created = StartCreate(Config("a", 2));
  EXPECT_EQ(created.wait_for(milliseconds(50)), std::future_status::timeout);
  const auto shards = Map()->collections.at("a").shards;
  ASSERT_TRUE(Heartbeat({NodeId(1), 1, {LeaderReport(shards[0].id, ReplicaId(1))}}).ok());
  EXPECT_EQ(created.wait_for(milliseconds(50)), std::future_status::timeout);
  HeartbeatAsLeader(NodeId(1));
  const auto info = created.get();
  ASSERT_TRUE(info.ok()) << info.status();
  EXPECT_EQ(info->shards, shards);
  EXPECT_EQ(info->config.shard_count, 2u);
}

TEST_F(PlacementTest, HeartbeatResponsesNameTheShardsThatAreSearched) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  cluster::HeartbeatRequest request{NodeId(1), 0, {}};
  for (const cluster::ShardInfo& shard : CreateAndWait(Config("a", 2)).shards)
    request.replicas.push_back(LeaderReport(shard.id, shard.replicas[0].replica));
  const auto names = [&](const std::vector<ShardId>& expected) {
    return Eventually([&] { return Heartbeat(request)->searched_shards == expected; });
  };
  request.replicas[1].stats.searches_per_second = 3;
  EXPECT_TRUE(names({request.replicas[1].shard}));
  request.replicas[1].stats.searches_per_second = 0;
  EXPECT_TRUE(names({}));
}

TEST_F(PlacementTest, CreateTimeoutReportsThatCollectionExists) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  const auto info = Create(Config("a"), milliseconds(100));
  EXPECT_EQ(ReasonOf(info.status()), Reason::kOutcomeUnknown);
  EXPECT_NE(std::string(info.status().message()).find("was created, but is not ready"),
            std::string::npos);
  EXPECT_TRUE(Map()->collections.contains("a"));
}

TEST_F(PlacementTest, RejectsInvalidCreations) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  EXPECT_EQ(ReasonOf(Create(Config("../x")).status()), Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Create(Config("")).status()), Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Create(Config(std::string(256, 'a'))).status()), Reason::kLimitExceeded);
  CollectionConfig zero_dimension = Config("a");
  zero_dimension.vectors[0].dimension = 0;
  EXPECT_EQ(ReasonOf(Create(zero_dimension).status()), Reason::kLimitExceeded);

  CreateAndWait(Config("a"));
  EXPECT_NE(Create(Config("a")).status().message().find("the same settings"),
            absl::string_view::npos);
  const auto other = Create(Config("a", 7));
  EXPECT_EQ(ReasonOf(other.status()), Reason::kCollectionExists);
  EXPECT_NE(other.status().message().find("different settings"), absl::string_view::npos);
  EXPECT_EQ(ReasonOf(Drop("../x").status()), Reason::kInvalidArgument);
}

TEST_F(PlacementTest, DefaultReplicationFactorDependsOnWorkerCount) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  EXPECT_EQ(CreateAndWait(Config("one", 1, 0)).config.replication_factor, 1u);
  const cluster::CollectionInfo under_replicated = CreateAndWait(Config("under_replicated", 1, 3));
  EXPECT_EQ(under_replicated.config.replication_factor, 3u)
      << "the requested factor is kept, so that replicas are added when more workers join";
  EXPECT_EQ(under_replicated.shards[0].replicas.size(), 1u);
  ASSERT_TRUE(Register(MakeRegisterRequest(0)).ok());
  cluster::RegisterRequest third = MakeRegisterRequest(0);
  third.store = StoreId(78);
  ASSERT_TRUE(Register(third).ok());
  const cluster::CollectionInfo three = CreateAndWait(Config("three", 1, 0));
  EXPECT_EQ(three.config.replication_factor, 3u);
  EXPECT_EQ(three.shards[0].replicas.size(), 3u);
  ASSERT_TRUE(Submit(admin_request::DrainNode(NodeId(3))).ok());
  Create(Config("draining", 1, 0), milliseconds(500)).IgnoreError();
  EXPECT_EQ(Map()->collections.at("draining").config.replication_factor, 3u);
}

TEST_F(PlacementTest, RejectsInvalidRegistrations) {
  Map();  // waits until the placement driver has applied its Raft log
  EXPECT_EQ(ReasonOf(Register(MakeRegisterRequest(1, "", std::string(400, 'h'), {})).status()),
            Reason::kLimitExceeded);
  EXPECT_EQ(ReasonOf(Register(MakeRegisterRequest(1, "", "", {{"a", "1"}, {"a", "2"}})).status()),
            Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Register(MakeRegisterRequest(1, "", "", {{"", "1"}})).status()),
            Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Register(MakeRegisterRequest(9, "", "", {})).status()),
            Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Register(MakeRegisterRequest(1, "another", "", {})).status()),
            Reason::kInvalidArgument);
  // Heartbeats fail with kUnavailable until the placement driver is ready, so retry.
  Reason heartbeat = Reason::kUnavailable;
  while (heartbeat == Reason::kUnavailable) {
    heartbeat = ReasonOf(Heartbeat({NodeId(5), 0, {}}).status());
  }
  EXPECT_EQ(heartbeat, Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Register(MakeRegisterRequest(0, "", "", {{"zone\xff", "\xfe"}})).status()),
            Reason::kInvalidArgument);
  EXPECT_EQ(Register(MakeRegisterRequest(0, "", "", {{"zone", "zürich"}}))->node, NodeId(2));
}

TEST_F(PlacementTest, AdmitsOnlyReachableNewNodes) {
  Crash();
  fetch_store_id_ = [](const std::string& address, Deadline, Callback<StoreId> done) {
    if (address == "db2:6335") return done(StoreId(77));
    if (address == "db3:6335") return done(StoreId(78));
    done(MakeError(Reason::kUnavailable, "connection refused"));
  };
  StartProcess();
  const auto message = [&](const std::string& address) {
    return std::string(Register(MakeRegisterRequest(0, "", address)).status().message());
  };
  EXPECT_EQ(message("db1:6335"),
            "the placement driver (node 1) cannot reach this node at db1:6335: "
            "connection refused. Set --advertise to an address that the other nodes can reach");
  EXPECT_NE(message("db3:6335").find("a different node responds at that address"),
            std::string::npos);
  EXPECT_EQ(Map()->nodes.size(), 1u);
  EXPECT_EQ(Register(MakeRegisterRequest(0, "", "db2:6335"))->node, NodeId(2));
  // A node that registered before skips the reachability check, because other nodes may be waiting
  // for that node to start.
  EXPECT_TRUE(Register(MakeRegisterRequest(1, "", "db1:6335")).ok());
}

TEST_F(PlacementTest, CreateFailsAsSoonAsAShardCannotOpen) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  auto created = StartCreate(Config("a", 1), seconds(600));
  const cluster::ShardInfo shard = Map()->collections.at("a").shards[0];
  cluster::ReplicaReport failed;
  failed.shard = shard.id;
  failed.replica = shard.replicas[0].replica;
  failed.failure = "the disk is full";
  ASSERT_TRUE(Heartbeat({NodeId(1), Map()->version, {failed}}).ok());
  ASSERT_EQ(created.wait_for(seconds(3)), std::future_status::ready);
  EXPECT_EQ(ReasonOf(created.get().status()), Reason::kOutcomeUnknown);
}

// A fence is the minimum cluster map version that a shard accepts in a request (see fencing.h). A
// shard confirms a fence by committing it and reporting it in a heartbeat.
TEST_F(PlacementTest, DropBecomesVisibleOnlyAfterShardsConfirmTheFence) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  EXPECT_EQ(*Drop("a"), false);
  CreateAndWait(Config("a"));
  auto dropped = std::async(std::launch::async, [&] { return Drop("a"); });
  while (Map()->collections.at("a").pending_change_scope == FenceScope::kNone)
    std::this_thread::yield();
  // This heartbeat reports the current map version, but does not confirm the fence.
  ASSERT_TRUE(Heartbeat({NodeId(1), Map()->version, {}}).ok());
  EXPECT_EQ(dropped.wait_for(milliseconds(50)), std::future_status::timeout);
  EXPECT_TRUE(Map()->collections.contains("a"));
  EXPECT_EQ(*WhileConfirmingFences([&] { return dropped.get(); }), true);
  EXPECT_EQ(*Drop("a"), false);
}

TEST_F(PlacementTest, DropWithoutAQuorumNeedsForce) {
  options_.fence_timeout = milliseconds(1);
  Crash();
  StartProcess();
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  auto created = StartCreate(Config("a"));  // never gets a leader
  EXPECT_TRUE(IsFenceNotCommitted(Drop("a").status()));
  EXPECT_TRUE(Map()->collections.contains("a"));
  EXPECT_TRUE(Submit(cluster::ForceDropCollection{"a"}).ok());
  // The collection did exist, so the creation must not report that it had no effect.
  const Status creation = created.get().status();
  EXPECT_EQ(ReasonOf(creation), Reason::kOutcomeUnknown);
  EXPECT_NE(creation.message().find("was dropped"), std::string::npos) << creation;
}

TEST_F(PlacementTest, RemovingAnAliasWithoutAQuorumNeedsForce) {
  options_.fence_timeout = milliseconds(1);
  Crash();
  StartProcess();
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  auto created = StartCreate(Config("a"));  // never gets a leader
  const std::vector<cluster::AliasChange> create = {{"live", "a"}};
  const std::vector<cluster::AliasChange> remove = {{"live", ""}};
  ASSERT_TRUE(Submit(cluster::ChangeAliases{create}).ok());
  EXPECT_TRUE(IsFenceNotCommitted(Submit(cluster::ChangeAliases{remove}).status()));
  EXPECT_TRUE(Submit(cluster::ForceChangeAliases{remove}).ok());
  const cluster::CollectionInfo info = Map()->collections.at("a");
  EXPECT_TRUE(info.aliases.empty());
  EXPECT_EQ(info.pending_change_scope, FenceScope::kNone);
  EXPECT_GT(info.fence_version(), 0u);  // The shard commits the fence if it recovers.
}

// A settings change raises the fence twice: before the new settings are committed, and again when
// they are committed.
TEST_F(PlacementTest, SettingsChangeAndItsRetryWaitForTheSecondFence) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  const CollectionConfig config = CreateAndWait(Config("a", 1)).config;
  const cluster::ChangeSettings change{{config}, {config, {R"({"k":1})"}}};
  auto changed = std::async(std::launch::async, [&] { return Submit(change); });
  for (;;) {  // Confirms only the first fence.
    const cluster::CollectionInfo info = Map()->collections.at("a");
    if (!info.attributes.metadata.empty()) break;
    cluster::ReplicaReport report =
        LeaderReport(info.shards[0].id, info.shards[0].replicas[0].replica);
    report.fence_version = info.fence_version();
    ASSERT_TRUE(Heartbeat({NodeId(1), 0, {report}}).ok());
  }
  const auto retried = SyncCall<uint64_t>([&](auto done) {
    placement_->ChangeCluster(change, DeadlineAfter(milliseconds(100)), std::move(done));
  });
  EXPECT_EQ(ReasonOf(retried.status()), Reason::kOutcomeUnknown);
  EXPECT_EQ(changed.wait_for(milliseconds(0)), std::future_status::timeout);
  EXPECT_TRUE(WhileConfirmingFences([&] { return changed.get(); }).ok());
  EXPECT_TRUE(Submit(change).ok());
}

TEST_F(PlacementTest, ANewLeaderAbortsAnInterruptedChange) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  CreateAndWait(Config("a"));
  placement_->DropCollection("a", DeadlineAfter(seconds(60)),
                             [](auto dropped) { EXPECT_FALSE(dropped.ok()); });
  while (Map()->collections.at("a").pending_change_scope == FenceScope::kNone)
    std::this_thread::yield();
  Crash();
  StartProcess();
  const Deadline deadline = DeadlineAfter(seconds(30));
  while (Map()->collections.at("a").pending_change_scope != FenceScope::kNone) {
    ASSERT_LT(SystemRuntime().Now(), deadline);
    std::this_thread::yield();
  }
  EXPECT_GT(Map()->collections.at("a").fence_version(), 0u);
}

// Runs concurrent creations and drops of a few names. Each name must be created at most once
// between drops, and the final map must agree with the responses.
TEST_F(PlacementTest, ConcurrentCreatesAndDropsAreConsistent) {
  options_.fence_timeout = milliseconds(1);
  Crash();
  StartProcess();
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  std::atomic<int> creates_minus_drops[3] = {};
  std::vector<std::future<void>> threads;
  for (int t = 0; t < 4; ++t) {
    threads.push_back(std::async(std::launch::async, [&, t] {
      for (int i = 0; i < 60; ++i) {
        const int n = (t + i) % 3;
        const std::string name = "c" + std::to_string(n);
        if ((t + i) % 2 == 0) {
          const auto info = Create(Config(name, 1), milliseconds(1));
          // Shards never get a leader here, so Create returns kOutcomeUnknown if it created the
          // collection.
          const Reason reason = ReasonOf(info.status());
          EXPECT_TRUE(reason == Reason::kOutcomeUnknown || reason == Reason::kCollectionExists ||
                      reason == Reason::kDeadlineExceeded)
              << info.status();
          if (reason == Reason::kOutcomeUnknown) ++creates_minus_drops[n];
        } else if (Submit(cluster::ForceDropCollection{name}).ok()) {
          --creates_minus_drops[n];
        }
      }
    }));
  }
  for (auto& thread : threads) thread.get();
  for (int n = 0; n < 3; ++n) {
    EXPECT_EQ(creates_minus_drops[n], Map()->collections.contains("c" + std::to_string(n)) ? 1 : 0)
        << n;
  }
}

TEST_F(PlacementTest, RejectsANodeThatDoesNotSupportTheClusterVersion) {
  cluster::RegisterRequest request = MakeRegisterRequest(1);
  request.versions = {1, 2};
  ASSERT_TRUE(Register(request).ok());
  placement_->Stop();  // writes a checkpoint
  Crash();
  StartProcess();
  EXPECT_EQ(Map()->cluster_version, 2u);

  request.versions = {1, 1};
  EXPECT_EQ(ReasonOf(Register(request).status()), Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(Heartbeat({.node = NodeId(1), .versions = {1, 1}}).status()),
            Reason::kInvalidArgument);
  EXPECT_TRUE(Heartbeat({.node = NodeId(1), .versions = {2, 3}}).ok());
}

TEST_F(PlacementTest, AllMetadataSurvivesRestarts) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1, "", "h:1", {{"zone", "a"}})).ok());
  CreateAndWait(Config("kept", 3));
  CreateAndWait(Config("dropped", 1));
  ASSERT_EQ(*WhileConfirmingFences([&] { return Drop("dropped"); }), true);
  const auto indexed = WhileConfirmingFences([&] {
    return Submit(
        cluster::SetPayloadIndex{"kept", "a.b[]", PayloadIndex{.type = PayloadType::kUuid}});
  });
  const cluster::ClusterMapPtr before = Map();
  EXPECT_EQ(*indexed, before->version);
  ASSERT_TRUE(before->collections.at("kept").payload_schema.contains("a.b[]"));
  for (int round = 0; round < 4; ++round) {
    if (round % 2 == 0) {
      Crash();
    } else {
      placement_->Stop();
      Crash();
    }
    StartProcess();
    const cluster::ClusterMapPtr after = Map();
    EXPECT_EQ(after->version, before->version);
    EXPECT_EQ(after->cluster_id, before->cluster_id);
    EXPECT_EQ(after->nodes, before->nodes);
    EXPECT_EQ(after->collections, before->collections);
    // The restarted placement driver accepts new commands.
    EXPECT_EQ(Register(MakeRegisterRequest(1, before->cluster_id, "h:1", {{"zone", "a"}}))->node,
              NodeId(1));
  }
  EXPECT_EQ(Register(MakeRegisterRequest(0))->node, NodeId(2));
}

TEST_F(PlacementTest, ChangesWithUnknownOutcomeAreAppliedOnce) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  const uint64_t version = Map()->version;
  const Status unknown = MakeError(Reason::kOutcomeUnknown, "lost");
  const Status unavailable = MakeError(Reason::kUnavailable, "no leader");
  host_->FailProposals(kPlacementGroup,
                       {unavailable, unknown, NotLeader(kPlacementGroup, {}), unknown});
  const auto info = Create(Config("a"), milliseconds(300));
  EXPECT_NE(info.status().message().find("was created"), absl::string_view::npos) << info.status();
  EXPECT_EQ(Map()->version, version + 1);
  host_->FailProposals(kPlacementGroup, {unknown});
  EXPECT_EQ(Register(MakeRegisterRequest(0))->node, NodeId(2));
  EXPECT_EQ(Map()->nodes.size(), 2u);
}

TEST_F(PlacementTest, UnknownOutcomeIsNotReportedAsFailure) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  host_->FailProposals(kPlacementGroup, {MakeError(Reason::kOutcomeUnknown, "lost"),
                                         NotLeader(kPlacementGroup, NodeId(7))});
  EXPECT_EQ(ReasonOf(Create(Config("a")).status()), Reason::kOutcomeUnknown);
  host_->FailProposals(kPlacementGroup,
                       {MakeError(Reason::kOutcomeUnknown, "lost"), Corruption("bad log")});
  EXPECT_EQ(ReasonOf(Create(Config("c")).status()), Reason::kOutcomeUnknown);
  host_->FailProposals(kPlacementGroup, {NotLeader(kPlacementGroup, NodeId(7))});
  EXPECT_EQ(LeaderHint(Create(Config("b")).status()), NodeId(7));
}

TEST_F(PlacementTest, CallsWaitForALeaderUntilTheDeadline) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  host_->SetIsLeader(kPlacementGroup, false);
  const auto map = SyncCall<cluster::ClusterMapPtr>(
      [&](auto done) { placement_->GetMap(DeadlineAfter(milliseconds(100)), std::move(done)); });
  EXPECT_EQ(ReasonOf(map.status()), Reason::kUnavailable);
  EXPECT_EQ(ReasonOf(Heartbeat({NodeId(1), 0, {}}).status()), Reason::kNotLeader);
  auto created = SendCreate(Config("a"));
  EXPECT_EQ(created.wait_for(milliseconds(100)), std::future_status::timeout);
  host_->SetIsLeader(kPlacementGroup, true);
  HeartbeatAsLeader(NodeId(1));
  while (!Map()->collections.contains("a")) {
  }
  HeartbeatAsLeader(NodeId(1));
  EXPECT_TRUE(created.get().ok());
}

// A Raft host whose first two ReadIndex calls fail, as if it could not reach its peers yet.
class PartitionedHost : public FakeHost {
 public:
  using FakeHost::FakeHost;

  std::optional<LogIndex> TryReadIndex(GroupId) const override { return std::nullopt; }
  void ReadIndex(GroupId group, Deadline deadline, Callback<LogIndex> done) override {
    if (++read_count_ <= 2) return done(MakeError(Reason::kDeadlineExceeded, "no leader"));
    FakeHost::ReadIndex(group, deadline, std::move(done));
  }

 private:
  std::atomic<int> read_count_{0};
};

class PartitionedStartTest : public testing::PlacementFixture {
 protected:
  std::unique_ptr<FakeHost> MakeHost() override {
    return std::make_unique<PartitionedHost>(NodeId(1), disk_);
  }
};

TEST_F(PartitionedStartTest, ServesWatchesOnceALeaderIsReachable) {
  const auto map = SyncCall<cluster::ClusterMapPtr>(
      [&](auto done) { placement_->WatchMap(0, DeadlineAfter(seconds(10)), std::move(done)); });
  EXPECT_EQ(map.status(), OkStatus());
}

TEST_F(PlacementTest, ReadsFallBackToAsynchronousReadIndex) {
  host_->DisableFastReads();
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  CreateAndWait(Config("a"));
  EXPECT_TRUE(Map()->collections.contains("a"));
}

TEST_F(PlacementTest, WatchersSeeEveryChangeAndTheirNumberIsLimited) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  const uint64_t version = Map()->version;
  const auto watch = [&](uint64_t known_version, Duration timeout) {
    return SyncCall<cluster::ClusterMapPtr>([&](auto done) {
      placement_->WatchMap(known_version, DeadlineAfter(timeout), std::move(done));
    });
  };
  EXPECT_EQ((*watch(0, seconds(10)))->version, version);
  // At the deadline, the watcher gets the current map.
  EXPECT_EQ((*watch(version, milliseconds(30)))->version, version);
  auto waiting = std::async(std::launch::async, [&] { return watch(version, seconds(10)); });
  EXPECT_EQ(waiting.wait_for(milliseconds(30)), std::future_status::timeout);
  CreateAndWait(Config("a"));
  EXPECT_TRUE((*waiting.get())->collections.contains("a"));

  options_.watcher_count_max = 2;
  Crash();
  StartProcess();
  const uint64_t known_version = Map()->version;
  std::vector<std::shared_ptr<std::promise<Status>>> watchers;
  for (int i = 0; i < 3; ++i) {
    auto promise = watchers.emplace_back(std::make_shared<std::promise<Status>>());
    placement_->WatchMap(known_version, DeadlineAfter(seconds(10)),
                         [promise](const auto& map) { promise->set_value(map.status()); });
  }
  EXPECT_EQ(ReasonOf(watchers[2]->get_future().get()), Reason::kOverloaded);
  placement_->Stop();
  EXPECT_EQ(ReasonOf(watchers[0]->get_future().get()), Reason::kShuttingDown);
  EXPECT_EQ(ReasonOf(watchers[1]->get_future().get()), Reason::kShuttingDown);
  EXPECT_EQ(ReasonOf(watch(0, seconds(1)).status()), Reason::kShuttingDown);
}

TEST_F(PlacementTest, StopFailsPendingCalls) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  auto created = StartCreate(Config("a"));
  placement_->Stop();
  EXPECT_EQ(ReasonOf(created.get().status()), Reason::kOutcomeUnknown);
  EXPECT_EQ(ReasonOf(Create(Config("b")).status()), Reason::kShuttingDown);
  EXPECT_FALSE(host_->IsRunning(kPlacementGroup));
}

TEST_F(PlacementTest, StatusShowsWorkersAndTheirReports) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1, "", "h:1", {})).ok());
  CreateAndWait(Config("a", 3));
  const auto status = SyncCall<cluster::ClusterStatus>(
      [&](auto done) { placement_->GetStatus(DeadlineAfter(seconds(5)), std::move(done)); });
  ASSERT_TRUE(status.ok());
  EXPECT_EQ(status->placement_leader_node_id(), 1u);
  ASSERT_EQ(status->workers_size(), 1);
  EXPECT_TRUE(status->workers(0).alive());
  EXPECT_TRUE(status->workers(0).has_last_heartbeat_ms_ago());
  EXPECT_EQ(status->workers(0).replicas_size(), 3);
  EXPECT_EQ(status->workers(0).internal_address(), "h:1");
}

// The driver's periodic maintenance task and its heartbeat handler both ask the Raft host who the
// leader is. A stale result from before an election must not erase the heartbeats that were
// recorded in the new term.
TEST_F(PlacementTest, StaleLeadershipStatusDoesNotDiscardHeartbeat) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1, "", "h:1", {})).ok());
  CreateAndWait(Config("a", 3));
  host_->SetIsLeader(kPlacementGroup, false);
  slow_host().HoldNextResponse();  // blocks the maintenance task with a "no leader" result
  host_->SetIsLeader(kPlacementGroup, true);
  std::future<void> heartbeat =
      std::async(std::launch::async, [&] { HeartbeatAsLeader(NodeId(1)); });
  // If the heartbeat handler is not blocked by the maintenance task, let the handler finish first.
  heartbeat.wait_for(milliseconds(100));
  slow_host().Release();
  heartbeat.get();
  // The heartbeat's reports must survive this run of the maintenance task and the following runs.
  for (int round = 0; round < 5; ++round) {
    const auto status = SyncCall<cluster::ClusterStatus>(
        [&](auto done) { placement_->GetStatus(DeadlineAfter(seconds(5)), std::move(done)); });
    ASSERT_TRUE(status.ok()) << status.status();
    EXPECT_EQ(status->workers(0).replicas_size(), 3);
    Mutex mutex;
    CondVar never_notified;
    MutexLock lock(mutex);
    never_notified.WaitFor(mutex, milliseconds(20));
  }
}

TEST_F(PlacementTest, HeartbeatsAndMapReadsDoNotQueueBehindPlanning) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  slow_host().HoldNextResponse();  // blocks the driver's executor
  std::vector<std::string> responses;
  std::promise<void> planned;
  placement_->GetStatus(DeadlineAfter(seconds(10)), [&](const auto&) {
    responses.push_back("status");
    planned.set_value();
  });
  placement_->Heartbeat({NodeId(1), 0, {}}, [&](const auto&) { responses.push_back("heartbeat"); });
  EXPECT_EQ(Map()->nodes.size(), 1u);
  slow_host().Release();
  planned.get_future().wait();
  placement_->Stop();
  EXPECT_EQ(responses, (std::vector<std::string>{"heartbeat", "status"}));
}

TEST_F(PlacementTest, CorruptCheckpointFailsStart) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  placement_->Stop();
  Crash();
  auto content = *ReadWholeFile(dir_ + "/catalog");
  ASSERT_TRUE(content.has_value());
  content->back() ^= 1;
  ASSERT_TRUE(WriteFileAtomically(dir_ + "/catalog", *content).ok());
  host_ = MakeHost();
  const auto placement =
      Placement::Start(options_, {&SystemRuntime(), host_.get(), metrics_.get()});
  EXPECT_EQ(ReasonOf(placement.status()), Reason::kCorruption);
  EXPECT_NE(placement.status().message().find(dir_), absl::string_view::npos);
}

TEST_F(PlacementTest, DataDirectoryGenerationSurvivesRestart) {
  const auto register_generation = [&](uint64_t number) {
    cluster::RegisterRequest request = MakeRegisterRequest(1);
    request.generation = {number, 10 * number, 10 * (number - 1)};
    return Register(request).status();
  };
  EXPECT_TRUE(register_generation(1).ok());
  EXPECT_TRUE(register_generation(2).ok());
  EXPECT_EQ(ReasonOf(register_generation(1)), Reason::kInvalidArgument);
  placement_->Stop();
  Crash();
  StartProcess();
  EXPECT_EQ(ReasonOf(register_generation(1)), Reason::kInvalidArgument);
  EXPECT_TRUE(register_generation(3).ok());
}

TEST_F(PlacementTest, CheckpointOfAnotherFormatIsRejected) {
  ASSERT_TRUE(Register(MakeRegisterRequest(1)).ok());
  placement_->Stop();
  Crash();
  const std::string path = dir_ + "/catalog";
  constexpr std::string_view kMagic = "VTRNCATL";
  const auto content = *ReadWholeFile(path);
  const auto payload = VerifyChecksumAndUnwrap(kMagic, 1, *content, path);
  ASSERT_TRUE(payload.ok()) << payload.status();
  ASSERT_TRUE(WriteFileAtomically(path, WrapWithChecksum(kMagic, 2, *payload)).ok());
  host_ = std::make_unique<SlowHost>(NodeId(1), disk_);
  const auto newer = Placement::Start(options_, {&SystemRuntime(), host_.get(), metrics_.get()});
  EXPECT_EQ(ReasonOf(newer.status()), Reason::kIncompatibleFormat);
}

// The following tests call CatalogMachine, the placement driver's Raft state machine, directly.

consensus::CommittedEntry Entry(uint64_t index, const std::string& command, uint64_t sequence) {
  return {LogIndex(index), Term(1), {77, sequence, 0}, command};
}

TEST_F(PlacementTest, StateMachineDeduplicatesRetryAcrossCheckpoint) {
  CatalogMachine::Options options;
  options.dir = dir_ + "/machine";
  const std::string init =
      EncodeCommand(commands::InitCluster("c1", testing::InitialMembers(1), 1));
  const std::string join = EncodeCommand(commands::RegisterNode(testing::Registration(2)));
  {
    auto machine = *CatalogMachine::Open(options);
    const consensus::CommittedEntry entries[] = {Entry(1, init, 1), Entry(2, join, 2)};
    ASSERT_TRUE(machine->Apply(entries).ok());
    EXPECT_EQ(machine->DurableIndex(), LogIndex(0));
    ASSERT_TRUE(machine->WriteCheckpoint().ok());
    EXPECT_EQ(machine->DurableIndex(), LogIndex(2));
    const consensus::CommittedEntry lost = Entry(3, join, 3);
    ASSERT_TRUE(machine->Apply({&lost, 1}).ok());
  }
  auto machine = *CatalogMachine::Open(options);
  EXPECT_EQ(machine->AppliedIndex(), LogIndex(2));
  EXPECT_EQ(machine->Current()->nodes.size(), 2u);
  const consensus::CommittedEntry retry = Entry(3, join, 2);
  const auto results = machine->Apply({&retry, 1});
  EXPECT_EQ(DecodeResult(*(*results)[0])->id, 2u);
  EXPECT_EQ(machine->Current()->nodes.size(), 2u);
}

TEST_F(PlacementTest, StateMachineStopsAtUndecodableCommand) {
  auto machine = *CatalogMachine::Open({.dir = dir_ + "/machine", .on_cluster_map_change = {}});
  const std::string init =
      EncodeCommand(commands::InitCluster("c1", testing::InitialMembers(1), 1));
  const std::string unknown_field = "\xf8\x07\x01";
  for (const std::string& bad : {std::string("\xff"), unknown_field, init + unknown_field}) {
    const consensus::CommittedEntry entries[] = {Entry(1, init, 1), Entry(2, bad, 2)};
    EXPECT_FALSE(machine->Apply(entries).ok());
    EXPECT_EQ(machine->AppliedIndex(), LogIndex(0));
    EXPECT_EQ(*machine->Current(), Catalog());
  }
}

TEST_F(PlacementTest, SnapshotContainsAllState) {
  CatalogMachine::Options options;
  options.dir = dir_ + "/machine";
  auto machine = *CatalogMachine::Open(options);
  const std::string init =
      EncodeCommand(commands::InitCluster("c1", testing::InitialMembers(1), 1));
  const std::string join = EncodeCommand(commands::RegisterNode(testing::Registration(2)));
  const consensus::CommittedEntry entries[] = {Entry(1, init, 1), Entry(2, join, 2)};
  ASSERT_TRUE(machine->Apply(entries).ok());
  const std::string snapshot = dir_ + "/snapshot";
  ASSERT_EQ(*machine->SaveSnapshot(snapshot), LogIndex(2));

  options.dir = dir_ + "/other";
  int published_map_count = 0;
  options.on_cluster_map_change = [&](const cluster::ClusterMapPtr&) { ++published_map_count; };
  {
    auto other = *CatalogMachine::Open(options);
    ASSERT_TRUE(other->RestoreSnapshot(snapshot).ok());
    EXPECT_EQ(published_map_count, 1);
    EXPECT_EQ(*other->Current(), *machine->Current());
    EXPECT_EQ(other->DurableIndex(), LogIndex(2));
    EXPECT_FALSE(other->RestoreSnapshot(dir_ + "/missing").ok());
  }
  auto reopened = *CatalogMachine::Open(options);
  EXPECT_EQ(*reopened->Current(), *machine->Current());
  const consensus::CommittedEntry retry = Entry(3, join, 2);
  ASSERT_TRUE(reopened->Apply({&retry, 1}).ok());
  EXPECT_EQ(reopened->Current()->nodes.size(), 2u);
}

TEST_F(PlacementTest, StateMachineCheckpointsAutomatically) {
  CatalogMachine::Options options;
  options.dir = dir_ + "/machine";
  options.runtime = &SystemRuntime();
  options.checkpoint_entries = 8;
  auto machine = *CatalogMachine::Open(options);
  for (uint64_t i = 1; i <= 100; ++i) {
    const consensus::CommittedEntry entry{LogIndex(i), Term(1), {}, ""};
    ASSERT_TRUE(machine->Apply({&entry, 1}).ok());
  }
  machine->RequestFlush();
  while (machine->DurableIndex() < LogIndex(93)) {
  }
}

}  // namespace
}  // namespace vectron::placement
