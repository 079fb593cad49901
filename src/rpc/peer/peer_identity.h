#pragma once

#include <memory>
#include <string>

#include "common/ids.h"
#include "common/mutex.h"
#include "rpc/client/client_channel.h"
#include "rpc/client/resolver.h"
#include "rpc/peer/value_call.h"

namespace vectron::rpc {

struct PeerIdentity {
  std::string cluster_id;  // empty until the node has joined a cluster
  StoreId store;
  std::string address;  // advertised HOST:PORT
};

// Whom a connection must reach. By default, any node.
struct ExpectedPeer {
  StoreId store = {};               // 0: any
  bool advertises_address = false;  // the dialled HOST:PORT must be the node's own, not an alias
  bool is_member = false;           // of this node's cluster, or of any while it has none
};

// Both sides of the handshake that opens every connection between nodes (ADR 50). The client drops
// a connection to the wrong node before it carries a request, and both sides learn IP addresses,
// which makes them independent of DNS. This guards against mistakes, not attackers.
// Thread-safe; must be owned by a shared_ptr.
class IdentityService final : public ValueService,
                              public std::enable_shared_from_this<IdentityService> {
 public:
  static constexpr std::string_view kMethod = "/vectron.internal.Identity/Introduce";
  struct Introduction;

  explicit IdentityService(std::shared_ptr<Resolver> resolver = std::make_shared<Resolver>());

  PeerIdentity Self() const;
  void SetSelf(PeerIdentity self);
  Resolver& resolver() { return *resolver_; }

  // A channel that only connects to `expected`. Errors as ClientChannel::Make.
  StatusOr<std::shared_ptr<ClientChannel>> MakeChannel(ClientChannelOptions options,
                                                       const ExpectedPeer& expected,
                                                       ClientLoop* loop);

  // The encoded request of kMethod. `local_ip` is empty if the call goes through a relay.
  std::string EncodeIntroduction(const std::string& local_ip);
  // Learns from the encoded response, and returns its sender. `ip` is empty after a relay.
  StatusOr<PeerIdentity> ReadIntroduction(std::string_view response, const std::string& ip);

 private:
  class Handshake;

  void LearnFrom(const Introduction& peer, const std::string& ip);

  const std::shared_ptr<Resolver> resolver_;
  mutable Mutex mutex_;
  PeerIdentity self_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::rpc
