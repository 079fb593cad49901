#include <algorithm>
#include <filesystem>
#include <fstream>
#include <future>

#include "base/runtime.h"
#include "base/testing/eventually.h"
#include "worker/testing/worker_fixture.h"
#include "worker/worker.h"

namespace vectron::worker {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::Collection;
using testing::kNode;
using testing::MakePoint;

class ShardLifecycleTest : public testing::WorkerFixture {};

// A worker does not verify all files at startup, so the corruption is found by the scrubber, which
// verifies checksums in the background.
TEST_F(ShardLifecycleTest, CorruptShardStopsServingWithoutAffectingOthers) {
  const auto collections = {Collection("a", {16}), Collection("b", {17})};
  StartWith(collections);
  for (const uint64_t shard : {16, 17}) {
    Point point = MakePoint(1);
    // The payload is large enough that RocksDB stores it in a blob file.
    point.payload = "{\"text\":\"" + std::string(10'000, 'x') + "\"}";
    ASSERT_TRUE(Upsert(shard, {point}).ok());
  }
  worker_->Stop(DeadlineIn(seconds(5)));
  Crash();
  std::string corrupted;
  for (const auto& file : std::filesystem::recursive_directory_iterator(ReplicaDirOf(16))) {
    if (file.path().extension() == ".blob") corrupted = file.path().string();
  }
  // Overwrite part of the file's first record, which starts at offset 30.
  std::fstream(corrupted, std::ios::in | std::ios::out | std::ios::binary).seekp(60) << "broken";

  options_.scrub_first_delay = milliseconds(0);
  StartWorker();
  ASSERT_TRUE(Eventually([&] { return ReasonOf(worker_->Ready()) == Reason::kCorruption; }))
      << worker_->Ready();
  for (const Status& status : {worker_->Ready(), Count(16).status(), Upsert(16, {}).status(),
                               Search(16, {0, 0, 0, 0}).status()}) {
    EXPECT_EQ(ReasonOf(status), Reason::kCorruption) << status;
    EXPECT_NE(status.message().find(corrupted), std::string::npos) << status;
    EXPECT_NE(status.message().find("offset 30"), std::string::npos) << status;
  }
  EXPECT_EQ(*Count(17), 1u);
  // The failure is reported to the placement driver.
  ASSERT_TRUE(Eventually([&] {
    const auto replicas = placement_.last_heartbeat().replicas;
    return std::any_of(replicas.begin(), replicas.end(),
                       [&](const cluster::ReplicaReport& replica) {
                         return replica.shard == ShardId(16) && !replica.is_leader &&
                                replica.failure.contains(corrupted);
                       });
  }));
  EXPECT_EQ(placement_.last_heartbeat().replicas.size(), 2u);
  ASSERT_TRUE(Eventually([&] { return !host_->IsRunning(GroupOf(ShardId(16))); }));
  ASSERT_TRUE(Eventually([&] {
    const std::string text = RenderMetrics(metrics_);
    return text.contains("vectron_worker_shards_failed 1\n") &&
           text.contains("vectron_scrub_failures_total 1\n") &&
           text.contains("vectron_scrub_passes_total 1\n");
  })) << RenderMetrics(metrics_);

  // The corrupt shard can still be dropped.
  placement_.SetCollections({Collection("b", {17})});
  ASSERT_TRUE(Eventually([&] { return !std::filesystem::exists(ReplicaDirOf(16)); }));
  EXPECT_TRUE(worker_->Ready().ok()) << worker_->Ready();
}

// Existing shards keep serving. A new shard is not created until there is enough free space.
TEST_F(ShardLifecycleTest, ShardWaitingForDiskSpaceDoesNotBlockOthers) {
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  Crash();
  placement_.SetCollections({Collection("a", {16}), Collection("b", {17})});
  options_.disk_reserve_bytes = uint64_t{1} << 60;
  StartWorker();
  ASSERT_TRUE(Eventually([&] { return worker_->StartupComplete().ok(); }))
      << worker_->StartupComplete();
  EXPECT_EQ(*Count(16), 1u);
  EXPECT_EQ(ReasonOf(worker_->Ready()), Reason::kDiskFull) << worker_->Ready();
  const Status waiting = Count(17).status();
  EXPECT_EQ(ReasonOf(waiting), Reason::kUnavailable);
  EXPECT_NE(waiting.message().find("a new shard"), std::string::npos) << waiting;
  EXPECT_FALSE(std::filesystem::exists(ReplicaDirOf(17)));

  // The waiting shard can be dropped, and a new one is created once there is free space.
  placement_.SetCollections({Collection("a", {16})});
  ASSERT_TRUE(Eventually([&] { return worker_->Ready().ok(); })) << worker_->Ready();
  placement_.SetCollections({Collection("a", {16}), Collection("b", {18})});
  Crash();
  options_.disk_reserve_bytes = 0;
  StartWorker();
  WaitReady();
  EXPECT_EQ(*Count(18), 0u);
}

TEST_F(ShardLifecycleTest, DroppedShardsAreDestroyed) {
  StartWith({Collection("a", {16}), Collection("b", {17})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  ASSERT_TRUE(Upsert(17, {MakePoint(1)}).ok());
  EXPECT_TRUE(std::filesystem::exists(ReplicaDirOf(16)));
  placement_.SetCollections({Collection("b", {17})});
  ASSERT_TRUE(Eventually([&] { return !std::filesystem::exists(ReplicaDirOf(16)); }));
  EXPECT_FALSE(host_->IsRunning(GroupOf(ShardId(16))));
  EXPECT_TRUE(Eventually([&] { return !host_->HasLog(GroupOf(ShardId(16))); }));
  EXPECT_EQ(ReasonOf(Upsert(16, {MakePoint(2)}).status()), Reason::kShardNotFound);
  EXPECT_EQ(*Count(17), 1u);
}

// Simulates unsafe recovery by replacing the replica of each shard with a replica that has a new id
// and takes over the old replica's data.
cluster::CollectionInfo WithRecoveredReplicas(cluster::CollectionInfo collection) {
  for (cluster::ShardInfo& shard : collection.shards) {
    const cluster::ShardReplica old = shard.replicas[0];
    ++shard.epoch.conf_version;
    shard.replicas = {{ReplicaId(old.replica.value() + 100), old.node,
                       cluster::ReplicaState::kMember, old.replica}};
  }
  return collection;
}

TEST_F(ShardLifecycleTest, UnsafeRecoveryKeepsReplicaData) {
  StartWith({Collection("a", {16}), Collection("b", {17})});
  for (const uint64_t shard : {16, 17}) ASSERT_TRUE(Upsert(shard, {MakePoint(1)}).ok());
  placement_.SetCollections(
      {WithRecoveredReplicas(Collection("a", {16})), WithRecoveredReplicas(Collection("b", {17}))});
  ASSERT_TRUE(Eventually([&] { return std::filesystem::exists(options_.dir + "/shard-16-r216"); }));
  WaitReady();
  EXPECT_FALSE(std::filesystem::exists(ReplicaDirOf(16)));
  EXPECT_TRUE(Eventually([&] {
    const std::vector<cluster::ReplicaReport> reported = placement_.last_heartbeat().replicas;
    return std::any_of(reported.begin(), reported.end(),
                       [](const auto& report) { return report.replica == ReplicaId(216); });
  }));
  for (const uint64_t shard : {16, 17}) {
    EXPECT_EQ(*Count(shard), 1u);
    ASSERT_TRUE(Upsert(shard, {MakePoint(2)}).ok());
  }
  Crash();
  StartWorker();
  WaitReady();
  EXPECT_EQ(*Count(16), 2u);
}

TEST_F(ShardLifecycleTest, UnsafeRecoveryCompletesAfterRestart) {
  StartWith({Collection("a", {16}), Collection("b", {17})});
  for (const uint64_t shard : {16, 17}) ASSERT_TRUE(Upsert(shard, {MakePoint(1)}).ok());
  Crash();
  // For shard 17, simulate a crash just after the directory was renamed to the new replica id.
  std::filesystem::rename(ReplicaDirOf(17), options_.dir + "/shard-17-r217");
  placement_.SetCollections(
      {WithRecoveredReplicas(Collection("a", {16})), WithRecoveredReplicas(Collection("b", {17}))});
  StartWorker();
  WaitReady();
  EXPECT_EQ(*Count(16), 1u);
  EXPECT_EQ(*Count(17), 1u);
  placement_.SetCollections({});
  ASSERT_TRUE(Eventually([&] { return std::filesystem::is_empty(options_.dir); }));
  EXPECT_TRUE(Eventually([&] { return !host_->HasLog(GroupOf(ShardId(16))); }));
}

// --- crashes between lifecycle steps ---

TEST_F(ShardLifecycleTest, ShardDroppedWhileWorkerWasDownIsDestroyed) {
  StartWith({Collection("a", {16}), Collection("b", {17})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  Crash();
  placement_.SetCollections({Collection("b", {17})});
  StartWorker();
  WaitReady();
  ASSERT_TRUE(Eventually([&] { return !std::filesystem::exists(ReplicaDirOf(16)); }));
  EXPECT_TRUE(Eventually([&] { return !host_->HasLog(GroupOf(ShardId(16))); }));
  EXPECT_TRUE(host_->HasLog(GroupOf(ShardId(17))));
}

TEST_F(ShardLifecycleTest, DropInterruptedAfterFileRemovalIsCompleted) {
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  Crash();
  std::filesystem::remove_all(ReplicaDirOf(16));
  placement_.SetCollections({});
  StartWorker();
  ASSERT_TRUE(Eventually([&] { return placement_.IsSettled(); }));
  EXPECT_FALSE(host_->HasLog(GroupOf(ShardId(16))));
}

TEST_F(ShardLifecycleTest, DropInterruptedAfterLogRemovalIsCompleted) {
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  Crash();
  {
    consensus::FakeHost offline_host(kNode, disk_);
    ASSERT_TRUE(offline_host.DestroyGroup(GroupOf(ShardId(16))).ok());
  }
  // The interrupted drop had also deleted one of the replica's files.
  std::filesystem::remove_all(ReplicaDirOf(16) + "/CURRENT");
  placement_.SetCollections({});
  StartWorker();
  ASSERT_TRUE(Eventually([&] { return !std::filesystem::exists(ReplicaDirOf(16)); }));
}

TEST_F(ShardLifecycleTest, InterruptedCreationIsCompleted) {
  StartWith({});
  Crash();
  // Only the directory was created.
  std::filesystem::create_directories(ReplicaDirOf(16));
  placement_.SetCollections({Collection("a", {16})});
  StartWorker();
  WaitReady();
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  EXPECT_EQ(*Count(16), 1u);
}

// A replica is destroyed only if the cluster map has a tombstone for it, not if the map merely does
// not list its shard.
TEST_F(ShardLifecycleTest, ShardMissingFromMapIsLeftUntouched) {
  StartWith({Collection("a", {16}), Collection("b", {17})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  Crash();
  testing::FakePlacement other_placement;
  other_placement.SetCollections({Collection("b", {17})});
  host_ = std::make_unique<consensus::FakeHost>(kNode, disk_);
  worker_ = *Worker::Start(options_, {&SystemRuntime(), host_.get(), &other_placement, &metrics_});
  ASSERT_TRUE(Eventually([&] { return worker_->Ready().ok(); })) << worker_->Ready();
  EXPECT_EQ(ReasonOf(Count(16).status()), Reason::kShardNotFound);
  EXPECT_TRUE(std::filesystem::exists(ReplicaDirOf(16)));
  Crash();
  StartWorker();
  WaitReady();
  EXPECT_EQ(*Count(16), 1u);
}

TEST_F(ShardLifecycleTest, AnotherClustersShardIsNeitherServedNorDestroyed) {
  StartWith({Collection("a", {16})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  Crash();
  testing::FakePlacement other("c2");
  other.SetCollections({Collection("a", {16})});
  host_ = std::make_unique<consensus::FakeHost>(kNode, disk_);
  worker_ = *Worker::Start(options_, {&SystemRuntime(), host_.get(), &other, &metrics_});
  ASSERT_TRUE(Eventually([&] { return ReasonOf(worker_->Ready()) == Reason::kCorruption; }));
  EXPECT_NE(worker_->Ready().message().find("belongs to cluster c1"), std::string::npos);
  other.SetCollections({});
  ASSERT_TRUE(Eventually([&] { return other.IsSettled(); }));
  EXPECT_TRUE(std::filesystem::exists(ReplicaDirOf(16)));
  Crash();  // The worker must not outlive `other`.
}

// --- replicas that have lost state ---

TEST_F(ShardLifecycleTest, ReplicaWithoutLogIsReplacedNotRecreated) {
  StartWith({Collection("a", {16}), Collection("b", {17})});
  ASSERT_TRUE(Upsert(16, {MakePoint(1)}).ok());
  Crash();
  {
    consensus::FakeHost offline_host(kNode, disk_);
    ASSERT_TRUE(offline_host.DestroyGroup(GroupOf(ShardId(16))).ok());
  }
  StartWorker();
  ASSERT_TRUE(Eventually([&] { return ReasonOf(worker_->Ready()) == Reason::kCorruption; }));
  EXPECT_EQ(ReasonOf(Upsert(16, {MakePoint(2)}).status()), Reason::kCorruption);
  EXPECT_FALSE(host_->HasLog(GroupOf(ShardId(16))));
  ASSERT_TRUE(Eventually([&] {
    const auto replicas = placement_.last_heartbeat().replicas;
    return std::any_of(
        replicas.begin(), replicas.end(), [&](const cluster::ReplicaReport& replica) {
          return replica.replica == ReplicaId(116) && replica.failure.contains(ReplicaDirOf(16));
        });
  }));
  EXPECT_TRUE(Eventually([&] { return Count(17).ok(); }));

  // The replacement is created once the old replica has been removed.
  cluster::CollectionInfo replaced = Collection("a", {16});
  replaced.shards[0].epoch.conf_version = 3;
  replaced.shards[0].replicas = {{ReplicaId(200), kNode, cluster::ReplicaState::kJoining}};
  placement_.SetCollections({replaced, Collection("b", {17})});
  ASSERT_TRUE(Eventually([&] { return host_->IsRunning(GroupOf(ShardId(16))); }));
  EXPECT_FALSE(std::filesystem::exists(ReplicaDirOf(16)));
  EXPECT_TRUE(std::filesystem::exists(options_.dir + "/shard-16-r200"));
}

// The cluster map lists this node's replica as a member of a Raft group that already exists, but
// the node has neither the replica's log nor its files.
TEST_F(ShardLifecycleTest, MemberWithoutLocalDataIsNotRecreated) {
  cluster::CollectionInfo collection = Collection("a", {16});
  collection.shards[0].epoch.conf_version = 2;
  placement_.SetCollections({collection});
  StartWorker();
  ASSERT_TRUE(Eventually([&] { return ReasonOf(worker_->Ready()) == Reason::kCorruption; }));
  EXPECT_FALSE(host_->HasLog(GroupOf(ShardId(16))));
  EXPECT_FALSE(std::filesystem::exists(ReplicaDirOf(16)));
  // The node can still serve its other shards.
  ASSERT_TRUE(Eventually([&] { return worker_->StartupComplete().ok(); }))
      << worker_->StartupComplete();
}

TEST_F(ShardLifecycleTest, UnexpectedDirectoryFailsStartup) {
  std::filesystem::create_directories(options_.dir + "/photos");
  const auto worker = TryStart();
  EXPECT_EQ(ReasonOf(worker.status()), Reason::kInvalidArgument);
  EXPECT_NE(worker.status().message().find("photos"), absl::string_view::npos);
}

// Shards are created and dropped while requests run. Every request must get a valid response.
TEST_F(ShardLifecycleTest, RequestsRaceWithCreateAndDrop) {
  StartWith({Collection("kept", {16})});
  std::atomic<bool> stop{false};
  std::atomic<uint64_t> newest_shard{17};
  std::vector<std::future<void>> clients;
  for (int t = 0; t < 2; ++t) {
    clients.push_back(std::async(std::launch::async, [&, t] {
      for (uint64_t i = 0; !stop; ++i) {
        const uint64_t shard = newest_shard;
        const auto written = Upsert(shard, {MakePoint(i)});
        const auto found = Search(shard, {0, 1, 0, 1});
        for (const Status& status : {written.status(), found.status()}) {
          const Reason reason = ReasonOf(status);
          EXPECT_TRUE(status.ok() || reason == Reason::kShardNotFound ||
                      reason == Reason::kUnavailable)
              << status;
        }
        EXPECT_TRUE(Upsert(16, {MakePoint(2 * i + static_cast<uint64_t>(t))}).ok());
      }
    }));
  }
  for (uint64_t shard = 17; shard < 32; ++shard) {
    placement_.SetCollections({Collection("kept", {16}), Collection("b", {shard})});
    newest_shard = shard;
    if (shard % 3 != 0) WaitReady();
  }
  stop = true;
  for (auto& client : clients) client.get();
  WaitReady();
  ASSERT_TRUE(Eventually([&] {
    size_t directories = 0;
    for (const auto& item : std::filesystem::directory_iterator(options_.dir)) {
      directories += item.is_directory() ? 1 : 0;
    }
    return directories == 2;
  }));
}

}  // namespace
}  // namespace vectron::worker
