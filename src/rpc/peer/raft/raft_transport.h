#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "common/error.h"
#include "common/metrics.h"
#include "common/mutex.h"
#include "common/thread_pool.h"
#include "consensus/transport.h"
#include "rpc/client/client_loop.h"
#include "rpc/peer/peer_directory.h"
#include "rpc/peer/peer_identity.h"
#include "rpc/peer/raft/delivery.h"
#include "rpc/peer/raft/incoming_call.h"
#include "rpc/peer/raft/peer_link.h"
#include "rpc/peer/raft/snapshot_receiver.h"
#include "rpc/peer/raft/snapshot_sender.h"

namespace vectron::rpc {

struct RaftTransportOptions {
  ProcessIdentity self;
  PeerLinkOptions link;
  SnapshotSenderOptions send;
  SnapshotReceiverOptions receive;
  std::shared_ptr<IdentityService> identity = std::make_shared<IdentityService>();
};

// Carries the messages of all Raft groups between this process and the others of its cluster: one
// stream for each other process and direction, whichever groups they share, and one for each
// snapshot. RaftService takes the streams of the others in. Thread-safe.
//
// Every process that may have members of groups is called from the beginning, and again soon after
// a stream broke; one that comes back calls too, and is then called at once, where it says it is:
// it may have moved, and a majority to agree on a new map may need it.
class RaftTransport final : public consensus::Transport {
 public:
  // Not owned; outlive the transport.
  struct Environment {
    PeerDirectory* directory = nullptr;
    MetricsRegistry* metrics = nullptr;
  };

  // INTERNAL.
  static StatusOr<std::unique_ptr<RaftTransport>> Start(const RaftTransportOptions& options,
                                                        const Environment& environment);
  // Stops, if that was not done.
  ~RaftTransport() override;

  // Ends all streams: the others see that this process goes. Idempotent.
  void Stop();

  void SetReceiver(consensus::TransportReceiver* receiver) override;
  void Send(NodeId to, std::vector<consensus::GroupMessage> messages) override;
  void SendSnapshot(NodeId to, consensus::SnapshotTransfer transfer,
                    std::function<void(Status)> done) override;

  // For streams that others have begun ---------------------------------------------------

  // Why one that begins so is refused, if it is.
  Status Check(const StreamHello& hello);
  // The same; one that is taken is ended when the transport stops.
  Status Admit(const std::shared_ptr<IncomingCall>& stream, const StreamHello& hello);
  void OnMessages(NodeId from, std::vector<consensus::GroupMessage> messages);
  // Of one that was taken, once.
  void OnBroken(const std::shared_ptr<IncomingCall>& stream, NodeId from);

  SnapshotReceiver* snapshots() const { return snapshots_in_.get(); }
  size_t message_bytes_max() const { return options_.link.queue.message_bytes_max; }

 private:
  struct Metrics {
    explicit Metrics(MetricsRegistry* registry);

    prometheus::Counter& sent;
    prometheus::Counter& dropped;
    prometheus::Counter& received;
  };

  RaftTransport(const RaftTransportOptions& options, const Environment& environment);

  // Made if there is none; null once the transport has stopped.
  std::shared_ptr<PeerLink> LinkTo(NodeId node);
  // Calls who is new in the directory, leaves who was removed; again and again.
  void FollowDirectory();
  void Leave(NodeId node);
  void TidySnapshots();

  const RaftTransportOptions options_;
  const Environment environment_;
  const Metrics metrics_;
  Delivery delivery_;
  // Messages and snapshots have a thread each, so that the former never wait for the latter.
  std::unique_ptr<ClientLoop> message_loop_;
  std::unique_ptr<ClientLoop> snapshot_loop_;
  ThreadPool snapshot_files_;  // reads those that are sent
  std::unique_ptr<SnapshotSender> snapshots_out_;
  std::unique_ptr<SnapshotReceiver> snapshots_in_;

  Mutex mutex_;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::map<NodeId, std::shared_ptr<PeerLink>> links_ ABSL_GUARDED_BY(mutex_);
  std::map<std::shared_ptr<IncomingCall>, NodeId> incoming_ ABSL_GUARDED_BY(mutex_);
  OccasionalLog refusals_ ABSL_GUARDED_BY(mutex_);

  uint64_t directory_version_ = 0;  // that is followed; of the messages' thread
};

}  // namespace vectron::rpc
