#include "server/membership/peer_network.h"

#include <utility>

#include "base/logging.h"
#include "base/sha256.h"
#include "server/membership/cached_map.h"
#include "server/membership/cluster_joiner.h"

namespace vectron::server {
namespace {

// A peer with calls in flight is pinged after this interval without traffic. If the ping times out,
// the calls fail over to other replicas. The interval plus the timeout is about as long as a Raft
// leader election takes.
constexpr std::chrono::milliseconds kPeerKeepaliveInterval{150};
constexpr std::chrono::milliseconds kPeerKeepaliveTimeout{350};

// The internal port allows everything that the API key allows, so without node certificates a
// caller must prove that it has the key. The secret cannot be used as a client's credential.
std::string PeerSecretOf(const ServeConfig& config) {
  if (config.api_key.empty() || config.node_tls.is_set() || config.insecure) return "";
  return Sha256Hex("vectron internal port:" + config.api_key);
}

// Includes former peers, which the cluster map lists as removed.
bool HasPeers(const ServeConfig& config, const Identity& identity) {
  const cluster::ClusterMapPtr map = LoadCachedMap(config.data_dir);
  return identity.has_peers() || (map != nullptr && map->nodes.size() > 1);
}

}  // namespace

PeerNetwork::PeerNetwork(const ServeConfig& config, std::shared_ptr<net::TlsContext> tls)
    : config_(config),
      tls_(std::move(tls)),
      identity_service_(std::make_shared<cluster::IdentityService>(
          std::make_shared<net::Resolver>(), tls_, PeerSecretOf(config))) {}

PeerNetwork::~PeerNetwork() { Stop(); }

StatusOr<std::unique_ptr<PeerNetwork>> PeerNetwork::Start(Runtime* runtime,
                                                          const ServeConfig& config,
                                                          const Identity& identity,
                                                          std::shared_ptr<net::TlsContext> tls) {
  std::unique_ptr<PeerNetwork> network(new PeerNetwork(config, std::move(tls)));
  // A stateless gateway has no data directory and receives no internal calls.
  const bool is_stateless = identity.store == StoreId();
  if (!is_stateless) network->saved_ips_ = LoadAddresses(config.data_dir);
  for (const auto& [host, ip] : network->saved_ips_) {
    network->identity_service_->resolver().RecordIp(host, ip, net::Resolver::Source::kObserved);
  }
  cluster::PeerChannels::Options channels;
  channels.identity = network->identity_service_;
  channels.channel.connection.keepalive_interval = kPeerKeepaliveInterval;
  channels.channel.connection.keepalive_timeout = kPeerKeepaliveTimeout;
  VECTRON_ASSIGN_OR_RETURN(network->channels_, cluster::PeerChannels::Start(runtime, channels));
  cluster::PlacementClientOptions placement;
  placement.addresses = config.join;
  placement.addresses.insert(placement.addresses.end(), config.peers.begin(), config.peers.end());
  // A node that founded the cluster has no seeds, and needs them if its own member is damaged.
  if (placement.addresses.empty()) {
    for (const Peer& peer : identity.known_nodes()) {
      if (peer.node != identity.node && !peer.address.empty())
        placement.addresses.push_back(peer.address);
    }
  }
  network->placement_ = std::make_unique<cluster::PlacementClient>(
      placement, network->channels_.get(), &network->directory_);
  network->map_exchange_ = std::make_unique<cluster::MapExchange>(
      network->channels_.get(), &network->directory_, network->placement_.get(), config.join);
  network->workers_ =
      std::make_unique<cluster::WorkerStubs>(network->channels_.get(), &network->directory_);
  if (!is_stateless && (config.internal_listen_required || HasPeers(config, identity))) {
    VECTRON_RETURN_IF_ERROR(network->Listen(identity));
  }
  network->identity_service_->SetSelf(
      {identity.cluster_id, identity.store, network->internal_address(), config.versions()});
  return network;
}

Status PeerNetwork::Listen(const Identity& identity) {
  cluster::PeerServerOptions options;
  options.listen = config_.internal_listen.ToString();
  options.tls = tls_;
  relay_ = std::make_unique<cluster::RelayService>(channels_.get(), &directory_);
  options.relay = relay_.get();
  options.map_exchange = map_exchange_.get();
  options.identity = identity_service_;
  VECTRON_ASSIGN_OR_RETURN(
      server_, cluster::PeerServer::Start(
                   &channels_->runtime(), options,
                   MakeProcessHello(identity, config_.peers, config_.roles, config_.versions())));
  return OkStatus();
}

Status PeerNetwork::StartTransport(const Identity& identity, MetricsRegistry* metrics) {
  channels_->SetClusterId(identity.cluster_id);
  cluster::RaftTransportOptions options;
  options.identity = identity_service_;
  options.self = {
      identity.cluster_id, {identity.node, identity.store}, internal_address(), config_.versions()};
  // Fill the directory of peer addresses from the saved list, for use until the placement driver
  // sends the current addresses.
  directory_.Update(NodesOf(identity.known_nodes()));
  // The saved list may have an old address for this node. Replace it, because another node may be
  // at that address now and must not be mistaken for this one.
  directory_.OverrideAddress(identity.node, identity.store, internal_address());
  net::EventLoop* const loop = server_ == nullptr ? nullptr : server_->raft_loop();
  VECTRON_ASSIGN_OR_RETURN(
      transport_,
      cluster::RaftTransport::Start(options, {&channels_->runtime(), &directory_, metrics, loop}));
  if (server_ != nullptr) server_->raft().Attach(transport_.get());
  return OkStatus();
}

Status PeerNetwork::PersistAddresses() {
  net::Resolver::HostIps current = identity_service_->resolver().ObservedIps();
  if (current == saved_ips_) return OkStatus();
  VECTRON_RETURN_IF_ERROR(SaveAddresses(config_.data_dir, current));
  saved_ips_ = std::move(current);
  return OkStatus();
}

void PeerNetwork::OverrideAddress(const Peer& peer) {
  if (!directory_.OverrideAddress(peer.node, peer.store, peer.address)) return;
  VECTRON_LOG_INFO("node {} moved to {}", peer.node.value(), peer.address);
}

std::string PeerNetwork::internal_address() const {
  if (server_ == nullptr) return "";
  if (config_.advertise.port != 0) return config_.advertise.ToString();
  return server_->address();
}

void PeerNetwork::StopServing(std::chrono::milliseconds grace) {
  if (server_ == nullptr) return;
  server_->raft().Attach(nullptr);
  if (transport_ != nullptr) transport_->Stop();
  server_->Shutdown(grace);
}

void PeerNetwork::Stop() {
  StopServing(std::chrono::milliseconds::zero());
  if (transport_ != nullptr) transport_->Stop();
  if (channels_ != nullptr) channels_->Stop();
}

}  // namespace vectron::server
