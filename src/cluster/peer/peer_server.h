#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "base/error.h"
#include "base/runtime.h"
#include "cluster/peer/hello.h"
#include "cluster/peer/map_exchange.h"
#include "cluster/peer/peer_identity.h"
#include "cluster/peer/placement_service.h"
#include "cluster/peer/relay_service.h"
#include "cluster/peer/worker_service.h"
#include "cluster/raft/raft_service.h"
#include "net/grpc/grpc_server.h"

namespace vectron::cluster {

struct PeerServerOptions {
  std::string listen;  // HOST:PORT. Port 0 picks a free port.
  // Must be at least the size of the largest write plus serialization overhead.
  size_t message_bytes_max = 128 << 20;
  // A peer that sends nothing for the interval is pinged, and disconnected if it does not respond
  // within the timeout. The only purpose is to free the server's resources. Failure detection does
  // not depend on it, because clients have their own, much shorter timeouts.
  std::chrono::milliseconds keepalive_interval{2'000};
  std::chrono::milliseconds keepalive_timeout{5'000};
  std::shared_ptr<net::TlsContext> tls = nullptr;  // Null means plaintext.
  std::shared_ptr<IdentityService> identity = std::make_shared<IdentityService>();
  // Optional additional services. They must outlive the server.
  RelayService* relay = nullptr;
  MapExchange* map_exchange = nullptr;
};

// The gRPC server on a node's internal address, which serves the other nodes of the cluster. The
// Hello service (bootstrap and discovery) is available from the start. The other three services
// pass their calls to the node's worker (which hosts shards), placement driver and Raft transport.
// Each of these components is attached to its service when it starts, and detached before it stops.
// Thread-safe.
class PeerServer {
 public:
  // Returns UNAVAILABLE, with the address in the message, if listening fails.
  static StatusOr<std::unique_ptr<PeerServer>> Start(Runtime* runtime,
                                                     const PeerServerOptions& options,
                                                     ProcessHello hello);

  HelloService& hello() { return hello_; }
  WorkerService& worker() { return worker_; }
  PlacementService& placement() { return placement_; }
  RaftService& raft() { return raft_; }
  // The loop on which Raft messages arrive.
  net::EventLoop* raft_loop() const { return server_->high_priority_loop(); }

  // HOST:PORT, with the port that was actually bound.
  const std::string& address() const { return server_->address(); }

  // See GrpcServer::Shutdown. Stop the Raft transport first, or its open streams make Shutdown wait
  // for the whole `grace` period.
  void Shutdown(std::chrono::milliseconds grace) { server_->Shutdown(grace); }

 private:
  PeerServer(ProcessHello hello, const PeerServerOptions& options)
      : identity_(options.identity), hello_(std::move(hello), identity_.get()) {}

  const std::shared_ptr<IdentityService> identity_;
  HelloService hello_;
  WorkerService worker_{&hello_};
  PlacementService placement_{&hello_};
  RaftService raft_;
  std::unique_ptr<net::GrpcServer> server_;  // Declared last because it uses the other members.
};

}  // namespace vectron::cluster
