#include "cluster/peer/peer_identity.h"

#include <absl/strings/escaping.h>
#include <fmt/format.h>
#include <openssl/crypto.h>

#include <utility>

#include "cluster/catalog_proto.h"
#include "cluster/peer/convert.h"
#include "vectron/peer/placement.pb.h"

namespace vectron::cluster {

struct IdentityService::HandshakeMessage {
  PeerIdentity sender;
  std::string ip;  // The client's IP address. Empty in a response.
  net::Resolver::HostIps known_hosts;
};

}  // namespace vectron::cluster

namespace vectron {

using KnownHost = std::pair<std::string, std::string>;
VECTRON_MAP_PROTO(KnownHost, peer::HandshakeMessage::Host) {
  VECTRON_FIELD(name, value.first);
  VECTRON_FIELD(ip, value.second);
}

VECTRON_DECLARE_PROTO(cluster::IdentityService::HandshakeMessage, peer::HandshakeMessage);
VECTRON_MAP_PROTO(cluster::IdentityService::HandshakeMessage, peer::HandshakeMessage) {
  VECTRON_FIELDS_OF(value.sender, cluster_id, store, address, versions);
  VECTRON_FIELDS(ip, known_hosts);
}

}  // namespace vectron

namespace vectron::cluster {
namespace {

bool AreInDifferentClusters(const PeerIdentity& a, const PeerIdentity& b) {
  return !a.cluster_id.empty() && !b.cluster_id.empty() && a.cluster_id != b.cluster_id;
}

}  // namespace

class IdentityService::Handshake final : public net::ClientHandshake {
 public:
  Handshake(std::shared_ptr<IdentityService> service, std::string address, ExpectedPeer expected)
      : service_(std::move(service)), address_(std::move(address)), expected_(expected) {}

  std::string_view method() const override { return kMethod; }

  std::string Request(const std::string& local_ip) const override {
    return service_->EncodeHandshake(local_ip);
  }

  Status Verify(const std::string& ip, const StatusOr<std::string>& response) const override {
    VECTRON_RETURN_IF_ERROR(response.status());
    const StatusOr<PeerIdentity> peer = service_->ReadHandshake(*response, /*ip=*/"");
    if (!peer.ok()) return peer.status();
    // If the caller accepts any node and did not dial the peer's advertised address, `ip` may
    // belong to a load balancer. It must not be recorded as the peer's IP address.
    const bool may_be_load_balancer = expected_.store == StoreId() && !expected_.must_be_member &&
                                      !expected_.must_advertise_address &&
                                      peer->address != address_;
    if (!may_be_load_balancer) service_->RecordAddresses({.sender = *peer}, ip);
    if (IsExpected(*peer)) {
      // The caller expects no particular store id when it contacts a seed node to join a cluster.
      // Skip the version check here, so that the caller can still ask the seed for its version
      // (see FetchHello).
      if (expected_.store == StoreId()) return OkStatus();
      return CheckVersionRangesOverlap("the node", peer->versions, "this node",
                                       service_->Self().versions);
    }
    return MakeError(
        Reason::kUnavailable,
        fmt::format("found an unexpected node, {} (store {:016x}, cluster '{}'); DNS may be stale",
                    absl::CHexEscape(peer->address), peer->store.value(),
                    absl::CHexEscape(peer->cluster_id)));
  }

 private:
  bool IsExpected(const PeerIdentity& peer) const {
    // A store id identifies a node's data directory. Compare the cluster ids too, because a cluster
    // created from copies of the data directories has the same store ids as the original.
    const bool is_other_cluster = AreInDifferentClusters(peer, service_->Self());
    if (expected_.store != StoreId() && (peer.store != expected_.store || is_other_cluster))
      return false;
    if (expected_.must_advertise_address && peer.address != address_) return false;
    if (!expected_.must_be_member) return true;
    return !peer.cluster_id.empty() && !is_other_cluster;
  }

  const std::shared_ptr<IdentityService> service_;
  const std::string address_;
  const ExpectedPeer expected_;
};

IdentityService::IdentityService(std::shared_ptr<net::Resolver> resolver,
                                 std::shared_ptr<net::TlsContext> tls, std::string secret)
    : PeerUnaryService("vectron.peer.Identity"),
      resolver_(std::move(resolver)),
      tls_(std::move(tls)),
      secret_(std::move(secret)) {
  AddUnaryMethod<HandshakeMessage, HandshakeMessage>(
      "Introduce", [this](auto* call, const HandshakeMessage& peer) {
        RecordAddresses(peer, peer.ip);
        call->Finish(HandshakeMessage{Self(), "", resolver_->ObservedIps()});
      });
}

void IdentityService::SetSelf(PeerIdentity self) {
  MutexLock lock(mutex_);
  self_ = std::move(self);
}

PeerIdentity IdentityService::Self() const {
  MutexLock lock(mutex_);
  return self_;
}

std::string IdentityService::EncodeHandshake(const std::string& local_ip) {
  const HandshakeMessage handshake_message{Self(), local_ip, resolver_->ObservedIps()};
  // Record this node's own IP address, so that its later handshake responses include the address.
  // A peer whose handshake is forwarded by a third node cannot get the address from the connection.
  RecordAddresses({.sender = handshake_message.sender}, local_ip);
  return Encode(handshake_message);
}

StatusOr<PeerIdentity> IdentityService::ReadHandshake(std::string_view response,
                                                      const std::string& ip) {
  VECTRON_ASSIGN_OR_RETURN(const HandshakeMessage peer, Decode<HandshakeMessage>(response));
  RecordAddresses(peer, ip);
  return peer.sender;
}

void IdentityService::RecordAddresses(const HandshakeMessage& peer, const std::string& ip) {
  if (AreInDifferentClusters(peer.sender, Self())) return;
  const StatusOr<net::HostPort> address = net::ParseHostPort(peer.sender.address);
  if (address.ok()) resolver_->RecordIp(address->host, ip, net::Resolver::Source::kObserved);
  for (const auto& [host, reported_ip] : peer.known_hosts) {
    resolver_->RecordIp(host, reported_ip, net::Resolver::Source::kReported);
  }
}

Status IdentityService::CheckSecret(std::string_view presented) const {
  if (secret_.empty() || (presented.size() == secret_.size() &&
                          CRYPTO_memcmp(presented.data(), secret_.data(), secret_.size()) == 0)) {
    return OkStatus();
  }
  return MakeError(
      Reason::kUnauthenticated,
      "without node certificates, this node accepts only nodes with the same --api-key");
}

StatusOr<std::shared_ptr<net::ClientChannel>> IdentityService::MakeChannel(
    net::ClientChannelOptions options, const ExpectedPeer& expected, net::ClientLoop* loop) {
  options.resolver = resolver_;
  options.connection.tls = tls_;
  options.connection.api_key = secret_;
  options.handshake =
      std::make_shared<Handshake>(shared_from_this(), options.connection.address, expected);
  return net::ClientChannel::Make(options, loop);
}

}  // namespace vectron::cluster
