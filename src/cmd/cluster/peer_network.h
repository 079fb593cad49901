#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "cmd/cluster/address_file.h"
#include "cmd/cluster/identity.h"
#include "cmd/config.h"
#include "common/error.h"
#include "common/metrics.h"
#include "rpc/peer/peer_channels.h"
#include "rpc/peer/peer_directory.h"
#include "rpc/peer/peer_server.h"
#include "rpc/peer/placement_client.h"
#include "rpc/peer/raft/raft_transport.h"
#include "rpc/peer/worker_stubs.h"

namespace vectron::cmd {

// Owns this node's inbound and outbound connections to the other nodes. A standalone node has one
// too, so that others can join it. Started and stopped by one thread.
class PeerNetwork {
 public:
  // Listens on the internal address and starts responding to hellos. If the address is in use,
  // returns UNAVAILABLE when ServeConfig::internal_listen_required is set; otherwise runs without a
  // listener, and no node can join this one.
  static StatusOr<std::unique_ptr<PeerNetwork>> Start(const ServeConfig& config,
                                                      const Identity& identity);
  ~PeerNetwork();

  // Starts the Raft transport. `identity` must have a node id.
  Status StartTransport(const Identity& identity, MetricsRegistry* metrics);

  // Records that `peer` responded at its address, overriding the cluster map.
  void Relocate(const Peer& peer);

  // Saves what was learned about peers' addresses, if it has changed. DISK_FULL, INTERNAL.
  Status PersistAddresses();
  // PeerDirectory::Retire, durably unless this is a stateless gateway.
  Status Retire(const rpc::PeerDirectory::NodeAddressMap& addresses);
  const rpc::PeerDirectory& directory() const { return directory_; }

  // The address at which other nodes reach this one; empty if there is no listener.
  std::string internal_address() const;
  rpc::PeerServer* server() { return server_.get(); }  // null if there is no listener
  rpc::PeerChannels* channels() { return channels_.get(); }
  rpc::PlacementClient* placement() { return placement_.get(); }
  rpc::RaftTransport* transport() { return transport_.get(); }
  rpc::WorkerStubs* workers() { return workers_.get(); }

  // StopServing ends inbound calls; Stop ends those and then outbound calls. Both are idempotent.
  void StopServing(std::chrono::milliseconds grace);
  void Stop();

 private:
  explicit PeerNetwork(const ServeConfig& config) : config_(config) {}

  Status Listen(const Identity& identity);
  Status RetireOldAddresses(const Identity& identity);

  const ServeConfig config_;
  const std::shared_ptr<rpc::IdentityService> identity_ = std::make_shared<rpc::IdentityService>();
  SavedAddresses saved_;
  rpc::PeerDirectory directory_;
  std::unique_ptr<rpc::PeerChannels> channels_;
  std::unique_ptr<rpc::PlacementClient> placement_;
  std::unique_ptr<rpc::WorkerStubs> workers_;
  std::unique_ptr<rpc::RelayService> relay_;
  std::unique_ptr<rpc::PeerServer> server_;
  std::unique_ptr<rpc::RaftTransport> transport_;
};

}  // namespace vectron::cmd
