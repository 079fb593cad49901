#include "cluster/peer/peer_identity.h"

#include <absl/strings/escaping.h>
#include <fmt/format.h>

#include <utility>

#include "cluster/peer/wire_value.h"

namespace vectron::cluster {

struct IdentityService::Introduction {
  PeerIdentity sender;
  std::string ip;  // The client's IP address. Empty in a response.
  net::Resolver::HostIps known_hosts;
};

namespace wire {

template <>
struct Schema<PeerIdentity> {
  using I = PeerIdentity;
  static constexpr auto kFields = FieldsOf<I>(&I::cluster_id, &I::store, &I::address);
};

template <>
struct Schema<IdentityService::Introduction> {
  using I = IdentityService::Introduction;
  static constexpr auto kFields = FieldsOf<I>(&I::sender, &I::ip, &I::known_hosts);
};

}  // namespace wire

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
    return service_->EncodeIntroduction(local_ip);
  }

  Status Verify(const std::string& ip, const StatusOr<std::string>& response) const override {
    // The peer runs a release without this handshake. Raft streams and calls still check the
    // cluster id.
    if (ReasonOf(response.status()) == Reason::kUnknownRoute) return OkStatus();
    VECTRON_RETURN_IF_ERROR(response.status());
    const StatusOr<PeerIdentity> peer = service_->ReadIntroduction(*response, /*ip=*/"");
    // A seed may speak another protocol version, which the Hello call then reports.
    if (!peer.ok()) return expected_.store == StoreId() ? OkStatus() : peer.status();
    // A call addressed to any node may go through a load balancer, whose IP address must not be
    // recorded as the node's.
    const bool wants_any_node = expected_.store == StoreId() && !expected_.is_member &&
                                !expected_.advertises_address && peer->address != address_;
    if (!wants_any_node) service_->LearnFrom({.sender = *peer}, ip);
    if (IsExpected(*peer)) return OkStatus();
    return MakeError(
        Reason::kUnavailable,
        fmt::format("found an unexpected node, {} (store {:016x}, cluster '{}'); DNS may be stale",
                    absl::CHexEscape(peer->address), peer->store.value(),
                    absl::CHexEscape(peer->cluster_id)));
  }

 private:
  bool IsExpected(const PeerIdentity& peer) const {
    // A copy of a cluster has the same store ids as the original.
    const bool is_foreign = AreInDifferentClusters(peer, service_->Self());
    if (expected_.store != StoreId() && (peer.store != expected_.store || is_foreign)) return false;
    if (expected_.advertises_address && peer.address != address_) return false;
    if (!expected_.is_member) return true;
    return !peer.cluster_id.empty() && !is_foreign;
  }

  const std::shared_ptr<IdentityService> service_;
  const std::string address_;
  const ExpectedPeer expected_;
};

IdentityService::IdentityService(std::shared_ptr<net::Resolver> resolver)
    : ValueService("vectron.internal.Identity"), resolver_(std::move(resolver)) {
  AddCall<Introduction, Introduction>("Introduce", [this](auto* call, const Introduction& peer) {
    LearnFrom(peer, peer.ip);
    call->Finish(Introduction{Self(), "", resolver_->Observed()});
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

std::string IdentityService::EncodeIntroduction(const std::string& local_ip) {
  const Introduction introduction{Self(), local_ip, resolver_->Observed()};
  // Record this node's own IP address, so that later responses pass it to peers that can reach this
  // node only through a relay.
  LearnFrom({.sender = introduction.sender}, local_ip);
  return Encode(introduction);
}

StatusOr<PeerIdentity> IdentityService::ReadIntroduction(std::string_view response,
                                                         const std::string& ip) {
  VECTRON_ASSIGN_OR_RETURN(const Introduction peer, Decode<Introduction>(response));
  LearnFrom(peer, ip);
  return peer.sender;
}

void IdentityService::LearnFrom(const Introduction& peer, const std::string& ip) {
  if (AreInDifferentClusters(peer.sender, Self())) return;
  const StatusOr<net::HostPort> address = net::ParseHostPort(peer.sender.address);
  if (address.ok()) resolver_->Learn(address->host, ip, net::Resolver::Source::kObserved);
  for (const auto& [host, reported_ip] : peer.known_hosts) {
    resolver_->Learn(host, reported_ip, net::Resolver::Source::kReported);
  }
}

StatusOr<std::shared_ptr<net::ClientChannel>> IdentityService::MakeChannel(
    net::ClientChannelOptions options, const ExpectedPeer& expected, net::ClientLoop* loop) {
  options.resolver = resolver_;
  options.handshake =
      std::make_shared<Handshake>(shared_from_this(), options.connection.address, expected);
  return net::ClientChannel::Make(options, loop);
}

}  // namespace vectron::cluster
