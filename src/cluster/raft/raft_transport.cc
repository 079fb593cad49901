#include "cluster/raft/raft_transport.h"

#include <fmt/format.h>

#include <string>
#include <utility>

#include "base/logging.h"
#include "net/grpc/status.h"

namespace vectron::cluster {
namespace {

constexpr std::chrono::milliseconds kDirectoryPollPeriod{250};
constexpr std::chrono::seconds kSnapshotCleanupPeriod{10};

prometheus::Counter& CounterOf(MetricsRegistry* registry, const char* name, const char* help) {
  return prometheus::BuildCounter().Name(name).Help(help).Register(*registry).Add({});
}

// Returns true if the node can host Raft replicas.
bool CanHostReplicas(const NodeInfo& node) {
  return node.state != NodeState::kRemoved && !node.addresses.internal.empty() &&
         (node.roles.placement || node.roles.worker);
}

}  // namespace

RaftTransport::Metrics::Metrics(MetricsRegistry* registry)
    : sent(CounterOf(registry, "vectron_raft_messages_sent_total",
                     "Raft messages sent to other nodes, including dropped ones")),
      dropped(CounterOf(
          registry, "vectron_raft_messages_dropped_total",
          "Raft messages dropped because there was no connection or the send queue was full")),
      received(CounterOf(registry, "vectron_raft_messages_received_total",
                         "Raft messages received from other nodes")) {}

StatusOr<std::unique_ptr<RaftTransport>> RaftTransport::Start(const RaftTransportOptions& options,
                                                              const Environment& environment) {
  std::unique_ptr<RaftTransport> transport(new RaftTransport(options, environment));
  if (transport->message_loop_ == nullptr) {
    VECTRON_ASSIGN_OR_RETURN(transport->own_message_loop_,
                             net::ClientLoop::Start(environment.runtime, {.name = "raft-peers"}));
    transport->message_loop_ = transport->own_message_loop_.get();
  }
  VECTRON_ASSIGN_OR_RETURN(transport->snapshot_loop_,
                           net::ClientLoop::Start(environment.runtime, {.name = "snapshots"}));
  transport->snapshot_receiver_ = std::make_unique<SnapshotReceiver>(
      environment.runtime, options.receive, &transport->dispatcher_);
  transport->snapshot_sender_ = std::make_unique<SnapshotSender>(
      options.self, options.send,
      SnapshotSender::Environment{transport->snapshot_loop_.get(), environment.directory,
                                  &transport->snapshot_read_pool_, options.identity.get()});
  RaftTransport* const started = transport.get();
  started->message_loop_->Post([started] { started->SyncWithDirectory(); });
  started->snapshot_loop_->Post([started] { started->CleanUpSnapshots(); });
  return transport;
}

RaftTransport::RaftTransport(const RaftTransportOptions& options, const Environment& environment)
    : options_(options),
      environment_(environment),
      metrics_(environment.metrics),
      snapshot_read_pool_(environment.runtime,
                          {.name = "snapshot-read", .priority = ThreadPriority::kBackground}) {}

RaftTransport::~RaftTransport() { Stop(); }

void RaftTransport::Stop() {
  std::map<NodeId, std::shared_ptr<PeerLink>> links;
  std::map<std::shared_ptr<IncomingCall>, NodeId> incoming;
  {
    MutexLock lock(mutex_);
    is_stopped_ = true;
    std::swap(links, links_);
    std::swap(incoming, incoming_streams_);
  }
  const net::GrpcStatus cause =
      net::ToGrpcStatus(MakeError(Reason::kShuttingDown, "the process is shutting down"));
  for (const auto& [stream, from] : incoming) stream->End(cause);
  for (const auto& [node, link] : links) link->Close();
  if (snapshot_sender_ != nullptr) snapshot_sender_->Stop();
  if (own_message_loop_ != nullptr) own_message_loop_->Stop();
  if (snapshot_loop_ != nullptr) snapshot_loop_->Stop();
  snapshot_read_pool_.Stop();
  if (snapshot_receiver_ != nullptr) snapshot_receiver_->Stop();
}

void RaftTransport::SetReceiver(consensus::TransportReceiver* receiver) {
  dispatcher_.SetReceiver(receiver);
  // The callbacks of outgoing snapshots refer to the receiver that is being detached, so end those
  // transfers now.
  if (receiver == nullptr) snapshot_sender_->FailAll();
}

// Sending ------------------------------------------------------------------------------

void RaftTransport::Send(NodeId to, std::vector<consensus::GroupMessage> messages) {
  const size_t count = messages.size();
  const std::shared_ptr<PeerLink> link = LinkTo(to);
  const size_t dropped = link == nullptr ? count : link->Send(std::move(messages));
  metrics_.sent.Increment(static_cast<double>(count));
  if (dropped > 0) metrics_.dropped.Increment(static_cast<double>(dropped));
}

void RaftTransport::SendSnapshot(NodeId to, consensus::SnapshotTransfer transfer,
                                 std::function<void(Status)> done) {
  snapshot_sender_->Send(to, std::move(transfer), std::move(done));
}

std::shared_ptr<PeerLink> RaftTransport::LinkTo(NodeId node) {
  MutexLock lock(mutex_);
  if (is_stopped_) return nullptr;
  std::shared_ptr<PeerLink>& link = links_[node];
  if (link == nullptr) {
    link = std::make_shared<PeerLink>(options_.self, options_.link,
                                      PeerLink::Environment{message_loop_, environment_.directory,
                                                            &dispatcher_, options_.identity.get()},
                                      node);
    link->Start();
  }
  return link;
}

// Polls the peer directory, which lists the cluster's nodes and their addresses. When the list
// changes, connects to the nodes that can host replicas and disconnects from the others.
void RaftTransport::SyncWithDirectory() {
  const uint64_t version = environment_.directory->version();
  if (std::exchange(directory_version_, version) != version) {
    for (const NodeInfo& node : environment_.directory->All()) {
      if (node.node == options_.self.id.node) continue;
      if (CanHostReplicas(node)) {
        // Skip the reconnect backoff. The peer may have a new address. It may also have rejected
        // this node only because it had an older node list.
        if (const auto link = LinkTo(node.node)) link->ReconnectNow();
      } else {
        Disconnect(node.node);
      }
    }
  }
  message_loop_->PostAfter(kDirectoryPollPeriod, [this] { SyncWithDirectory(); });
}

void RaftTransport::Disconnect(NodeId node) {
  std::shared_ptr<PeerLink> link;
  std::vector<std::shared_ptr<IncomingCall>> streams;
  {
    MutexLock lock(mutex_);
    const auto found = links_.find(node);
    if (found != links_.end()) {
      link = std::move(found->second);
      links_.erase(found);
    }
    for (const auto& [stream, from] : incoming_streams_) {
      if (from == node) streams.push_back(stream);
    }
    for (const auto& stream : streams) incoming_streams_.erase(stream);
  }
  if (link != nullptr) link->Close();
  for (const auto& stream : streams) {
    stream->End(net::ToGrpcStatus(InvalidArgument(fmt::format(
        "node {} was removed from the cluster or does not host Raft groups", node.value()))));
  }
}

void RaftTransport::CleanUpSnapshots() {
  SnapshotReceiver* const snapshots = snapshot_receiver_.get();
  // If the queue is full, skip this run. The cleanup is not urgent.
  if (!snapshots->Run([snapshots] { snapshots->DropIdle(); })) {
    VECTRON_LOG_DEBUG("postponing cleanup of incoming snapshots: the task queue is full");
  }
  snapshot_loop_->PostAfter(kSnapshotCleanupPeriod, [this] { CleanUpSnapshots(); });
}

// Receiving ----------------------------------------------------------------------------

// `hello` is the first message of an incoming stream. It identifies the sender and the recipient.
Status RaftTransport::ValidateHello(const StreamHello& hello) {
  Status status = CheckHello(hello, options_.self, *environment_.directory);
  if (status.ok()) return status;
  MutexLock lock(mutex_);
  if (rejection_log_throttle_.ShouldLog(status, environment_.runtime->Now())) {
    VECTRON_LOG_WARN("rejected a Raft stream from another node: {}", std::string(status.message()));
  }
  return status;
}

Status RaftTransport::AcceptStream(const std::shared_ptr<IncomingCall>& stream,
                                   const StreamHello& hello) {
  VECTRON_RETURN_IF_ERROR(ValidateHello(hello));
  std::shared_ptr<IncomingCall> previous;
  {
    MutexLock lock(mutex_);
    if (is_stopped_) return MakeError(Reason::kShuttingDown, "the process is shutting down");
    for (const auto& [other, from] : incoming_streams_) {
      if (from == hello.from.node) previous = other;
    }
    incoming_streams_.emplace(stream, hello.from.node);
  }
  // End the peer's previous stream now. If it were left to time out, a healthy peer would be
  // reported as lost.
  if (previous != nullptr) {
    OnStreamBroken(previous, hello.from.node);
    previous->End({absl::StatusCode::kUnavailable, "replaced by a newer stream"});
  }
  dispatcher_.OnStreamOpened(hello.from.node);
  if (!hello.address.empty() &&
      environment_.directory->OverrideAddress(hello.from.node, hello.from.store, hello.address)) {
    VECTRON_LOG_INFO("node {} has moved to {}", hello.from.node.value(), hello.address);
  }
  // The peer is alive, so reconnect to it without waiting for the backoff.
  if (const auto link = LinkTo(hello.from.node)) link->ReconnectNow();
  return OkStatus();
}

void RaftTransport::OnMessages(NodeId from, std::vector<consensus::GroupMessage> messages) {
  metrics_.received.Increment(static_cast<double>(messages.size()));
  dispatcher_.Deliver(from, std::move(messages));
}

void RaftTransport::OnStreamBroken(const std::shared_ptr<IncomingCall>& stream, NodeId from) {
  {
    MutexLock lock(mutex_);
    if (incoming_streams_.erase(stream) == 0) return;
  }
  dispatcher_.OnStreamBroken(from);
}

}  // namespace vectron::cluster
