#include "cluster/raft/peer_link.h"

#include <algorithm>
#include <utility>

#include "base/logging.h"
#include "cluster/raft/convert_raft.h"
#include "net/grpc/status.h"

namespace vectron::cluster {
namespace {

// When a stream ends, the reconnect backoff is reset only if the stream lasted at least this long.
constexpr std::chrono::seconds kStableStreamDuration{1};
// How often the PeerDirectory is polled while it has no address for the peer.
constexpr std::chrono::milliseconds kUnknownPeerPollInterval{100};
// A warning is logged once a peer has been unreachable for kWarningDelay, and then every
// kWarningInterval.
constexpr std::chrono::seconds kWarningDelay{2};
constexpr std::chrono::seconds kWarningInterval{30};

}  // namespace

// Sends the hello message, followed by frames from the link's queue.
class PeerLink::Stream final : public net::ClientCall {
 public:
  Stream(std::shared_ptr<PeerLink> link, const StreamHello& hello)
      : net::ClientCall({.method = "/vectron.peer.Raft/Messages", .message_bytes_max = 4 << 10}),
        link_(std::move(link)),
        hello_(Encode(hello)) {}

 private:
  Next TakeNextMessage(std::string* message) override {
    if (!hello_.empty()) {
      *message = std::exchange(hello_, {});
      return Next::kMessage;
    }
    MessageFrame frame;
    if (!link_->queue_.PopFrame(&frame)) return Next::kNothing;
    *message = Encode(frame);
    return Next::kMessage;
  }
  void OnMessage(std::string /*message*/) override { link_->OnHelloAck(); }
  void OnEnd(net::CallOutcome outcome) override { link_->OnEnd(outcome); }

  const std::shared_ptr<PeerLink> link_;
  std::string hello_;
};

PeerLink::PeerLink(const LocalNodeIdentity& self, const PeerLinkOptions& options,
                   const Environment& environment, NodeId node)
    : self_(self),
      options_(options),
      environment_(environment),
      node_(node),
      queue_(options.queue),
      backoff_(options.reconnect_delay),
      next_warning_(environment_.loop->Now() + kWarningDelay) {}

PeerLink::~PeerLink() = default;

void PeerLink::Start() {
  environment_.loop->Post([self = shared_from_this()] { self->Dial(); });
}

size_t PeerLink::Send(std::vector<consensus::GroupMessage> messages) {
  const MessageQueue::PushResult pushed = queue_.Push(std::move(messages));
  if (!pushed.wake_consumer) return pushed.dropped_count;
  std::shared_ptr<Stream> stream;
  {
    MutexLock lock(mutex_);
    stream = stream_;
  }
  if (stream != nullptr) stream->Resume();
  return pushed.dropped_count;
}

void PeerLink::ReconnectNow() {
  environment_.loop->Post([self = shared_from_this()] {
    if (!self->dial_scheduled_) return;
    self->backoff_ = self->options_.reconnect_delay;
    self->Dial();
  });
}

void PeerLink::Close() {
  {
    MutexLock lock(mutex_);
    is_closed_ = true;
  }
  queue_.Close();
  environment_.loop->Post([self = shared_from_this()] {
    if (self->channel_ != nullptr) self->channel_->Close();
  });
}

void PeerLink::DialAfter(Duration delay) {
  dial_scheduled_ = true;
  environment_.loop->PostAfter(delay, [self = shared_from_this(), dial = ++dial_sequence_] {
    if (self->dial_scheduled_ && self->dial_sequence_ == dial) self->Dial();
  });
}

void PeerLink::Dial() {
  dial_scheduled_ = false;
  const std::optional<NodeInfo> peer = environment_.directory->Find(node_);
  if (!peer.has_value() || peer->state == NodeState::kRemoved || peer->addresses.internal.empty()) {
    return DialAfter(kUnknownPeerPollInterval);
  }
  StatusOr<std::shared_ptr<net::ClientChannel>> channel = ChannelTo(*peer);
  if (!channel.ok()) {
    if (rejection_log_throttle_.ShouldLog(channel.status(), environment_.loop->Now())) {
      VECTRON_LOG_WARN("node {}: {}", node_.value(), std::string(channel.status().message()));
    }
    return DialAfter(options_.retry_delay_after_rejection);
  }
  auto stream = std::make_shared<Stream>(shared_from_this(), MakeStreamHello(*peer, self_));
  {
    MutexLock lock(mutex_);
    if (is_closed_) return;
    stream_ = stream;
  }
  queue_.Open();
  (*channel)->Start(std::move(stream));
}

StatusOr<std::shared_ptr<net::ClientChannel>> PeerLink::ChannelTo(const NodeInfo& peer) {
  if (channel_ != nullptr && channel_->address() == peer.addresses.internal) return channel_;
  net::ClientChannelOptions options;
  options.connection = {.address = peer.addresses.internal,
                        .connect_timeout = options_.connect_timeout,
                        .keepalive_interval = options_.keepalive_interval,
                        .keepalive_timeout = options_.keepalive_timeout,
                        .keepalive_without_calls = true,
                        .is_high_priority = true};
  // By default, a channel fails new calls immediately for a while after a failed connection
  // attempt. Disable this, because PeerLink has its own reconnect backoff.
  options.fail_fast_duration = std::chrono::milliseconds(0);
  VECTRON_ASSIGN_OR_RETURN(channel_, environment_.identity->MakeChannel(
                                         options, {.store = peer.store}, environment_.loop));
  return channel_;
}

void PeerLink::OnHelloAck() {
  is_accepted_ = true;
  accepted_at_ = environment_.loop->Now();
  environment_.dispatcher->OnStreamOpened(node_);
  VECTRON_LOG_DEBUG("connected to node {} at {}", node_.value(), channel_->address());
}

void PeerLink::OnEnd(const net::CallOutcome& outcome) {
  const TimePoint now = environment_.loop->Now();
  {
    MutexLock lock(mutex_);
    stream_ = nullptr;
    if (is_closed_) return;
  }
  queue_.Close();
  const Status cause = net::FromGrpcStatus(outcome.status);
  if (std::exchange(is_accepted_, false)) {
    environment_.dispatcher->OnStreamBroken(node_);
    next_warning_ = now + kWarningDelay;
    VECTRON_LOG_DEBUG("lost node {}: {}", node_.value(), std::string(cause.message()));
    if (now - accepted_at_ >= kStableStreamDuration) backoff_ = options_.reconnect_delay;
  }
  if (IsRejection(cause)) {
    if (rejection_log_throttle_.ShouldLog(cause, now)) {
      VECTRON_LOG_WARN("node {} at {} rejected this node: {}", node_.value(), channel_->address(),
                       std::string(cause.message()));
    }
    channel_ = nullptr;  // The next attempt resolves the address again.
    return DialAfter(options_.retry_delay_after_rejection);
  }
  if (now >= next_warning_) {
    next_warning_ = now + kWarningInterval;
    VECTRON_LOG_WARN("cannot reach node {}: {}", node_.value(), std::string(cause.message()));
  }
  DialAfter(backoff_);
  backoff_ = std::min<Duration>(2 * backoff_, options_.reconnect_delay_max);
}

}  // namespace vectron::cluster
