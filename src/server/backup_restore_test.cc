// Tests the backup engine with real workers, a placement driver and a gateway in one process.

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <fstream>

#include "backup/backup_engine.h"
#include "base/atomic_file.h"
#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/testing/eventually.h"
#include "base/testing/temp_dir.h"
#include "base/thread.h"
#include "consensus/host.h"
#include "consensus/testing/memory_network.h"
#include "gateway/gateway.h"
#include "placement/placement.h"
#include "worker/worker.h"

namespace vectron::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

// The system's runtime, with a clock that a test can move forward.
class FastForwardRuntime final : public Runtime {
 public:
  void Advance(Duration duration) { offset_ = offset_.load() + duration; }

  TimePoint Now() const override { return SystemRuntime().Now() + offset_.load(); }
  int64_t WallTimeMs() const override { return SystemRuntime().WallTimeMs(); }
  void SleepFor(Duration duration) override { SystemRuntime().SleepFor(duration); }
  uint64_t NewSeed() override { return SystemRuntime().NewSeed(); }
  Thread StartThread(const std::string& name, ThreadPriority priority,
                     std::function<void()> body) override {
    return SystemRuntime().StartThread(name, priority, std::move(body));
  }

 private:
  std::atomic<Duration> offset_{Duration::zero()};
};

// Calls a function before a worker copies a file.
struct HookedTargets final : cluster::TargetAccess {
  int stream_count() const override { return 1; }
  Status Copy(cluster::FileTransferRequest::Step step, const cluster::TargetRef& target,
              const ShardFile& file, const std::string& path,
              const ProgressCallback& on_progress) override {
    if (before_copy) before_copy(on_progress);
    return real->Copy(step, target, file, path, on_progress);
  }

  cluster::TargetAccess* real = nullptr;
  std::function<void(const ProgressCallback&)> before_copy;
};

// A cluster of nodes 1 to `node_count`, each running a worker. Node 1 also runs the placement
// driver, the gateway and the backup engine.
class BackupCluster {
 public:
  BackupCluster(uint64_t node_count, const std::string& target_dir)
      : network_({}, &SystemRuntime()),
        pump_("network", ThreadPriority::kNormal,
              [this] {
                while (!stop_) {
                  if (!network_.DeliverDuePackets())
                    SystemRuntime().SleepFor(std::chrono::milliseconds(1));
                }
              }),
        processes_(node_count) {
    placement::PlacementOptions options{.dir = temp_.Join("placement"), .node = NodeId(1)};
    for (uint64_t node = 1; node <= node_count; ++node) {
      options.initial_members.push_back(
          {.node = NodeId(node), .store = StoreId(node), .roles = {.placement = node == 1}});
      StartHost(node);
    }
    placement_ = placement::Placement::Start(
                     options, {&SystemRuntime(), processes_[0].host.get(), &metrics_})
                     .value();
    for (uint64_t node = 1; node <= node_count; ++node) StartWorker(node);
    VECTRON_CHECK(Eventually([this] { return Map()->cluster_version == kClusterVersionMax; }));
    const auto find_worker = [this](NodeId node) -> cluster::WorkerApi* {
      return processes_[node.value() - 1].worker.get();
    };
    gateway = gateway::MakeGateway({.placement = placement_.get(),
                                    .runtime = &SystemRuntime(),
                                    .metrics = &metrics_,
                                    .node = NodeId(1),
                                    .find_worker = find_worker});
    engine =
        backup::BackupEngine::Open({.default_dir = target_dir, .lease = std::chrono::seconds(5)},
                                   &SystemRuntime(), &metrics_)
            .value();
    targets.real = engine->target_access();
    engine->Start({.runtime = &job_runtime,
                   .placement = placement_.get(),
                   .find_worker = find_worker,
                   .cached_map = [this] { return Map(); }});
  }
  ~BackupCluster() {
    engine->Stop();
    for (Process& process : processes_) process.worker->Stop(SystemRuntime().Now());
    placement_->Stop();
    for (Process& process : processes_) process.host->Stop();
    stop_ = true;
    pump_.Join();
  }

  static Deadline SecondsFromNow(int seconds) {
    return SystemRuntime().Now() + std::chrono::seconds(seconds);
  }

