#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <vector>

#include "common/clock.h"
#include "common/mutex.h"
#include "consensus/transport.h"
#include "rpc/client/client_channel.h"
#include "rpc/client/client_loop.h"
#include "rpc/peer/peer_directory.h"
#include "rpc/peer/peer_identity.h"
#include "rpc/peer/raft/delivery.h"
#include "rpc/peer/raft/handshake.h"
#include "rpc/peer/raft/message_queue.h"

namespace vectron::rpc {

struct PeerLinkOptions {
  MessageQueue::Limits queue;
  // A peer that does not say anything for the first is asked to, and is lost if it does not within
  // the second.
  std::chrono::milliseconds keepalive_interval{500};
  std::chrono::milliseconds keepalive_timeout{500};
  std::chrono::milliseconds connect_timeout{1'000};
  // After a stream broke: the first attempt, and the longest wait between those that follow.
  std::chrono::milliseconds reconnect_delay{10};
  std::chrono::milliseconds reconnect_delay_max{1'000};
  // After a peer has refused this process.
  std::chrono::milliseconds refused_delay{5'000};
};

// The way to one other process: a stream of messages over a connection of its own, begun again
// whenever it breaks. Thread-safe.
class PeerLink : public std::enable_shared_from_this<PeerLink> {
 public:
  // Not owned; outlive the link.
  struct Environment {
    ClientLoop* loop = nullptr;
    const PeerDirectory* directory = nullptr;
    Delivery* delivery = nullptr;
    IdentityService* identity = nullptr;
  };

  // To `node`, from `self`.
  PeerLink(const ProcessIdentity& self, const PeerLinkOptions& options,
           const Environment& environment, NodeId node);
  ~PeerLink();

  // Begins to connect. Once.
  void Start();
  // How many messages were dropped.
  size_t Send(std::vector<consensus::GroupMessage> messages);
  // There is reason to believe that the peer can be reached now: an attempt that waits is made.
  void Hurry();
  // Ends the stream for good. The host is not told.
  void Close();

 private:
  class Stream;

  // On the loop's thread.
  void Dial();
  void DialAfter(Duration delay);
  void OnWelcome();
  void OnEnd(const CallEnd& end);
  StatusOr<std::shared_ptr<ClientChannel>> ChannelTo(const NodeInfo& peer);

  const ProcessIdentity self_;
  const PeerLinkOptions options_;
  const Environment environment_;
  const NodeId node_;
  MessageQueue queue_;

  Mutex mutex_;
  std::shared_ptr<Stream> stream_ ABSL_GUARDED_BY(mutex_);
  bool is_closed_ ABSL_GUARDED_BY(mutex_) = false;

  // Of the loop's thread.
  std::shared_ptr<ClientChannel> channel_;
  uint64_t dial_ = 0;  // the one that waits; others are out of date
  bool waits_ = false;
  Duration delay_;
  bool is_welcome_ = false;
  TimePoint welcome_at_;
  TimePoint next_warning_;
  OccasionalLog refusals_;
};

}  // namespace vectron::rpc
