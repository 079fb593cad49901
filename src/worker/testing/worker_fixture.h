#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/testing/eventually.h"
#include "base/testing/temp_dir.h"
#include "base/thread.h"
#include "consensus/testing/fake_host.h"
#include "worker/testing/fake_placement.h"
#include "worker/worker.h"

namespace vectron::worker::testing {

inline constexpr NodeId kNode{1};
inline constexpr uint32_t kDimension = 4;

// Returns a collection with one L2 vector field and one shard per element of `ids`. Each shard has
// one replica, on kNode. The replica id is the shard id plus 100.
inline cluster::CollectionInfo Collection(const std::string& name, std::vector<uint64_t> ids) {
  cluster::CollectionInfo info;
  info.id = CollectionId(ids.front());
  info.config.name = name;
  VectorConfig vector;
  vector.dimension = kDimension;
  vector.index.set_ef_construct(16);  // keeps indexing fast, even under a sanitizer
  info.config.vectors = {vector};
  info.config.shard_count = static_cast<uint32_t>(ids.size());
  const std::vector<HashRange> ranges = SplitHashSpace(info.config.shard_count);
  for (size_t i = 0; i < ids.size(); ++i) {
    info.shards.push_back(
        {ShardId(ids[i]), info.id, ranges[i], Epoch{1, 1}, {{ReplicaId(ids[i] + 100), kNode}}});
  }
  return info;
}

inline Point MakePoint(uint64_t id, float x = 0) {
  return {PointId(id), {{"", {x, static_cast<float>(id), 0, 1}}}, "{\"id\":1}"};
}

// Returns options with small buffers and fast polling.
inline WorkerOptions TestOptions() {
  WorkerOptions options;
  options.disk_reserve_bytes = 0;
  options.index_thread_count = 1;
  options.block_cache_bytes = 8 << 20;
  options.write_buffer_bytes = 8 << 20;
  options.poll_interval = std::chrono::milliseconds(2);
  return options;
}

// Runs one worker with a fake Raft layer (FakeHost) and a fake placement driver (FakePlacement).
// The data directory survives restarts.
class WorkerFixture : public ::testing::Test {
 protected:
  WorkerFixture() {
    options_.node = kNode;
    options_.dir = temp_.Join("shards");
  }
  ~WorkerFixture() override { Crash(); }

  StatusOr<std::unique_ptr<Worker>> TryStart() {
    if (host_ == nullptr) host_ = std::make_unique<consensus::FakeHost>(kNode, disk_);
    return Worker::Start(options_, {&SystemRuntime(), host_.get(), &placement_, &metrics_});
  }
  void StartWorker() {
    auto worker = TryStart();
    ASSERT_TRUE(worker.ok()) << worker.status();
    worker_ = *std::move(worker);
  }
  // Simulates kill -9.
  void Crash() {
    worker_.reset();
    host_.reset();
  }
  void WaitReady() {
    ASSERT_TRUE(Eventually([&] {
      return worker_->Ready().ok() &&
             placement_.last_heartbeat().map_version == placement_.map_version();
    })) << worker_->Ready();
  }
  // Starts the worker with these collections and waits until it is ready.
  void StartWith(std::vector<cluster::CollectionInfo> collections) {
    placement_.SetCollections(std::move(collections));
    StartWorker();
    WaitReady();
  }

  static Deadline DeadlineIn(Duration delay) { return SystemRuntime().Now() + delay; }
  // Returns the directory of the shard's only replica, for collections from Collection().
  std::string ReplicaDirOf(uint64_t shard) const {
    return options_.dir + "/shard-" + std::to_string(shard) + "-r" + std::to_string(shard + 100);
  }
  static cluster::ShardRoute RouteTo(uint64_t shard) { return {ShardId(shard), 1}; }

  StatusOr<WriteResult> Write(cluster::WriteRequest request) {
    return SyncCall<WriteResult>(
        [&](auto done) { worker_->Write(std::move(request), std::move(done)); });
  }
  StatusOr<WriteResult> Upsert(uint64_t shard, std::vector<Point> points) {
    return Write({RouteTo(shard), {}, UpsertPoints{std::move(points)}, kNoDeadline});
  }
  StatusOr<cluster::SearchResponse> Search(cluster::SearchRequest request) {
    return SyncCall<cluster::SearchResponse>(
        [&](auto done) { worker_->Search(std::move(request), std::move(done)); });
  }
  StatusOr<cluster::SearchResponse> Search(uint64_t shard, std::vector<float> vector,
                                           uint32_t k = 3) {
    SearchQuery query;
    query.vector = std::move(vector);
    query.k = k;
    return Search({RouteTo(shard), {}, std::vector<SearchQuery>{query}, {}});
  }
  StatusOr<uint64_t> Count(uint64_t shard, cluster::ReadOptions read = {}) {
    auto response = SyncCall<cluster::CountResponse>(
        [&](auto done) { worker_->Count({RouteTo(shard), read}, std::move(done)); });
    if (!response.ok()) return response.status();
    return response->stats.point_count;
  }

  vectron::testing::TempDir temp_;
  MetricsRegistry metrics_;
  FakePlacement placement_;
  std::shared_ptr<consensus::FakeHost::Disk> disk_ = std::make_shared<consensus::FakeHost::Disk>();
  WorkerOptions options_ = TestOptions();
  std::unique_ptr<consensus::FakeHost> host_;
  std::unique_ptr<Worker> worker_;
};

}  // namespace vectron::worker::testing