  cluster::ClusterMapPtr Map() {
    return SyncCall<cluster::ClusterMapPtr>(
               [this](auto done) { placement_->GetMap(SecondsFromNow(30), std::move(done)); })
        .value();
  }
  Status CreateViaPlacementDriver(const CollectionConfig& config) {
    return SyncCall<cluster::CollectionInfo>([&](auto done) {
             placement_->CreateCollection({config, {R"({"owner":"x"})"}}, SecondsFromNow(30),
                                          std::move(done));
           })
        .status();
  }
  Status Change(const cluster::ClusterChange& change) {
    return SyncCall<uint64_t>([&](auto done) {
             gateway->ChangeCluster(change, SecondsFromNow(30), std::move(done));
           })
        .status();
  }
  Status Write(const std::string& name, const WriteOp& op) {
    const auto result = SyncCall<gateway::MergedWriteResult>(
        [&](auto done) { gateway->Write(name, op, {}, std::move(done)); });
    return result.ok() ? result->status : result.status();
  }
  // Returns all points. If `id_set` names a stored set of ids, returns the ids in that set instead,
  // as points without vectors or payloads.
  std::vector<Point> Scroll(const std::string& name, const std::string& id_set = "") {
    const auto result = SyncCall<gateway::RecordsResult>([&](auto done) {
      gateway->Scroll(name, {.limit = 1000, .id_set = id_set}, {id_set.empty(), id_set.empty()}, {},
                      std::move(done));
    });
    EXPECT_EQ(result.status(), OkStatus());
    if (!result.ok()) return {};
    std::vector<Point> points;
    for (const Record& record : result->records) {
      points.push_back({record.id, record.vectors, record.payload});
    }
    return points;
  }
  template <typename Options>
  backup::JobInfo Run(
      StatusOr<backup::JobInfo> (backup::BackupService::*start)(Options, Callback<backup::JobInfo>),
      const std::type_identity_t<Options>& options) {
    return SyncCall<backup::JobInfo>(
               [&](auto done) { VECTRON_CHECK_OK((*engine.*start)(options, std::move(done))); },
               std::chrono::minutes(2))
        .value();
  }
  void StopWorker(NodeId node) { processes_[node.value() - 1].worker->Stop(SecondsFromNow(5)); }

 private:
  struct Process {
    MetricsRegistry metrics;
    std::unique_ptr<consensus::Host> host;
    std::unique_ptr<worker::Worker> worker;
  };

  void StartHost(uint64_t node) {
    Process& process = processes_[node - 1];
    consensus::HostOptions options;
    options.self = NodeId(node);
    options.dir = temp_.Join(fmt::format("{}/raft", node));
    options.disk_reserve_bytes = 0;
    options.seed = node;
    VECTRON_CHECK_OK(MakeDirectories(temp_.Join(std::to_string(node))));
    process.host = consensus::Host::Open(options, {.runtime = &SystemRuntime(),
                                                   .transport = network_.TransportOf(NodeId(node)),
                                                   .metrics = &process.metrics})
                       .value();
  }
  void StartWorker(uint64_t node) {
    Process& process = processes_[node - 1];
    worker::WorkerOptions options;
    options.node = NodeId(node);
    options.store = StoreId(node);
    options.roles.placement = node == 1;
    options.dir = temp_.Join(fmt::format("{}/shards", node));
    options.disk_reserve_bytes = 0;
    options.index_thread_count = 1;
    options.heartbeat_interval = std::chrono::milliseconds(100);
    worker::WorkerEnvironment environment;
    environment.runtime = &SystemRuntime();
    environment.host = process.host.get();
    environment.placement = placement_.get();
    environment.metrics = &process.metrics;
    // The files of the other nodes are relayed.
    if (node == 1) environment.backup_targets = &targets;
    process.worker = worker::Worker::Start(options, environment).value();
  }

  testing::TempDir temp_;
  MetricsRegistry metrics_;
  testing::MemoryNetwork network_;
  std::atomic<bool> stop_{false};
  Thread pump_;
  std::vector<Process> processes_;
  std::unique_ptr<placement::Placement> placement_;

 public:
  FastForwardRuntime job_runtime;
  HookedTargets targets;
  std::unique_ptr<gateway::Gateway> gateway;
  std::unique_ptr<backup::BackupEngine> engine;
};

