#pragma once

#include <gtest/gtest.h>

#include <filesystem>
#include <future>
#include <memory>
#include <string>
#include <utility>

#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/testing/eventually.h"
#include "base/thread.h"
#include "consensus/testing/fake_host.h"
#include "placement/placement.h"
#include "placement/testing/catalog_fixture.h"

namespace vectron::placement::testing {

// Returns a registration request for the node with id `node`. Pass 0 for a node that has no id yet.
inline cluster::RegisterRequest MakeRegisterRequest(uint64_t node, std::string cluster_id = "",
                                                    std::string address = "",
                                                    cluster::Labels labels = {}) {
  cluster::RegisterRequest request;
  request.node = NodeId(node);
  request.store = StoreId(node == 0 ? 77 : node);
  request.cluster_id = std::move(cluster_id);
  request.addresses.internal = std::move(address);
  request.labels = std::move(labels);
  return request;
}

inline cluster::ReplicaReport LeaderReport(ShardId shard, ReplicaId replica) {
  return {.shard = shard,
          .replica = replica,
          .is_leader = true,
          .term = Term(1),
          .conf_version = 1,
          .stats = {}};
}

inline Deadline DeadlineAfter(Duration delay) { return SystemRuntime().Now() + delay; }

// A single member of the placement driver, on a fake Raft host whose disk survives restarts.
class PlacementFixture : public ::testing::Test {
 protected:
  void SetUp() override {
    dir_ = ::testing::TempDir() + "placement_" +
           ::testing::UnitTest::GetInstance()->current_test_info()->name();
    std::filesystem::remove_all(dir_);
    options_.dir = dir_;
    options_.node = NodeId(1);
    options_.initial_members = InitialMembers(1);
    StartProcess();
  }
  void TearDown() override {
    Crash();
    std::filesystem::remove_all(dir_);
  }

  virtual std::unique_ptr<consensus::FakeHost> MakeHost() {
    return std::make_unique<consensus::FakeHost>(NodeId(1), disk_);
  }
  void StartProcess() {
    metrics_ = std::make_unique<MetricsRegistry>();
    host_ = MakeHost();
    auto placement = Placement::Start(
        options_, {&SystemRuntime(), host_.get(), metrics_.get(), fetch_store_id_});
    ASSERT_TRUE(placement.ok()) << placement.status();
    placement_ = *std::move(placement);
  }
  // Simulates kill -9: no graceful shutdown and no checkpoint.
  void Crash() {
    placement_.reset();
    host_.reset();
  }

  StatusOr<cluster::CollectionInfo> Create(CollectionConfig config,
                                           Duration timeout = std::chrono::seconds(10)) {
    return SyncCall<cluster::CollectionInfo>([&](auto done) {
      placement_->CreateCollection({config}, DeadlineAfter(timeout), std::move(done));
    });
  }
  std::future<StatusOr<cluster::CollectionInfo>> SendCreate(
      CollectionConfig config, Duration timeout = std::chrono::seconds(10)) {
    auto promise = std::make_shared<std::promise<StatusOr<cluster::CollectionInfo>>>();
    placement_->CreateCollection({std::move(config)}, DeadlineAfter(timeout),
                                 [promise](auto info) { promise->set_value(std::move(info)); });
    return promise->get_future();
  }
  // Returns once the collection is in the map, without waiting for its shards to have leaders.
  std::future<StatusOr<cluster::CollectionInfo>> StartCreate(
      const CollectionConfig& config, Duration timeout = std::chrono::seconds(10)) {
    auto created = SendCreate(config, timeout);
    EXPECT_TRUE(Eventually([&] { return Map()->collections.contains(config.name); }));
    return created;
  }
  StatusOr<bool> Drop(const std::string& name) {
    return SyncCall<bool>([&](auto done) {
      placement_->DropCollection(name, DeadlineAfter(std::chrono::seconds(10)), std::move(done));
    });
  }
  cluster::ClusterMapPtr Map() {
    auto map = SyncCall<cluster::ClusterMapPtr>([&](auto done) {
      placement_->GetMap(DeadlineAfter(std::chrono::seconds(10)), std::move(done));
    });
    EXPECT_TRUE(map.ok()) << map.status();
    return *map;
  }
  StatusOr<cluster::RegisterResponse> Register(cluster::RegisterRequest request) {
    return SyncCall<cluster::RegisterResponse>([&](auto done) {
      placement_->Register(request, DeadlineAfter(std::chrono::seconds(10)), std::move(done));
    });
  }
  StatusOr<cluster::HeartbeatResponse> Heartbeat(cluster::HeartbeatRequest request) {
    return SyncCall<cluster::HeartbeatResponse>(
        [&](auto done) { placement_->Heartbeat(request, std::move(done)); });
  }
  // Sends a heartbeat in which `node` leads every shard that the cluster map assigns to it.
  void HeartbeatAsLeader(NodeId node) {
    const cluster::ClusterMapPtr map = Map();
    cluster::HeartbeatRequest request{node, map->version, {}};
    for (const auto& [name, collection] : map->collections) {
      for (const cluster::ShardInfo& shard : collection.shards) {
        for (const cluster::ShardReplica& replica : shard.replicas) {
          if (replica.node != node) continue;
          request.replicas.push_back(LeaderReport(shard.id, replica.replica));
          request.replicas.back().fence_version = shard.fence.version();
        }
      }
    }
    ASSERT_TRUE(Heartbeat(request).ok());
  }
  StatusOr<uint64_t> Submit(const cluster::ClusterChange& change) {
    return SyncCall<uint64_t>([&](auto done) {
      placement_->ChangeCluster(change, DeadlineAfter(std::chrono::seconds(10)), std::move(done));
    });
  }
  // Runs `call` while node 1 sends heartbeats that report every shard's fence as committed. A fence
  // is the minimum metadata version that a shard accepts in requests. A metadata change completes
  // only after these reports arrive (see placement/fencing.h).
  template <typename Call>
  auto WhileConfirmingFences(Call call) {
    std::packaged_task task(call);
    auto result = task.get_future();
    Thread caller("caller", ThreadPriority::kNormal, [&] { task(); });
    while (result.wait_for(std::chrono::milliseconds(1)) != std::future_status::ready) {
      HeartbeatAsLeader(NodeId(1));
    }
    caller.Join();
    return result.get();
  }
  // Creates a collection and waits until it is ready.
  cluster::CollectionInfo CreateAndWait(const CollectionConfig& config) {
    auto info = StartCreate(config);
    HeartbeatAsLeader(NodeId(1));
    auto result = info.get();
    EXPECT_TRUE(result.ok()) << result.status();
    return *result;
  }

  std::string dir_;
  std::shared_ptr<consensus::FakeHost::Disk> disk_ = std::make_shared<consensus::FakeHost::Disk>();
  PlacementOptions options_;
  decltype(PlacementEnvironment::fetch_store_id) fetch_store_id_;
  std::unique_ptr<MetricsRegistry> metrics_;
  std::unique_ptr<consensus::FakeHost> host_;
  std::unique_ptr<Placement> placement_;
};

}  // namespace vectron::placement::testing
