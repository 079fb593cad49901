#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "base/error.h"
#include "base/metrics.h"
#include "base/runtime.h"
#include "cluster/peer/map_exchange.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/peer/peer_server.h"
#include "cluster/peer/placement_client.h"
#include "cluster/peer/worker_stubs.h"
#include "cluster/raft/raft_transport.h"
#include "server/config.h"
#include "server/membership/address_file.h"
#include "server/membership/identity.h"

namespace vectron::server {

// Owns this node's inbound and outbound connections to the other nodes.  Started and stopped by one
// thread.
class PeerNetwork {
 public:
  // Listens on the internal (node-to-node) address and starts serving the Hello RPC, which nodes
  // use to discover each other. All connections use `tls`, unless it is null.
  //
  // A node that has no peers listens only if ServeConfig::internal_listen_required is set. Returns
  // UNAVAILABLE if the address is in use.
  static StatusOr<std::unique_ptr<PeerNetwork>> Start(Runtime* runtime, const ServeConfig& config,
                                                      const Identity& identity,
                                                      std::shared_ptr<net::TlsContext> tls);
  ~PeerNetwork();

  // Starts the Raft transport. `identity` must have a node id.
  Status StartTransport(const Identity& identity, MetricsRegistry* metrics);

  // Records that `peer` responded at `peer.address`. That address is then used instead of the one
  // in the cluster map (the cluster's list of nodes and shards).
  void OverrideAddress(const Peer& peer);

  // Saves the last known IP addresses of the peers' host names to the data directory, if they have
  // changed. Errors: DISK_FULL, INTERNAL.
  Status PersistAddresses();

  // The address at which other nodes reach this one; empty if there is no listener.
  std::string internal_address() const;
  cluster::PeerServer* server() { return server_.get(); }  // null if there is no listener
  cluster::PeerChannels* channels() { return channels_.get(); }
  cluster::PlacementClient* placement() { return placement_.get(); }
  cluster::MapExchange* map_exchange() { return map_exchange_.get(); }
  cluster::RaftTransport* transport() { return transport_.get(); }
  cluster::WorkerStubs* workers() { return workers_.get(); }

  // Ends inbound calls. Idempotent.
  void StopServing(std::chrono::milliseconds grace);
  // Ends inbound calls and then outbound calls. Idempotent.
  void Stop();

 private:
  PeerNetwork(const ServeConfig& config, std::shared_ptr<net::TlsContext> tls);

  Status Listen(const Identity& identity);

  const ServeConfig config_;
  const std::shared_ptr<net::TlsContext> tls_;
  const std::shared_ptr<cluster::IdentityService> identity_service_;
  net::Resolver::HostIps saved_ips_;
  cluster::PeerDirectory directory_;
  std::unique_ptr<cluster::PeerChannels> channels_;
  std::unique_ptr<cluster::PlacementClient> placement_;
  std::unique_ptr<cluster::MapExchange> map_exchange_;
  std::unique_ptr<cluster::WorkerStubs> workers_;
  std::unique_ptr<cluster::RelayService> relay_;
  std::unique_ptr<cluster::PeerServer> server_;
  std::unique_ptr<cluster::RaftTransport> transport_;
};

}  // namespace vectron::server
