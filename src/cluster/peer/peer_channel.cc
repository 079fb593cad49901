#include "cluster/peer/peer_channel.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/logging.h"
#include "cluster/peer/relay_service.h"

namespace vectron::cluster {
namespace {

constexpr std::chrono::milliseconds kProbeInterval{200};
constexpr std::chrono::seconds kProbeTimeout{2};
// While the target node is not directly reachable, this many other nodes at a time are asked to
// forward a probe to it. The first one to succeed becomes the relay, which forwards all requests.
// Modeled on the indirect probes of SWIM (Das, Gupta and Motivala, 2002, section 3.1).
constexpr size_t kProbesPerRound = 3;

ForwardRequest MakeForwardRequest(NodeId node, StoreId store, std::string_view method,
                                  std::string request) {
  ForwardRequest forward;
  forward.set_node(node.value());
  forward.set_store(store.value());
  forward.set_method(std::string(method));
  forward.set_request(std::move(request));
  return forward;
}

// Wraps `done` in a callback that takes the relay's response.
Callback<ForwardResponse> UnwrapForwarded(Callback<std::string> done) {
  return [done = std::move(done)](StatusOr<ForwardResponse> forwarded) mutable {
    if (!forwarded.ok()) return done(forwarded.status());
    done(std::move(*forwarded->mutable_response()));
  };
}

}  // namespace

void PeerChannel::Call(const PeerCallOptions& options, std::string request,
                       Callback<std::string> done) {
  const StatusOr<Route> route = CurrentRoute();
  if (!route.ok()) return done(route.status());
  const bool is_healthy = route->direct->CheckHealth();
  if (!is_healthy) ProbeRelays(*route);
  if (is_healthy || route->relay == nullptr) {
    return channels_.CallBytes(route->direct.get(), options, std::move(request), std::move(done));
  }
  PeerCallOptions forward = options;
  forward.method = kForwardMethod;
  ForwardRequest message =
      MakeForwardRequest(node_, route->store, options.method, std::move(request));
  message.set_is_mutation(options.is_mutation);
  channels_.Call(route->relay.get(), forward, message, UnwrapForwarded(std::move(done)));
}

StatusOr<PeerChannel::Route> PeerChannel::CurrentRoute() {
  const uint64_t version = directory_.version();
  MutexLock lock(mutex_);
  if (version == directory_version_) return route_;
  const std::optional<NodeInfo> info = directory_.Find(node_);
  if (!info.has_value()) {
    return MakeError(Reason::kUnavailable, fmt::format("node {} is not known", node_.value()));
  }
  VECTRON_ASSIGN_OR_RETURN(route_.direct, channels_.ChannelToNode(*info));
  route_.store = info->store;
  directory_version_ = version;
  return route_;
}

void PeerChannel::ProbeRelays(const Route& route) {
  size_t first = 0;
  {
    const TimePoint now = channels_.Now();
    MutexLock lock(mutex_);
    if (now < next_probe_) return;
    next_probe_ = now + kProbeInterval;
    first = probe_round_++ * kProbesPerRound;
  }
  if (route.relay != nullptr) return Probe(route.relay, route.store);
  const StoreId self = channels_.identity().Self().store;
  std::vector<Channel> relays;
  for (const NodeInfo& info : directory_.All()) {
    if (info.node == node_ || info.store == self) continue;
    if (auto channel = channels_.ChannelToNode(info); channel.ok())
      relays.push_back(*std::move(channel));
  }
  for (size_t i = 0; i < std::min(kProbesPerRound, relays.size()); ++i) {
    Probe(relays[(first + i) % relays.size()], route.store);
  }
}

void PeerChannel::Probe(const Channel& relay, StoreId store) {
  Callback<std::string> done = [self = shared_from_this(), relay](const auto& response) {
    // Save the addresses that the response contains, because the target node may have a new IP
    // address that is not in DNS yet.
    if (response.ok()) self->channels_.identity().ReadHandshake(*response, "").IgnoreError();
    MutexLock lock(self->mutex_);
    Channel& current = self->route_.relay;
    if (!response.ok() && current == relay) current = nullptr;
    if (!response.ok() || current != nullptr) return;
    current = relay;
    VECTRON_LOG_INFO("forwarding requests for node {} through {} until it is directly reachable",
                     self->node_.value(), relay->address());
  };
  channels_.Call(relay.get(),
                 {.method = kForwardMethod, .deadline = channels_.Now() + kProbeTimeout},
                 MakeForwardRequest(node_, store, IdentityService::kMethod,
                                    channels_.identity().EncodeHandshake("")),
                 UnwrapForwarded(std::move(done)));
}

}  // namespace vectron::cluster
