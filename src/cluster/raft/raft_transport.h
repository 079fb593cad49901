#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "base/error.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread_pool.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/peer/peer_identity.h"
#include "cluster/raft/incoming_call.h"
#include "cluster/raft/peer_link.h"
#include "cluster/raft/raft_dispatcher.h"
#include "cluster/raft/snapshot_receiver.h"
#include "cluster/raft/snapshot_sender.h"
#include "consensus/transport.h"
#include "net/grpc/client/client_loop.h"

namespace vectron::cluster {

struct RaftTransportOptions {
  LocalNodeIdentity self;
  PeerLinkOptions link;
  SnapshotSenderOptions send;
  SnapshotReceiverOptions receive;
  std::shared_ptr<IdentityService> identity = std::make_shared<IdentityService>();
};

// Carries the messages of all Raft groups between this node and its peers. There is one stream per
// peer and direction, shared by all groups, plus one stream per snapshot. RaftService accepts the
// incoming streams. Thread-safe.
//
// The transport connects eagerly to every node that can host replicas, and reconnects soon after a
// stream breaks. When a restarted peer connects, the transport immediately connects back at the
// address that the peer advertises, which may have changed. The transport cannot wait for a new
// address to appear in the cluster metadata: the metadata is itself replicated with Raft, and
// committing the address change may need this peer for a quorum.
class RaftTransport final : public consensus::Transport {
 public:
  // The pointers are not owned and must outlive the transport.
  struct Environment {
    Runtime* runtime = nullptr;
    PeerDirectory* directory = nullptr;
    MetricsRegistry* metrics = nullptr;
    // The loop on which messages arrive, if any can. They are then sent on it too, so that a reply
    // wakes no other thread. It must be stopped after the transport, but before that is destroyed.
    net::EventLoop* message_loop = nullptr;
  };

  // Returns INTERNAL if the event loops cannot be started.
  static StatusOr<std::unique_ptr<RaftTransport>> Start(const RaftTransportOptions& options,
                                                        const Environment& environment);
  // Calls Stop.
  ~RaftTransport() override;

  // Ends all streams, so that peers notice the shutdown. Idempotent.
  void Stop();

  void SetReceiver(consensus::TransportReceiver* receiver) override;
  void Send(NodeId to, std::vector<consensus::GroupMessage> messages) override;
  void SendSnapshot(NodeId to, consensus::SnapshotTransfer transfer,
                    std::function<void(Status)> done) override;

  // Used by incoming streams -------------------------------------------------------------

  // Validates a stream's handshake message, and logs a warning if the stream is rejected.
  Status ValidateHello(const StreamHello& hello);
  // Like ValidateHello, but also registers the stream so that it is ended when the transport stops.
  Status AcceptStream(const std::shared_ptr<IncomingCall>& stream, const StreamHello& hello);
  void OnMessages(NodeId from, std::vector<consensus::GroupMessage> messages);
  // Called once when an admitted stream ends.
  void OnStreamBroken(const std::shared_ptr<IncomingCall>& stream, NodeId from);

  SnapshotReceiver* snapshot_receiver() const { return snapshot_receiver_.get(); }
  size_t message_bytes_max() const { return options_.link.queue.message_bytes_max; }

 private:
  struct Metrics {
    explicit Metrics(MetricsRegistry* registry);

    prometheus::Counter& sent;
    prometheus::Counter& dropped;
    prometheus::Counter& received;
  };

  RaftTransport(const RaftTransportOptions& options, const Environment& environment);

  // Returns the link to `node`, creating it if needed. Returns null after Stop.
  std::shared_ptr<PeerLink> LinkTo(NodeId node);
  // Runs periodically. Connects to nodes that were added to the PeerDirectory (the table of peer
  // addresses), and disconnects from nodes that were removed from it.
  void SyncWithDirectory();
  void Disconnect(NodeId node);
  void CleanUpSnapshots();

  const RaftTransportOptions options_;
  const Environment environment_;
  const Metrics metrics_;
  RaftDispatcher dispatcher_;
  // Messages and snapshots use separate threads, so that snapshots never delay messages.
  std::unique_ptr<net::ClientLoop> own_message_loop_;  // Null if the environment has one.
  net::ClientLoop* message_loop_ = environment_.message_loop;
  std::unique_ptr<net::ClientLoop> snapshot_loop_;
  ThreadPool snapshot_read_pool_;  // Reads the files of outgoing snapshots.
  std::unique_ptr<SnapshotSender> snapshot_sender_;
  std::unique_ptr<SnapshotReceiver> snapshot_receiver_;

  Mutex mutex_;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::map<NodeId, std::shared_ptr<PeerLink>> links_ ABSL_GUARDED_BY(mutex_);
  std::map<std::shared_ptr<IncomingCall>, NodeId> incoming_streams_ ABSL_GUARDED_BY(mutex_);
  LogThrottle rejection_log_throttle_ ABSL_GUARDED_BY(mutex_);

  // The PeerDirectory version that SyncWithDirectory last saw. Accessed only on `message_loop_`.
  uint64_t directory_version_ = 0;
};

}  // namespace vectron::cluster
