#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/metrics.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "base/testing/temp_dir.h"
#include "cluster/raft/raft_service.h"
#include "cluster/raft/testing/snapshot_dir.h"
#include "net/grpc/grpc_server.h"

namespace vectron::testing {

// A TransportReceiver that records everything it receives.
class RecordingReceiver final : public consensus::TransportReceiver {
 public:
  void OnMessages(NodeId from, std::vector<consensus::GroupMessage> messages) override {
    MutexLock lock(mutex_);
    ++(messages.empty() ? empty_batch_count_ : batch_count_);
    for (auto& message : messages) messages_[from].push_back(std::move(message));
    changed_.NotifyAll();
  }
  // Accepts the snapshot by returning a path for it under `dir`. If `rejection` is set to an error,
  // returns that error instead.
  StatusOr<std::string> OnSnapshotOffered(NodeId from, GroupId, const std::string& name,
                                          uint64_t) override {
    MutexLock lock(mutex_);
    if (!rejection.ok()) return rejection;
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

  // Waits for at least `count` messages from node `from`, and returns all of its messages so far.
  std::vector<consensus::GroupMessage> WaitForMessages(NodeId from, size_t count) {
    MutexLock lock(mutex_);
    while (messages_[from].size() < count) changed_.Wait(mutex_);
    return messages_[from];
  }
  // Waits for at least `count` OnPeerLost calls for `peer`, and returns the number of calls so far.
  int WaitForLoss(NodeId peer, int count = 1) {
    MutexLock lock(mutex_);
    while (losses_[peer] < count) changed_.Wait(mutex_);
    return losses_[peer];
  }
  // Waits until a snapshot has arrived, and returns the latest one with its sender.
  std::pair<NodeId, consensus::SnapshotTransfer> WaitForSnapshot() {
    MutexLock lock(mutex_);
    while (snapshots_.empty()) changed_.Wait(mutex_);
    return snapshots_.back();
  }
  int loss_count(NodeId peer) {
    MutexLock lock(mutex_);
    return losses_[peer];
  }
  // The number of OnMessages calls without messages. The transport makes such a call whenever part
  // of a large message arrives.
  int empty_batch_count() {
    MutexLock lock(mutex_);
    return empty_batch_count_;
  }
  // The number of OnMessages calls with at least one message.
  int batch_count() {
    MutexLock lock(mutex_);
    return batch_count_;
  }
  size_t snapshot_count() {
    MutexLock lock(mutex_);
    return snapshots_.size();
  }

  // Set these before anything is received.
  std::string dir;
  Status rejection;

 private:
  Mutex mutex_;
  CondVar changed_;
  int empty_batch_count_ ABSL_GUARDED_BY(mutex_) = 0;
  int batch_count_ ABSL_GUARDED_BY(mutex_) = 0;
  std::map<NodeId, std::vector<consensus::GroupMessage>> messages_ ABSL_GUARDED_BY(mutex_);
  std::map<NodeId, int> losses_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::pair<NodeId, consensus::SnapshotTransfer>> snapshots_ ABSL_GUARDED_BY(mutex_);
};

// Stands in for one server process, inside the test's own process. It consists of a gRPC server and
// a Raft transport. The constructor starts the gRPC server, Start starts the transport, and the
// destructor stops both.
class TestProcess {
 public:
  explicit TestProcess(uint64_t node, const std::string& listen = "127.0.0.1:0") {
    options.self = {"cluster", {NodeId(node), StoreId(100 + node)}};
    receiver.dir = temp_dir_.path();
    // Effectively disable the keepalive timeout. Tests that need it override this.
    options.link.keepalive_timeout = std::chrono::minutes(10);
    auto started = net::GrpcServer::Start(
        &SystemRuntime(),
        {.listen = listen, .high_priority_services = {&service_, options.identity.get()}},
        {&service_, options.identity.get()});
    VECTRON_CHECK_OK(started);
    server_ = *std::move(started);
  }
  ~TestProcess() { Stop(); }

  void Start() {
    options.identity->SetSelf({"", options.self.id.store, ""});
    auto started = cluster::RaftTransport::Start(
        options, {&SystemRuntime(), &directory, &metrics_, server_->high_priority_loop()});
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
    server_->Shutdown(std::chrono::milliseconds::zero());
    transport.reset();
    server_.reset();
  }
  // Returns this node's entry for a PeerDirectory. The entry's address is `address`, or the listen
  // address if `address` is empty.
  cluster::NodeInfo Info(const std::string& address = "") const {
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
  // Sends messages until one arrives at `other`, which shows that the stream is established. None
  // of them is still in flight on return.
  void WaitUntilConnectedTo(TestProcess* other) {
    const NodeId self = options.self.id.node;
    const uint64_t to = other->options.self.id.node.value();
    const size_t before = other->receiver.WaitForMessages(self, 0).size();
    size_t count = before;
    for (; count == before; count = other->receiver.WaitForMessages(self, 0).size()) {
      Send(to, {"probe"});
      SystemRuntime().SleepFor(std::chrono::milliseconds(1));
    }
    Send(to, {"last probe"});
    while (other->receiver.WaitForMessages(self, count).back().bytes != "last probe") ++count;
  }

  cluster::RaftTransportOptions options;  // May be modified before Start.
  cluster::PeerDirectory directory;
  RecordingReceiver receiver;
  std::unique_ptr<cluster::RaftTransport> transport;

 private:
  const TempDir temp_dir_;
  MetricsRegistry metrics_;
  cluster::RaftService service_;
  std::unique_ptr<net::GrpcServer> server_;
};

}  // namespace vectron::testing