class BackupRestoreTest : public ::testing::Test {
 protected:
  using Service = backup::BackupService;

  static Point MakePoint(uint64_t id) {
    return {PointId(id), {{"", {static_cast<float>(id), 1}}}, fmt::format(R"({{"n":{}}})", id)};
  }
  static CollectionConfig Config(const std::string& name, uint32_t replication_factor) {
    return {name, {{.dimension = 2}}, 2, replication_factor};
  }

  // Creates the collection "books" and backs it up as "first".
  void FillAndBackUp(BackupCluster& cluster, uint32_t replication_factor,
                     uint32_t total_shard_count = 2) {
    ASSERT_EQ(cluster.CreateViaPlacementDriver(Config("books", replication_factor)), OkStatus());
    for (uint64_t id = 0; id < 200; ++id) points_.push_back(MakePoint(id));
    points_[5].vectors.clear();
    ASSERT_EQ(cluster.Write("books", UpsertPoints{points_}), OkStatus());
    const std::vector<PointId> ids = {PointId(3), PointId(999)};
    ASSERT_EQ(cluster.Write("books", ChangeIdSet{"liked", ChangeIdSet::Kind::kReplace, ids}),
              OkStatus());
    // A shard rejects requests that were routed with a cluster map (the versioned cluster metadata)
    // older than the last change to its collection. Make enough changes that this minimum version
    // exceeds the map version of a new cluster. Restored shards then accept requests only if the
    // restore has reset the minimum.
    for (int i = 0; i < 10; ++i) {
      ASSERT_EQ(
          cluster.Change(cluster::SetPayloadIndex{"books", fmt::format("f{}", i), PayloadIndex()}),
          OkStatus());
    }
    ASSERT_EQ(cluster.Change(cluster::ChangeAliases{{{"live", "books"}}}), OkStatus());
    const backup::JobInfo job =
        cluster.Run(&Service::Create, {.backup = first_backup_, .label = "nightly"});
    ASSERT_EQ(job.error, OkStatus());
    EXPECT_EQ(job.done_bytes, job.total_bytes);
    EXPECT_EQ(job.done_shard_count, total_shard_count);
    first_reused_bytes_ = job.reused_bytes;
  }

  void ExpectRestored(BackupCluster& cluster, const std::string& name) {
    EXPECT_TRUE(cluster.Scroll(name) == points_);
    EXPECT_THAT(cluster.Scroll(name, "liked"), SizeIs(2));
    const cluster::CollectionInfo info = cluster.Map()->collections.at(name);
    EXPECT_THAT(info.payload_schema, SizeIs(10));
    EXPECT_EQ(info.attributes.metadata, R"({"owner":"x"})");
    // Shards detect duplicate writes by session id and sequence number. Because of its fixed seed,
    // a new cluster's gateway reuses those of the old cluster. The restored shards must not discard
    // this write as a duplicate.
    ASSERT_EQ(cluster.Write(name, UpsertPoints{{MakePoint(500), MakePoint(501)}}), OkStatus());
    EXPECT_THAT(cluster.Scroll(name), SizeIs(points_.size() + 2));
  }

  testing::TempDir target_;
  const backup::BackupRef first_backup_{"", "first"};
  std::vector<Point> points_;
  // The bytes that deduplication saved in the first backup. Can be nonzero, because different
  // shards can contain identical files.
  uint64_t first_reused_bytes_ = 0;
};

TEST_F(BackupRestoreTest, RestoresIntoALargerClusterWithMoreReplicas) {
  {
    BackupCluster old(1, target_.path());
    ASSERT_NO_FATAL_FAILURE(FillAndBackUp(old, 1));
  }
  BackupCluster fresh(3, target_.path());
  const backup::JobInfo job =
      fresh.Run(&Service::Restore, {.backup = first_backup_, .replication_factor = 3});
  ASSERT_EQ(job.error, OkStatus());
  EXPECT_THAT(job.warnings, IsEmpty());
  EXPECT_THAT(fresh.Map()->collections, SizeIs(1));
  const cluster::CollectionInfo info = fresh.Map()->collections.at("books");
  EXPECT_THAT(info.aliases, ElementsAre("live"));
  ExpectRestored(fresh, "books");
  for (const cluster::ShardInfo& shard : info.shards) {
    const auto report = SyncCall<gateway::VerifyReport>(
        [&](auto done) { fresh.gateway->VerifyShard("books", shard.id, {}, std::move(done)); });
    ASSERT_EQ(report.status(), OkStatus());
    ASSERT_THAT(report->replicas, SizeIs(3));
    for (const auto& replica : report->replicas) {
      ASSERT_EQ(replica.content.status(), OkStatus());
      EXPECT_TRUE(replica.content == report->replicas.front().content);
    }
  }
}

