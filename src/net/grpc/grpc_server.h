#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/runtime.h"
#include "base/string_map.h"
#include "base/thread_pool.h"
#include "net/grpc/health_service.h"
#include "net/grpc/reflection_service.h"
#include "net/grpc/server_call.h"
#include "net/grpc/service.h"
#include "net/tls_context.h"

namespace vectron::net {

class CallDispatcher;
class EventLoop;
class Listener;
struct Http2ConnectionOptions;

struct GrpcServerOptions {
  std::string listen;  // HOST:PORT. Port 0 picks a free port.
  // Number of event loop threads. 0 means one per four cores.
  int thread_count = 0;
  // A subset of the services passed to GrpcServer::Start, used for Raft messages. Clients that set
  // ClientConnectionOptions::is_high_priority are served by a dedicated high-priority thread that
  // offers only these services. Requests to these services must be cheap to handle.
  std::vector<const Service*> high_priority_services = {};
  // No client can use up this limit (ConnectionTable) or those on bytes and calls (FairShare).
  size_t connections_max = 4'096;
  std::function<void()> on_connection_refused = [] {};
  size_t message_bytes_max = 64 << 20;
  // Limit on the total size of request messages that are still arriving or that a handler has not
  // read yet. Above the limit, a call that receives more data fails with OVERLOADED.
  size_t received_bytes_max = 1 << 30;
  // Limit on response data that clients have not read yet. Above it, calls fail with OVERLOADED.
  size_t total_response_bytes_max = 512 << 20;
  int streams_per_connection_max = 1024;
  // Limit on in-flight calls across all connections. Further calls get REFUSED_STREAM and can be
  // retried elsewhere.
  size_t calls_max = 32'768;
  // A peer that does not acknowledge a ping in time is disconnected, and its calls are cancelled.
  std::chrono::milliseconds keepalive_interval{30'000};
  std::chrono::milliseconds keepalive_timeout{10'000};
  // A connection is closed if it does not finish the TLS and HTTP/2 handshakes in time, or has no
  // calls for `idle_timeout`.
  std::chrono::milliseconds handshake_timeout{10'000};
  std::chrono::milliseconds idle_timeout{3'600'000};
  // A call is cancelled if its first message has not fully arrived after about this long.
  std::chrono::milliseconds request_timeout{120'000};
  // Initial status of the health service.
  bool serving = true;
  std::shared_ptr<TlsContext> tls = nullptr;  // Null means plaintext.
  // If set, the server serves only the nodes of a cluster. Every call must pass this check, and is
  // then not limited to a client's share of the server's resources.
  std::function<Status(const CallMetadata&)> authenticate_peer = nullptr;
};

// A gRPC server built on nghttp2 (docs/adr/0019). It includes the standard health service and
// server reflection. The server and all of its services share one health status. A small number of
// event loop threads serve all calls. Thread-safe.
class GrpcServer {
 public:
  // Starts serving `services`, which must outlive the server. Returns UNAVAILABLE, with the address
  // in the message, if listening fails.
  static StatusOr<std::unique_ptr<GrpcServer>> Start(Runtime* runtime,
                                                     const GrpcServerOptions& options,
                                                     const std::vector<Service*>& services);

  // Shuts down without a grace period if the server is still running.
  ~GrpcServer();
  GrpcServer(const GrpcServer&) = delete;
  GrpcServer& operator=(const GrpcServer&) = delete;

  // Sets the status that the health service reports.
  void SetServing(bool serving) { health_.SetServing(serving); }

  // HOST:PORT, with the port that was actually bound.
  const std::string& address() const;
  // Returns the loop of the high-priority services, or null if there are none. Client channels may
  // share it. Shutdown closes their connections and stops it.
  EventLoop* high_priority_loop() const {
    return high_priority_methods_.empty() ? nullptr : loops_.back().get();
  }

  // Reports NOT_SERVING, rejects new calls, waits up to `grace` for in-flight calls, and then
  // cancels them. Returns when all calls have finished and all connections are closed. Idle clients
  // get one second to close their connections themselves. Idempotent.
  void Shutdown(std::chrono::milliseconds grace);

 private:
  using Methods = StringMap<const Service::MakeHandler*>;

  GrpcServer(Runtime* runtime, const GrpcServerOptions& options,
             const std::vector<Service*>& services);

  Status StartLoopsAndListen(const GrpcServerOptions& options);
  Status AddLoop(const std::string& name, ThreadPriority priority, const Methods* methods);
  static void AddMethods(const Service& service, Methods* methods);

  Runtime& runtime_;
  HealthService health_;
  ReflectionService reflection_;
  Methods methods_;
  Methods high_priority_methods_;
  ServerCall::SharedState call_state_;
  // Decodes and handles large requests so that they do not delay small ones.
  ThreadPool decode_pool_;

  std::unique_ptr<Http2ConnectionOptions> connection_options_;
  // Accepts connections and runs their handshakes.
  std::unique_ptr<EventLoop> accept_loop_;
  // The last loop serves high-priority clients if there are high-priority services.
  std::vector<std::shared_ptr<EventLoop>> loops_;
  std::vector<std::unique_ptr<CallDispatcher>> dispatchers_;  // One per loop.
  std::unique_ptr<Listener> listener_;
  size_t next_loop_ = 0;  // Accessed only by the accept loop.
};

}  // namespace vectron::net
