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

// This process's connections to the others of its cluster, in both directions. A process alone has
// them too, so that others can join it. Made and ended by one thread.
class PeerNetwork {
 public:
  // Listens, and says who asks who this is. UNAVAILABLE if the address is taken, unless nobody
  // asked for it: then nobody can join this process.
  static StatusOr<std::unique_ptr<PeerNetwork>> Start(const ServeConfig& config,
                                                      const Identity& identity);
  ~PeerNetwork();

  // Once it is known which node this is.
  Status StartTransport(const Identity& identity, MetricsRegistry* metrics);

  // Another process of the cluster answers there, whatever the map says.
  void Relocate(const Peer& peer);

  // Saves what was learned about peers' addresses, if it has changed. DISK_FULL, INTERNAL.
  Status PersistAddresses();
  // PeerDirectory::Retire, durably unless this is a stateless gateway.
  Status Retire(const rpc::PeerDirectory::NodeAddressMap& addresses);
  const rpc::PeerDirectory& directory() const { return directory_; }

  // Where others reach this process; empty if nobody does.
  std::string internal_address() const;
  rpc::PeerServer* server() { return server_.get(); }  // null: nobody reaches this process
  rpc::PeerChannels* channels() { return channels_.get(); }
  rpc::PlacementClient* placement() { return placement_.get(); }
  rpc::RaftTransport* transport() { return transport_.get(); }
  rpc::WorkerStubs* workers() { return workers_.get(); }

  // First the calls of others end, then ours. Idempotent.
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