TEST_F(BackupRestoreTest, RestoresUnderAnotherNameOrInPlaceOfTheOriginal) {
  BackupCluster cluster(1, target_.path());
  ASSERT_NO_FATAL_FAILURE(FillAndBackUp(cluster, 1));
  const backup::JobInfo second = cluster.Run(&Service::Create, {.collections = {"live"}});
  ASSERT_EQ(second.error, OkStatus());
  EXPECT_GT(second.reused_bytes, first_reused_bytes_);
  ASSERT_EQ(cluster.Write("books", DeletePoints{{PointId(1)}}), OkStatus());

  const backup::JobInfo resharded = cluster.Run(
      &Service::Restore, {.backup = first_backup_, .new_name = "copy", .shard_count = 3});
  ASSERT_EQ(resharded.error, OkStatus());
  EXPECT_THAT(resharded.warnings, ElementsAre(::testing::HasSubstr("alias 'live'")));
  EXPECT_THAT(cluster.Map()->collections.at("copy").shards, SizeIs(3));
  ExpectRestored(cluster, "copy");

  EXPECT_EQ(ReasonOf(cluster.Run(&Service::Restore, {.backup = first_backup_}).error),
            Reason::kCollectionExists);
  ASSERT_EQ(cluster.Run(&Service::Restore, {.backup = first_backup_, .replace = true}).error,
            OkStatus());
  EXPECT_TRUE(cluster.Scroll("live") == points_);
  ExpectRestored(cluster, "books");
}

TEST_F(BackupRestoreTest, ACorruptBackupLeavesTheExistingCollectionUntouched) {
  BackupCluster cluster(1, target_.path());
  ASSERT_NO_FATAL_FAILURE(FillAndBackUp(cluster, 1));
  ASSERT_EQ(cluster.Run(&Service::Verify, first_backup_).error, OkStatus());
  const backup::Manifest manifest = cluster.engine->ReadManifest(first_backup_).value();
  const backup::BackupFile file = manifest.collections[0].NeededFiles().back();
  std::ofstream(target_.Join("files/" + file.sha256)) << std::string(file.size_bytes, '?');

  EXPECT_EQ(ReasonOf(cluster.Run(&Service::Verify, first_backup_).error), Reason::kCorruption);
  for (const uint32_t shard_count : {2, 3}) {
    const backup::JobInfo job = cluster.Run(
        &Service::Restore, {.backup = first_backup_, .shard_count = shard_count, .replace = true});
    EXPECT_EQ(ReasonOf(job.error), Reason::kCorruption);
  }
  EXPECT_TRUE(Eventually([&] { return cluster.Map()->collections.size() == 1; }));
  EXPECT_TRUE(cluster.Scroll("books") == points_);
  ASSERT_EQ(cluster.Run(&Service::Delete, first_backup_).error, OkStatus());
  EXPECT_TRUE(std::filesystem::is_empty(target_.Join("files")));
}

