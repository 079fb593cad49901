#pragma once

#include <memory>
#include <string>

#include "base/ids.h"
#include "base/mutex.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/peer/peer_directory.h"

namespace vectron::cluster {

// Sends calls to one node at its current address. While the direct connection is down, calls go
// through a relay: another node that has successfully forwarded a probe to the target (ADR 51).
// If the target is down, no probe succeeds, so no calls are relayed. Calls are never retried here.
// Thread-safe; must be owned by a shared_ptr.
class PeerChannel : public std::enable_shared_from_this<PeerChannel> {
 public:
  // `channels` and `directory` must outlive the channel.
  PeerChannel(PeerChannels* channels, const PeerDirectory* directory, NodeId node)
      : channels_(*channels), directory_(*directory), node_(node) {}

  // Like PeerChannels::CallBytes. Returns UNAVAILABLE if the node is unknown or was removed.
  void Call(const PeerCallOptions& options, std::string request, Callback<std::string> done);

 private:
  using Channel = std::shared_ptr<net::ClientChannel>;
  struct Route {
    StoreId store;  // The id of the target node's data directory.
    Channel direct;
    Channel relay;  // Null if no relay is known to reach the node.
  };

  StatusOr<Route> CurrentRoute();
  // Sends a probe through the current relay. If there is no relay, sends probes through a few other
  // nodes to find one. Rate-limited.
  void ProbeRelays(const Route& route);
  void Probe(const Channel& relay, StoreId store);

  PeerChannels& channels_;
  const PeerDirectory& directory_;
  const NodeId node_;

  Mutex mutex_;
  // The version of `directory_` from which `route_` was built.
  uint64_t directory_version_ ABSL_GUARDED_BY(mutex_) = 0;
  Route route_ ABSL_GUARDED_BY(mutex_);
  TimePoint next_probe_ ABSL_GUARDED_BY(mutex_);
  size_t probe_round_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::cluster
