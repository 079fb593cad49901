// Tests two node roles together in one process: the placement driver, which owns the cluster's
// metadata, and a worker, which hosts shards. They use the real Raft implementation, store and
// index. The tests call them directly, without the third role, the gateway. A crash is simulated by
// destroying the components without stopping them gracefully.

#include <gtest/gtest.h>

#include <atomic>
#include <filesystem>
#include <future>
#include <map>
#include <memory>
#include <set>

#include "base/random.h"
#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/testing/temp_dir.h"
#include "consensus/host.h"
#include "placement/placement.h"
#include "worker/worker.h"

namespace vectron {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr uint32_t kDimension = 8;

Deadline DeadlineAfter(Duration delay) { return SystemRuntime().Now() + delay; }

CollectionConfig Config(const std::string& name, uint32_t shard_count) {
  CollectionConfig config;
  config.name = name;
  VectorConfig vector;
  vector.dimension = kDimension;
  config.vectors = {vector};
  config.shard_count = shard_count;
  return config;
}

// Returns a vector that is unique to `id`.
std::vector<float> VectorOf(uint64_t id) {
  Random random(id + 1);
  std::vector<float> values;
  for (uint32_t i = 0; i < kDimension; ++i) values.push_back(static_cast<float>(random.Uniform()));
  return values;
}

Point PointOf(uint64_t id) {
  return {PointId(id), {{"", VectorOf(id)}}, "{\"id\":" + std::to_string(id) + "}"};
}

class RolesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    StartProcess();
    WaitReady();
  }
  void TearDown() override { Crash(); }

  void StartProcess() {
    metrics_ = std::make_unique<MetricsRegistry>();
    consensus::HostOptions host;
    host.self = NodeId(1);
    host.dir = temp_.Join("raft");
    host.seed = SystemRuntime().NewSeed();
    auto opened = consensus::Host::Open(host, {&SystemRuntime(), nullptr, metrics_.get()});
    ASSERT_TRUE(opened.ok()) << opened.status();
    host_ = *std::move(opened);

    placement::PlacementOptions placement;
    placement.dir = temp_.Join("placement");
    placement.node = NodeId(1);
    placement.initial_members = {{.node = NodeId(1), .store = StoreId(7)}};
    auto started =
        placement::Placement::Start(placement, {&SystemRuntime(), host_.get(), metrics_.get()});
    ASSERT_TRUE(started.ok()) << started.status();
    placement_ = *std::move(started);

    worker::WorkerOptions worker;
    worker.node = NodeId(1);
    worker.store = StoreId(7);
    worker.dir = temp_.Join("shards");
    worker.disk_reserve_bytes = 0;
    worker.block_cache_bytes = 8 << 20;
    worker.write_buffer_bytes = 16 << 20;
    worker.poll_interval = milliseconds(5);
    auto started_worker = worker::Worker::Start(
        worker, {&SystemRuntime(), host_.get(), placement_.get(), metrics_.get()});
    ASSERT_TRUE(started_worker.ok()) << started_worker.status();
    worker_ = *std::move(started_worker);
  }
  void Crash() {
    worker_.reset();
    placement_.reset();
    host_.reset();
  }
  void StopProcess() {
    worker_->Stop(DeadlineAfter(seconds(10)));
    placement_->Stop();
    host_->Stop();
    Crash();
  }
  void WaitReady() {
    Mutex mutex;
    CondVar never_notified;
    MutexLock lock(mutex);
    for (int i = 0; i < 10'000 && !worker_->StartupComplete().ok(); ++i) {
      never_notified.WaitFor(mutex, milliseconds(2));
    }
    ASSERT_TRUE(worker_->StartupComplete().ok()) << worker_->StartupComplete();
  }

  StatusOr<cluster::CollectionInfo> Create(const CollectionConfig& config) {
    return SyncCall<cluster::CollectionInfo>([&](auto done) {
      placement_->CreateCollection({config}, DeadlineAfter(seconds(20)), std::move(done));
    });
  }
  StatusOr<bool> Drop(const std::string& name) {
    return SyncCall<bool>([&](auto done) {
      placement_->DropCollection(name, DeadlineAfter(seconds(20)), std::move(done));
    });
  }
  cluster::ClusterMapPtr CurrentMap() {
    auto map = SyncCall<cluster::ClusterMapPtr>(
        [&](auto done) { placement_->GetMap(DeadlineAfter(seconds(20)), std::move(done)); });
    EXPECT_TRUE(map.ok()) << map.status();
    return *map;
  }
  cluster::CollectionInfo Lookup(const std::string& name) {
    return CurrentMap()->collections.at(name);
  }

  static cluster::ShardRoute RouteOf(const cluster::CollectionInfo& info, const PointId& id) {
    for (const cluster::ShardInfo& shard : info.shards) {
      if (shard.range.Contains(id.ShardingHash())) return {shard.id, shard.epoch.version};
    }
    return {};
  }
  StatusOr<WriteResult> Upsert(const cluster::CollectionInfo& info, uint64_t id,
                               CatalogLookup catalog_lookup = {}) {
    cluster::WriteRequest request{
        RouteOf(info, PointId(id)), {}, UpsertPoints{{PointOf(id)}}, DeadlineAfter(seconds(20))};
    request.route.catalog = catalog_lookup;
    return SyncCall<WriteResult>(
        [&](auto done) { worker_->Write(std::move(request), std::move(done)); });
  }
  // Returns the id of the point nearest to the vector of `id`, across all shards.
  StatusOr<PointId> Nearest(const cluster::CollectionInfo& info, uint64_t id) {
    std::optional<ScoredRecord> best;
    for (const cluster::ShardInfo& shard : info.shards) {
      SearchQuery query;
      query.vector = VectorOf(id);
      query.k = 1;
      cluster::SearchRequest request{
          {shard.id, shard.epoch.version}, {}, std::vector<SearchQuery>{std::move(query)}, {}};
      request.read.deadline = DeadlineAfter(seconds(20));
      auto response = SyncCall<cluster::SearchResponse>(
          [&](auto done) { worker_->Search(std::move(request), std::move(done)); });
      if (!response.ok()) return response.status();
      for (ScoredRecord& hit : response->results[0]) {
        if (!best.has_value() || hit.score < best->score) best = std::move(hit);
      }
    }
    if (!best.has_value()) return MakeError(Reason::kPointNotFound, "nothing was found");
    return best->record.id;
  }
  std::optional<Record> Fetch(const cluster::CollectionInfo& info, uint64_t id) {
    Select all;
    all.payload = all.vectors = true;
    cluster::GetRequest request{RouteOf(info, PointId(id)), {}, {PointId(id)}, all};
    auto response = SyncCall<cluster::GetResponse>(
        [&](auto done) { worker_->Get(std::move(request), std::move(done)); });
    EXPECT_TRUE(response.ok()) << response.status();
    if (!response.ok() || response->records.empty()) return std::nullopt;
    return response->records[0];
  }
  StatusOr<cluster::CountResponse> Count(const cluster::ShardInfo& shard,
                                         CatalogLookup catalog_lookup = {}) {
    return SyncCall<cluster::CountResponse>([&](auto done) {
      worker_->Count({{shard.id, shard.epoch.version, catalog_lookup}, {}}, std::move(done));
    });
  }
  uint64_t CountAll(const cluster::CollectionInfo& info) {
    uint64_t count = 0;
    for (const cluster::ShardInfo& shard : info.shards) {
      const auto response = Count(shard);
      EXPECT_TRUE(response.ok()) << response.status();
      if (response.ok()) count += response->stats.point_count;
    }
    return count;
  }
  size_t CountShardDirectories() const {
    size_t count = 0;
    for (const auto& item : std::filesystem::directory_iterator(temp_.Join("shards"))) {
      count += item.is_directory() ? 1 : 0;
    }
    return count;
  }
  // The worker removes the shards of a dropped collection after the drop has been acknowledged.
  void WaitForShardDirectoryCount(size_t count) const {
    const Deadline deadline = DeadlineAfter(seconds(20));
    while (CountShardDirectories() != count && SystemRuntime().Now() < deadline) {
      SystemRuntime().SleepFor(milliseconds(5));
    }
    ASSERT_EQ(CountShardDirectories(), count);
  }

  testing::TempDir temp_;
  std::unique_ptr<MetricsRegistry> metrics_;
  std::unique_ptr<consensus::Host> host_;
  std::unique_ptr<placement::Placement> placement_;
  std::unique_ptr<worker::Worker> worker_;
};

