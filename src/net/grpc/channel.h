#pragma once

#include <grpcpp/grpcpp.h>

#include <chrono>
#include <memory>
#include <string>

#include "base/clock.h"

namespace vectron::net {

struct ChannelOptions {
  size_t message_bytes_max = 256 << 20;  // Applies to received messages.
  std::chrono::milliseconds keepalive_interval{10'000};
  std::chrono::milliseconds keepalive_timeout{5'000};
  std::chrono::milliseconds reconnect_backoff_max{1'000};
  // If true, the channel opens its own connection. By default, channels to the same address share
  // one connection.
  bool dedicated_connection = false;
  // Root CA certificates, in PEM, for verifying the server's certificate. If empty, the channel
  // uses plaintext.
  std::string trusted_roots = {};
  // The name that the server's certificate must have. Defaults to the host in the address.
  std::string tls_server_name = {};
  std::string api_key = {};  // If not empty, sent with every call. Must be printable ASCII.
};

// Creates a grpc++ channel to HOST:PORT. It connects on first use and reconnects after failures.
std::shared_ptr<grpc::Channel> MakeChannel(const std::string& address,
                                           const ChannelOptions& options = {});

// Sets `deadline` on the context of an outgoing call. Does nothing for kNoDeadline.
void SetDeadline(Deadline deadline, const Clock& clock, grpc::ClientContext* context);

}  // namespace vectron::net
