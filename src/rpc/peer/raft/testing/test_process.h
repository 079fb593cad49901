#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/metrics.h"
#include "common/mutex.h"
#include "common/testing/temp_dir.h"
#include "rpc/grpc_server.h"
#include "rpc/peer/raft/raft_service.h"
#include "rpc/peer/raft/testing/snapshot_folder.h"

namespace vectron::testing {

// Remembers what it is told.
class RecordingReceiver final : public consensus::TransportReceiver {
 public:
  void OnMessages(NodeId from, std::vector<consensus::GroupMessage> messages) override {
    MutexLock lock(mutex_);
    if (!messages.empty()) ++call_count_;
    for (auto& message : messages) messages_[from].push_back(std::move(message));
    changed_.NotifyAll();
  }
  // Below `dir`, unless `refusal` says no.
  StatusOr<std::string> OnSnapshotOffered(NodeId from, GroupId, const std::string& name,
                                          uint64_t) override {
    MutexLock lock(mutex_);
    if (!refusal.ok()) return refusal;
    return fmt::format("{}/{}-{}", dir, from.value(), name);
  }
  void OnSnapshot(NodeId from, consensus::SnapshotTransfer transfer) override {
    MutexLock lock(mutex_);
    snapshots_.emplace_back(from, std::move(transfer));
    changed_.NotifyAll();
  }
  void OnPeerLost(NodeId peer) override {
    MutexLock lock(mutex_);
    ++losses_[peer];
    changed_.NotifyAll();
  }

  // Wait until there are so many, or at least so many; what there is then.
  std::vector<consensus::GroupMessage> WaitForMessages(NodeId from, size_t count) {
    MutexLock lock(mutex_);
    while (messages_[from].size() < count) changed_.Wait(mutex_);
    return messages_[from];
  }
  int WaitForLoss(NodeId peer, int count = 1) {
    MutexLock lock(mutex_);
    while (losses_[peer] < count) changed_.Wait(mutex_);
    return losses_[peer];
  }
  std::pair<NodeId, consensus::SnapshotTransfer> WaitForSnapshot() {
    MutexLock lock(mutex_);
    while (snapshots_.empty()) changed_.Wait(mutex_);
    return snapshots_.back();
  }
  int loss_count(NodeId peer) {
    MutexLock lock(mutex_);
    return losses_[peer];
  }
  int call_count() {
    MutexLock lock(mutex_);
    return call_count_;
  }
  size_t snapshot_count() {
    MutexLock lock(mutex_);
    return snapshots_.size();
  }

  // Set before anything arrives.
  std::string dir;
  Status refusal;

 private:
  Mutex mutex_;
  CondVar changed_;
  int call_count_ ABSL_GUARDED_BY(mutex_) = 0;  // of OnMessages
  std::map<NodeId, std::vector<consensus::GroupMessage>> messages_ ABSL_GUARDED_BY(mutex_);
  std::map<NodeId, int> losses_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::pair<NodeId, consensus::SnapshotTransfer>> snapshots_ ABSL_GUARDED_BY(mutex_);
};

// A process of a cluster, as far as its transport goes. Its port is taken when it is made; it takes
// part once it is started, and dies with its owner.
class TestProcess {
 public:
  explicit TestProcess(uint64_t node, const std::string& listen = "127.0.0.1:0") {
    options.self = {"cluster", {NodeId(node), StoreId(100 + node)}};
    receiver.dir = folder_.path();
    // Silence is no sign of anything, unless a test says so.
    options.link.keepalive_timeout = std::chrono::minutes(10);
    auto started = rpc::GrpcServer::Start({.listen = listen}, {&service_});
    VECTRON_CHECK_OK(started);
    server_ = *std::move(started);
  }
  ~TestProcess() { Stop(); }

  void Start() {
    auto started = rpc::RaftTransport::Start(options, {&directory, &metrics_});
    VECTRON_CHECK_OK(started);
    transport = *std::move(started);
    transport->SetReceiver(&receiver);
    service_.Attach(transport.get());
  }
  void Stop() {
    if (transport == nullptr) return;
    service_.Attach(nullptr);
    transport->SetReceiver(nullptr);
    transport->Stop();
    server_.reset();
    transport.reset();
  }
  // As others know it. `address`: where they find it, if not where it listens.
  rpc::NodeInfo Info(const std::string& address = "") const {
    return {.node = options.self.id.node,
            .store = options.self.id.store,
            .addresses = {.internal = address.empty() ? server_->address() : address}};
  }
  std::string address() const { return server_->address(); }

  void Send(uint64_t to, std::vector<std::string> texts) {
    std::vector<consensus::GroupMessage> messages;
    for (std::string& text : texts) messages.push_back({GroupId(17), std::move(text)});
    transport->Send(NodeId(to), std::move(messages));
  }
  // Sends until something arrives at `other`: the streams are there then. Nothing of it is under
  // way afterwards.
  void Reach(TestProcess* other) {
    const NodeId self = options.self.id.node;
    const uint64_t to = other->options.self.id.node.value();
    const size_t before = other->receiver.WaitForMessages(self, 0).size();
    size_t count = before;
    for (; count == before; count = other->receiver.WaitForMessages(self, 0).size()) {
      Send(to, {"reach"});
      SleepUntil(SystemClock().Now() + std::chrono::milliseconds(1));
    }
    Send(to, {"reached"});
    while (other->receiver.WaitForMessages(self, count).back().bytes != "reached") ++count;
  }

  rpc::RaftTransportOptions options;  // until Start
  rpc::PeerDirectory directory;
  RecordingReceiver receiver;
  std::unique_ptr<rpc::RaftTransport> transport;

 private:
  const TempDir folder_;
  MetricsRegistry metrics_;
  rpc::RaftService service_;
  std::unique_ptr<rpc::GrpcServer> server_;
};

}  // namespace vectron::testing