TEST_F(RolesTest, CreateWriteSearchRestartDrop) {
  const auto info = Create(Config("a", 3));
  ASSERT_TRUE(info.ok()) << info.status();
  for (uint64_t id = 0; id < 300; ++id) {
    ASSERT_TRUE(Upsert(*info, id).ok());
    ASSERT_EQ(*Nearest(*info, id), PointId(id));
  }
  for (const bool is_graceful : {false, true}) {
    is_graceful ? StopProcess() : Crash();
    StartProcess();
    WaitReady();
    ASSERT_EQ(Lookup("a"), *info);
    ASSERT_EQ(CountAll(*info), 300u);
    for (uint64_t id = 0; id < 300; id += 7) {
      ASSERT_EQ(*Nearest(*info, id), PointId(id));
      const auto record = Fetch(*info, id);
      ASSERT_TRUE(record.has_value());
      ASSERT_EQ(record->vectors, PointOf(id).vectors);
      ASSERT_EQ(record->payload, PointOf(id).payload);
    }
  }

  const CatalogLookup catalog_lookup{.version = CurrentMap()->version};
  ASSERT_TRUE(Upsert(*info, 1, catalog_lookup).ok());
  for (const cluster::ShardInfo& shard : info->shards)
    ASSERT_TRUE(Count(shard, catalog_lookup).ok());
  EXPECT_TRUE(*Drop("a"));
  // `catalog_lookup` holds the version of the cluster map from before the drop. The drop made every
  // shard reject requests that carry that version (ADR 48). The error depends on how far the
  // removal of the shard has progressed.
  EXPECT_FALSE(Upsert(*info, 1, catalog_lookup).ok());
  for (const cluster::ShardInfo& shard : info->shards)
    EXPECT_FALSE(Count(shard, catalog_lookup).ok());

  ASSERT_NO_FATAL_FAILURE(WaitForShardDirectoryCount(0));
  EXPECT_EQ(ReasonOf(Nearest(*info, 1).status()), Reason::kShardNotFound);
  EXPECT_EQ(ReasonOf(Upsert(*info, 1).status()), Reason::kShardNotFound);
}

