#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/peer/peer_identity.h"
#include "cluster/raft/handshake.h"
#include "cluster/raft/message_queue.h"
#include "cluster/raft/raft_dispatcher.h"
#include "consensus/transport.h"
#include "net/grpc/client/client_channel.h"
#include "net/grpc/client/client_loop.h"

namespace vectron::cluster {

struct PeerLinkOptions {
  MessageQueue::Limits queue;
  // The peer is pinged at this interval, and considered lost if it does not respond within the
  // timeout. The Raft groups that a lost peer was leading start elections, so the timeout must be
  // long enough for repeated TCP retransmissions on a congested link. A long timeout does not delay
  // failover, because the failure detector in consensus::Host notices a hung peer sooner.
  std::chrono::milliseconds keepalive_interval{1'000};
  std::chrono::milliseconds keepalive_timeout{1'500};
  std::chrono::milliseconds connect_timeout{1'000};
  // The initial and maximum backoff for reconnecting after the stream breaks.
  std::chrono::milliseconds reconnect_delay{10};
  std::chrono::milliseconds reconnect_delay_max{1'000};
  // The delay before reconnecting after the peer has rejected this node.
  std::chrono::milliseconds retry_delay_after_rejection{5'000};
};

// The outgoing Raft message stream to one peer. It uses a dedicated connection and reconnects
// whenever the stream breaks. Thread-safe.
class PeerLink : public std::enable_shared_from_this<PeerLink> {
 public:
  // The pointers are not owned and must outlive the link.
  struct Environment {
    net::ClientLoop* loop = nullptr;
    const PeerDirectory* directory = nullptr;
    RaftDispatcher* dispatcher = nullptr;
    IdentityService* identity = nullptr;
  };

  // Creates a link from `self` to `node`.
  PeerLink(const LocalNodeIdentity& self, const PeerLinkOptions& options,
           const Environment& environment, NodeId node);
  ~PeerLink();

  // Starts connecting. Call once.
  void Start();
  // Queues the messages and returns the number that were dropped.
  size_t Send(std::vector<consensus::GroupMessage> messages);
  // Skips any pending backoff. Call this when the peer is likely to be reachable again.
  void ReconnectNow();
  // Ends the stream permanently, without reporting the peer as lost.
  void Close();

 private:
  class Stream;

  // Loop thread only.
  void Dial();
  void DialAfter(Duration delay);
  void OnHelloAck();
  void OnEnd(const net::CallOutcome& outcome);
  StatusOr<std::shared_ptr<net::ClientChannel>> ChannelTo(const NodeInfo& peer);

  const LocalNodeIdentity self_;
  const PeerLinkOptions options_;
  const Environment environment_;
  const NodeId node_;
  MessageQueue queue_;

  Mutex mutex_;
  std::shared_ptr<Stream> stream_ ABSL_GUARDED_BY(mutex_);
  bool is_closed_ ABSL_GUARDED_BY(mutex_) = false;

  // Accessed only by the loop thread.
  std::shared_ptr<net::ClientChannel> channel_;
  uint64_t dial_sequence_ = 0;  // Sequence number of the scheduled dial. Older timers are ignored.
  bool dial_scheduled_ = false;
  Duration backoff_;
  bool is_accepted_ = false;  // Whether the peer has accepted the current stream's handshake.
  TimePoint accepted_at_;
  TimePoint next_warning_;  // The earliest time to log the next warning about a failed stream.
  LogThrottle rejection_log_throttle_;
};

}  // namespace vectron::cluster
