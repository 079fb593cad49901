#include "cluster/peer/peer_server.h"

#include <algorithm>
#include <utility>

#include "base/thread.h"

namespace vectron::cluster {

StatusOr<std::unique_ptr<PeerServer>> PeerServer::Start(Runtime* runtime,
                                                        const PeerServerOptions& options,
                                                        ProcessHello hello) {
  std::unique_ptr<PeerServer> server(new PeerServer(std::move(hello), options));
  net::GrpcServerOptions grpc;
  grpc.listen = options.listen;
  grpc.tls = options.tls;
  grpc.thread_count = std::max(2, UsableCores() / 4);
  // High load or slow searches must not delay Raft heartbeats and make a leader look dead.
  grpc.high_priority_services = {&server->raft_, options.identity.get()};
  grpc.message_bytes_max = options.message_bytes_max;
  grpc.keepalive_interval = options.keepalive_interval;
  grpc.keepalive_timeout = options.keepalive_timeout;
  grpc.authenticate_peer = [identity = options.identity](const net::CallMetadata& metadata) {
    return identity->CheckSecret(metadata.api_key);
  };
  std::vector<net::Service*> services = {&server->hello_, &server->worker_, &server->placement_,
                                         &server->raft_, options.identity.get()};
  if (options.relay != nullptr) services.push_back(options.relay);
  if (options.map_exchange != nullptr) services.push_back(options.map_exchange);
  VECTRON_ASSIGN_OR_RETURN(server->server_, net::GrpcServer::Start(runtime, grpc, services));
  return server;
}

}  // namespace vectron::cluster
