#include "cluster/peer/peer_channels.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/check.h"
#include "base/thread.h"
#include "net/grpc/status.h"

namespace vectron::cluster {
namespace {

// Responses above this size are decoded on a thread pool. Decoding runs at about 1 GB/s, so
// decoding them on the event loop would delay other calls.
constexpr size_t kLargeResponseBytes = 64 << 10;
// The timeout sent to the server ends up to this long before the caller's deadline. The server's
// timeout error, which is more specific than a local one, then has time to reach the caller.
constexpr std::chrono::milliseconds kResponseMarginMax{50};

int ThreadCount(int requested) {
  return requested > 0 ? requested : std::max(1, UsableCores() / 4);
}

Status UnknownOutcome(std::string_view cause) {
  return MakeError(
      Reason::kOutcomeUnknown,
      fmt::format("no valid response; the change may or may not have been applied: {}", cause));
}

// Converts a call's outcome to a Status. Preserves the reason and details of a server error.
Status ToStatus(const net::CallOutcome& outcome, const PeerCallOptions& options) {
  Status status = net::FromGrpcStatus(outcome.status);
  if (status.ok() || ReasonOf(status) != Reason::kNone) return status;
  const std::string& cause = outcome.status.message;
  if (options.is_mutation) {
    return outcome.maybe_processed ? UnknownOutcome(cause) : MakeError(Reason::kUnavailable, cause);
  }
  switch (outcome.status.code) {
    case absl::StatusCode::kDeadlineExceeded:
      return MakeError(Reason::kDeadlineExceeded, cause);
    case absl::StatusCode::kCancelled:
      return MakeError(Reason::kCancelled, cause);
    case absl::StatusCode::kResourceExhausted:
      return MakeError(Reason::kResponseTooLarge, cause);
    default:
      return MakeError(Reason::kUnavailable, cause);
  }
}

}  // namespace

StatusOr<std::unique_ptr<PeerChannels>> PeerChannels::Start(Runtime* runtime,
                                                            const Options& options) {
  std::unique_ptr<PeerChannels> channels(new PeerChannels(runtime, options));
  for (int i = 0; i < ThreadCount(options.thread_count); ++i) {
    VECTRON_ASSIGN_OR_RETURN(auto loop,
                             net::ClientLoop::Start(runtime, {.name = fmt::format("peers-{}", i)}));
    channels->loops_.push_back(std::move(loop));
  }
  return channels;
}

PeerChannels::PeerChannels(Runtime* runtime, const Options& options)
    : runtime_(*runtime),
      options_(options),
      decode_pool_(runtime,
                   {.name = "peers-large", .thread_count = ThreadCount(options.thread_count)}) {}

PeerChannels::~PeerChannels() { Stop(); }

void PeerChannels::Stop() {
  for (const auto& loop : loops_) loop->Stop();
  decode_pool_.Stop();
}

void PeerChannels::SetClusterId(std::string cluster_id) {
  if (has_cluster_) {
    VECTRON_CHECK(cluster_id == cluster_id_);
    return;
  }
  cluster_id_ = std::move(cluster_id);
  PeerIdentity self = identity().Self();
  self.cluster_id = cluster_id_;
  identity().SetSelf(std::move(self));
  has_cluster_.store(true, std::memory_order_release);
}

StatusOr<std::shared_ptr<net::ClientChannel>> PeerChannels::NewChannel(
    const std::string& address, const ExpectedPeer& expected) {
  net::ClientChannelOptions options = options_.channel;
  options.connection.address = address;
  return options_.identity->MakeChannel(options, expected,
                                        loops_[next_loop_++ % loops_.size()].get());
}

StatusOr<std::shared_ptr<net::ClientChannel>> PeerChannels::ChannelToNode(const NodeInfo& node) {
  const bool is_removed = node.state == NodeState::kRemoved;
  MutexLock lock(mutex_);
  if (is_removed || node.addresses.internal.empty()) {
    channels_.erase({node.node, node.store});
    return MakeError(Reason::kUnavailable, fmt::format("node {} {}", node.node.value(),
                                                       is_removed ? "was removed from the cluster"
                                                                  : "has no known address"));
  }
  std::shared_ptr<net::ClientChannel>& channel = channels_[{node.node, node.store}];
  if (channel == nullptr || channel->address() != node.addresses.internal) {
    VECTRON_ASSIGN_OR_RETURN(channel, NewChannel(node.addresses.internal, {.store = node.store}));
  }
  return channel;
}

void PeerChannels::CallBytes(net::ClientChannel* channel, const PeerCallOptions& options,
                             std::string request, Callback<std::string> done) {
  net::ClientCall::Options call{.method = options.method,
                                .deadline = options.deadline,
                                .cancelled = options.cancelled,
                                .is_long_poll = options.is_long_poll};
  if (has_cluster_.load(std::memory_order_acquire)) call.cluster_id = cluster_id_;
  if (options.deadline != kNoDeadline) {
    const Duration left = options.deadline - Now();
    if (left <= Duration::zero()) {
      return done(ToStatus(
          {{absl::StatusCode::kDeadlineExceeded, "the deadline expired before the call started"},
           /*maybe_processed=*/false},
          options));
    }
    call.timeout = left - std::min<Duration>(left / 10, kResponseMarginMax);
  }
  channel->Start(std::make_shared<net::UnaryClientCall>(
      call, std::move(request),
      [this, options, done = std::move(done)](const net::CallOutcome& outcome,
                                              std::string response) mutable {
        if (!outcome.status.ok()) return done(ToStatus(outcome, options));
        if (response.size() <= kLargeResponseBytes) return done(std::move(response));
        // If the pool's queue is full, run the callback inline instead of failing.
        auto shared = std::make_shared<std::pair<Callback<std::string>, std::string>>(
            std::move(done), std::move(response));
        const auto deliver = [shared] { shared->first(std::move(shared->second)); };
        if (!decode_pool_.TrySubmit(deliver)) deliver();
      }));
}

Status PeerChannels::DecodeFailure(const Status& cause, const PeerCallOptions& options) {
  const std::string_view message(cause.message().data(), cause.message().size());
  if (options.is_mutation) return UnknownOutcome(message);
  return Internal(fmt::format("cannot decode the response from another node: {}", message));
}

}  // namespace vectron::cluster