TEST_F(BackupRestoreTest, OneCorruptCollectionFailsTheWholeRestore) {
  BackupCluster cluster(1, target_.path());
  ASSERT_EQ(cluster.CreateViaPlacementDriver(Config("zines", 1)), OkStatus());
  ASSERT_NO_FATAL_FAILURE(FillAndBackUp(cluster, 1, /*total_shard_count=*/4));
  ASSERT_EQ(cluster.Write("books", DeletePoints{{PointId(1)}}), OkStatus());
  const backup::Manifest manifest = cluster.engine->ReadManifest(first_backup_).value();
  ASSERT_EQ(manifest.collections.at(1).settings.config.name, "zines");
  for (const backup::BackupFile& file : manifest.collections[1].shards[0].files) {
    // The backup stores identical files only once. An SST file contains the id of its RocksDB
    // database, so it is unique to this shard, and removing it does not affect "books".
    if (file.path.ends_with(".sst")) std::filesystem::remove(target_.Join("files/" + file.sha256));
  }

  const backup::JobInfo job =
      cluster.Run(&Service::Restore, {.backup = first_backup_, .replace = true});
  EXPECT_EQ(ReasonOf(job.error), Reason::kCorruption);
  EXPECT_THAT(job.collections, IsEmpty());
  EXPECT_THAT(cluster.Scroll("books"), SizeIs(points_.size() - 1));
  EXPECT_TRUE(Eventually([&] { return cluster.Map()->collections.size() == 2; }));
}

TEST_F(BackupRestoreTest, BacksUpFromAnotherReplicaWhileOneIsDown) {
  BackupCluster cluster(3, target_.path());
  ASSERT_NO_FATAL_FAILURE(FillAndBackUp(cluster, 3));
  cluster.StopWorker(cluster.Map()->collections.at("books").shards[0].replicas[0].node);
  const backup::JobInfo job = cluster.Run(&Service::Create, {.label = "nightly", .keep_count = 1});
  ASSERT_EQ(job.error, OkStatus());
  const std::vector<backup::BackupInfo> backups = cluster.engine->List("").value();
  ASSERT_THAT(backups, SizeIs(1));
  EXPECT_EQ(backups[0].backup.name, job.backup.name);
  EXPECT_EQ(backups[0].collections.at(0).point_count, points_.size());

  BackupCluster smaller(1, target_.path());
  const backup::JobInfo restored = smaller.Run(&Service::Restore, {.backup = job.backup});
  ASSERT_EQ(restored.error, OkStatus());
  EXPECT_THAT(restored.warnings, ElementsAre(::testing::HasSubstr("lowered from 3 to 1")));
  ExpectRestored(smaller, "books");
}

TEST_F(BackupRestoreTest, AJobTimesOutOnlyIfItMakesNoProgress) {
  std::atomic<int> slow_steps_left = 0;
  std::atomic<bool> is_stalled = false;
  BackupCluster cluster(1, target_.path());
  ASSERT_NO_FATAL_FAILURE(FillAndBackUp(cluster, 1));
  cluster.targets.before_copy = [&](const cluster::TargetAccess::ProgressCallback& on_progress) {
    while (is_stalled || slow_steps_left-- > 0) {
      if (!is_stalled) on_progress(0).IgnoreError();
      SystemRuntime().SleepFor(std::chrono::milliseconds(200));
      cluster.job_runtime.Advance(std::chrono::minutes(50));
    }
  };
  slow_steps_left = 6;
  EXPECT_EQ(cluster.Run(&Service::Create, {}).error, OkStatus());
  is_stalled = true;
  const backup::JobInfo job = cluster.Run(&Service::Create, {});
  is_stalled = false;
  EXPECT_THAT(job.error.ToString(), ::testing::HasSubstr("no progress for 3600 seconds"));
}

TEST_F(BackupRestoreTest, HidesAndDropsTheCollectionOfAnInterruptedRestore) {
  BackupCluster cluster(1, target_.path());
  // A restore first builds a staging collection under a reserved name. Simulate a leftover one.
  ASSERT_EQ(cluster.CreateViaPlacementDriver(Config(MakeStagingName(7), 1)), OkStatus());
  const auto listed = SyncCall<std::vector<cluster::CollectionInfo>>(
      [&](auto done) { cluster.gateway->ListCollections(kNoDeadline, std::move(done)); });
  EXPECT_THAT(listed.value(), IsEmpty());
  const auto created = SyncCall<cluster::CollectionInfo>([&](auto done) {
    cluster.gateway->CreateCollection({Config(MakeStagingName(8), 1)}, kNoDeadline,
                                      std::move(done));
  });
  EXPECT_EQ(ReasonOf(created.status()), Reason::kInvalidArgument);
  EXPECT_TRUE(Eventually([&] { return cluster.Map()->collections.empty(); }));
}

}  // namespace
}  // namespace vectron::server