// Crashes while clients are writing. Every acknowledged write must survive, and no point may appear
// that was never written.
TEST_F(RolesTest, AcknowledgedWritesSurviveCrashes) {
  const auto info = Create(Config("a", 2));
  ASSERT_TRUE(info.ok()) << info.status();
  std::atomic<uint64_t> next_id{0};
  std::set<uint64_t> acknowledged;
  Mutex mutex;
  for (int round = 0; round < 4; ++round) {
    std::atomic<bool> stop{false};
    std::vector<std::future<void>> clients;
    for (int t = 0; t < 3; ++t) {
      clients.push_back(std::async(std::launch::async, [&] {
        while (!stop) {
          const uint64_t id = next_id++;
          if (!Upsert(*info, id).ok()) continue;
          MutexLock lock(mutex);
          acknowledged.insert(id);
        }
      }));
    }
    const uint64_t until = next_id + 100 + 40 * static_cast<uint64_t>(round);
    while (next_id < until) {
    }
    // Stop Raft while the worker is still running and has writes in flight.
    host_->Stop();
    stop = true;
    for (auto& client : clients) client.get();
    Crash();
    StartProcess();
    WaitReady();
    for (const uint64_t id : acknowledged) {
      const auto record = Fetch(*info, id);
      ASSERT_TRUE(record.has_value()) << "lost " << id;
      ASSERT_EQ(record->vectors, PointOf(id).vectors);
    }
    ASSERT_GE(CountAll(*info), acknowledged.size());
    ASSERT_LE(CountAll(*info), next_id.load());
  }
  EXPECT_GT(acknowledged.size(), 100u);
}

// Crashes between the steps of creating and dropping collections. A dropped collection must leave
// nothing behind, and the remaining ones must serve requests.
TEST_F(RolesTest, CreateAndDropSurviveCrashes) {
  Random random(7);
  std::map<std::string, uint64_t> expected;  // Collection name to the id of its only point.
  for (uint64_t round = 0; round < 8; ++round) {
    const std::string name = "c" + std::to_string(random.Below(3));
    if (expected.erase(name) > 0) {
      auto dropping = std::async(std::launch::async, [&] { return Drop(name); });
      if (random.Below(2) == 0) {
        EXPECT_TRUE(*dropping.get());
      } else {
        while (SyncCall<cluster::ClusterMapPtr>([&](auto done) {
                 placement_->GetMap(DeadlineAfter(seconds(20)), std::move(done));
               })
                   .value()
                   ->collections.contains(name)) {
        }
        Crash();  // The worker has not removed the shards yet.
        dropping.get().status().IgnoreError();
        StartProcess();
      }
    } else {
      const auto info = Create(Config(name, 1 + static_cast<uint32_t>(random.Below(3))));
      ASSERT_TRUE(info.ok()) << info.status();
      ASSERT_TRUE(Upsert(*info, round).ok());
      expected[name] = round;
    }
    if (random.Below(2) == 0) {
      Crash();
      StartProcess();
    }
    WaitReady();
    for (const auto& [existing, id] : expected) {
      const cluster::CollectionInfo info = Lookup(existing);
      ASSERT_EQ(CountAll(info), 1u);
      ASSERT_EQ(*Nearest(info, id), PointId(id));
    }
  }
  size_t shards = 0;
  for (const auto& [name, id] : expected) shards += Lookup(name).shards.size();
  WaitForShardDirectoryCount(shards);
}

// Each client searches after its write is acknowledged and must see that write.
TEST_F(RolesTest, SearchesSeeEveryAcknowledgedWrite) {
  const auto info = Create(Config("a", 2));
  ASSERT_TRUE(info.ok()) << info.status();
  std::vector<std::future<void>> clients;
  for (uint64_t t = 0; t < 4; ++t) {
    clients.push_back(std::async(std::launch::async, [&, t] {
      for (uint64_t i = 0; i < 100; ++i) {
        const uint64_t id = t * 1000 + i;
        ASSERT_TRUE(Upsert(*info, id).ok());
        const auto nearest = Nearest(*info, id);
        ASSERT_TRUE(nearest.ok()) << nearest.status();
        ASSERT_EQ(*nearest, PointId(id));
      }
    }));
  }
  for (auto& client : clients) client.get();
  EXPECT_EQ(CountAll(*info), 400u);
}

}  // namespace
}  // namespace vectron
