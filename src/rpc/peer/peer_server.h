#pragma once

#include <chrono>
#include <memory>
#include <string>

#include "common/error.h"
#include "rpc/grpc_server.h"
#include "rpc/peer/hello.h"
#include "rpc/peer/peer_identity.h"
#include "rpc/peer/placement_service.h"
#include "rpc/peer/raft/raft_service.h"
#include "rpc/peer/relay_service.h"
#include "rpc/peer/worker_service.h"

namespace vectron::rpc {

struct PeerServerOptions {
  std::string listen;  // HOST:PORT; port 0 takes a free one
  // The largest write, and what its form adds.
  size_t message_bytes_max = 128 << 20;
  // A process that is silent for the first is asked for a sign of life, and lost if there is none
  // within the second. This only frees resources: clients detect failures, and much sooner.
  std::chrono::milliseconds keepalive_interval{500};
  std::chrono::milliseconds keepalive_timeout{5'000};
  // Served as well unless null; they outlive the server.
  IdentityService* identity = nullptr;
  RelayService* relay = nullptr;
  const PeerDirectory* directory = nullptr;  // for HelloService
};

// What this process offers to the others of its cluster, on its internal address. It says who it is
// from the beginning; its roles are attached as they come, and detached before they go.
// Thread-safe.
class PeerServer {
 public:
  // UNAVAILABLE if the address cannot be listened on (its message says which).
  static StatusOr<std::unique_ptr<PeerServer>> Start(const PeerServerOptions& options,
                                                     ProcessHello hello);

  HelloService& hello() { return hello_; }
  WorkerService& worker() { return worker_; }
  PlacementService& placement() { return placement_; }
  RaftService& raft() { return raft_; }

  // HOST:PORT, with the port that was taken.
  const std::string& address() const { return server_->address(); }

  // See GrpcServer. The transport was stopped before, or its streams take all of `grace`.
  void Shutdown(std::chrono::milliseconds grace) { server_->Shutdown(grace); }

 private:
  PeerServer(ProcessHello hello, const PeerServerOptions& options)
      : hello_(std::move(hello), options.identity, options.directory) {}

  HelloService hello_;
  WorkerService worker_{&hello_};
  PlacementService placement_{&hello_};
  RaftService raft_;
  std::unique_ptr<GrpcServer> server_;  // last: it uses the rest
};

}  // namespace vectron::rpc
