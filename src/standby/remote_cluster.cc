#include "standby/remote_cluster.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <chrono>

#include "net/grpc/client/unary_client_call.h"
#include "net/grpc/status.h"
#include "net/host_port.h"
#include "net/tls_context.h"
#include "net/x509.h"

namespace vectron::standby {

StatusOr<net::ClientConnectionOptions> ConnectionOptionsOf(const Remote& remote) {
  // Every node keeps this in its copy of the cluster map.
  constexpr size_t kRemoteBytesMax = 64 << 10;
  if (remote.ByteSizeLong() > kRemoteBytesMax)
    return InvalidArgument("the key and the CA certificates must be smaller than 64 KiB");
  VECTRON_RETURN_IF_ERROR(net::ParseHostPort(remote.address()).status());
  if (!std::all_of(remote.api_key().begin(), remote.api_key().end(), absl::ascii_isgraph))
    return InvalidArgument("an API key has only printable ASCII characters");
  // The timeouts allow for a slow link between regions.
  net::ClientConnectionOptions options{.address = remote.address(),
                                       .connect_timeout = std::chrono::seconds(3),
                                       .keepalive_interval = std::chrono::seconds(2),
                                       .keepalive_timeout = std::chrono::seconds(5),
                                       .tls_server_name = remote.tls_server_name(),
                                       .api_key = remote.api_key()};
  if (remote.is_plaintext()) return options;
  if (!remote.trusted_roots().empty()) {
    VECTRON_RETURN_IF_ERROR(
        Annotate(net::ValidityOf(remote.trusted_roots()).status(), "the CA certificates"));
  }
  VECTRON_ASSIGN_OR_RETURN(options.tls,
                           net::TlsContext::Make({.trusted_roots = remote.trusted_roots()}));
  return options;
}

StatusOr<std::shared_ptr<RemoteCluster>> RemoteCluster::Open(const Remote& remote,
                                                             const Clock* clock,
                                                             net::EventLoop* loop) {
  // A call waits for a connection, which takes several long round trips.
  net::ClientChannelOptions options{.fail_fast_duration = {}};
  VECTRON_ASSIGN_OR_RETURN(options.connection, ConnectionOptionsOf(remote));
  VECTRON_ASSIGN_OR_RETURN(auto channel, net::ClientChannel::Make(options, loop));
  return std::make_shared<RemoteCluster>(clock, std::move(channel));
}

void RemoteCluster::Send(std::string_view method, const google::protobuf::MessageLite& request,
                         Duration timeout, Callback<std::string> done) {
  channel_->Start(std::make_shared<net::UnaryClientCall>(
      net::ClientCall::Options{
          .method = method, .deadline = clock_.Now() + timeout, .timeout = timeout},
      request.SerializeAsString(),
      [address = channel_->address(), done = std::move(done)](const net::CallOutcome& outcome,
                                                              std::string bytes) mutable {
        if (outcome.status.ok()) return done(std::move(bytes));
        done(Annotate(net::FromGrpcStatus(outcome.status), "the cluster at " + address));
      }));
}

}  // namespace vectron::standby
