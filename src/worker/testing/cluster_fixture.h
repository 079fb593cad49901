#pragma once

#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/atomic_file.h"
#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/testing/eventually.h"
#include "base/testing/temp_dir.h"
#include "base/thread.h"
#include "consensus/host.h"
#include "consensus/testing/memory_network.h"
#include "worker/testing/fake_placement.h"
#include "worker/testing/worker_fixture.h"
#include "worker/worker.h"

namespace vectron::worker::testing {

// Runs several workers in one process, each with its own Raft host, on an in-memory network.
class ClusterFixture : public ::testing::Test {
 protected:
  struct Process {
    MetricsRegistry metrics;
    std::unique_ptr<consensus::Host> host;
    std::unique_ptr<Worker> worker;
  };

  ClusterFixture()
      : network_({}, &SystemRuntime()),
        network_thread_("network", ThreadPriority::kNormal, [this] { DeliverPackets(); }) {}
  ~ClusterFixture() override {
    while (!processes_.empty()) Kill(processes_.begin()->first);
    stop_ = true;
    network_thread_.Join();
  }

  std::string DirOf(NodeId node) const { return temp_.Join(std::to_string(node.value())); }

  void Start(NodeId node) {
    Process& process = processes_[node];
    consensus::HostOptions host;
    host.self = node;
    host.dir = DirOf(node) + "/raft";
    host.disk_reserve_bytes = 0;
    host.seed = node.value();
    ASSERT_EQ(MakeDirectories(DirOf(node)), OkStatus());
    network_.Isolate(node, false);
    auto opened = consensus::Host::Open(host, {.runtime = &SystemRuntime(),
                                               .transport = network_.TransportOf(node),
                                               .metrics = &process.metrics});
    ASSERT_TRUE(opened.ok()) << opened.status();
    process.host = *std::move(opened);
    WorkerOptions options = options_;
    options.node = node;
    options.dir = DirOf(node) + "/shards";
    auto worker = Worker::Start(
        options, {&SystemRuntime(), process.host.get(), &placement_, &process.metrics});
    ASSERT_TRUE(worker.ok()) << worker.status();
    process.worker = *std::move(worker);
  }
  void StartAll(uint64_t count) {
    for (uint64_t node = 1; node <= count; ++node) Start(NodeId(node));
  }

  // Simulates kill -9. The node sends nothing more, and its peers detect the crash.
  void Kill(NodeId node) {
    network_.Isolate(node, true);
    Process& process = processes_.at(node);
    process.worker.reset();
    process.host.reset();
    processes_.erase(node);
    network_.Crash(node);
  }

  Worker& WorkerOf(NodeId node) { return *processes_.at(node).worker; }
  consensus::Host& HostOf(NodeId node) { return *processes_.at(node).host; }

  // Returns the shard's leader. If several nodes claim to lead, picks the one in the highest term.
  std::optional<NodeId> LeaderOf(ShardId shard) {
    std::optional<NodeId> leader;
    Term term;
    for (const auto& [node, process] : processes_) {
      const auto status = process.host->GetStatus(GroupOf(shard));
      if (!status.ok() || !status->is_leader || status->term <= term) continue;
      leader = node;
      term = status->term;
    }
    return leader;
  }

  // Tries each worker in turn until the write succeeds, as a gateway would.
  StatusOr<WriteResult> Write(ShardId shard, const WriteOp& op) {
    const WriteSession session{.session = 1, .sequence = ++sequence_, .acked_below = sequence_};
    StatusOr<WriteResult> result = MakeError(Reason::kUnavailable, "there is no worker");
    const bool is_done = Eventually([&] {
      for (const auto& item : processes_) {
        Worker& worker = *item.second.worker;
        const Deadline deadline = SystemRuntime().Now() + std::chrono::seconds(1);
        cluster::WriteRequest request{{shard, 1}, session, op, deadline};
        result = SyncCall<WriteResult>(
            [&](auto done) { worker.Write(std::move(request), std::move(done)); });
        if (result.ok()) return true;
      }
      return false;
    });
    EXPECT_TRUE(is_done) << result.status();
    return result;
  }
  StatusOr<WriteResult> Upsert(ShardId shard, std::vector<Point> points) {
    return Write(shard, UpsertPoints{std::move(points)});
  }

  StatusOr<uint64_t> Count(NodeId node, ShardId shard, cluster::ReadOptions read = {}) {
    if (read.deadline == kNoDeadline) {
      read.deadline = SystemRuntime().Now() + std::chrono::seconds(10);
    }
    auto response = SyncCall<cluster::CountResponse>(
        [&](auto done) { WorkerOf(node).Count({{shard, 1}, read}, std::move(done)); });
    if (!response.ok()) return response.status();
    return response->stats.point_count;
  }

  // Waits until every node has its assigned replicas and all removed replicas are destroyed.
  void WaitSettled() {
    ASSERT_TRUE(Eventually([&] {
      if (!placement_.IsSettled()) return false;
      for (const auto& [node, process] : processes_) {
        if (!process.worker->Ready().ok()) return false;
      }
      return true;
    }));
  }

  vectron::testing::TempDir temp_;
  FakePlacement placement_;
  WorkerOptions options_ = TestOptions();

 private:
  void DeliverPackets() {
    Mutex mutex;
    CondVar never_notified;
    while (!stop_) {
      if (network_.DeliverDuePackets()) continue;
      MutexLock lock(mutex);
      never_notified.WaitFor(mutex, std::chrono::milliseconds(1));
    }
  }

  vectron::testing::MemoryNetwork network_;
  std::map<NodeId, Process> processes_;
  uint64_t sequence_ = 0;
  std::atomic<bool> stop_{false};
  Thread network_thread_;
};

}  // namespace vectron::worker::testing
