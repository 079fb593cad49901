#pragma once

#include <grpcpp/grpcpp.h>

#include <chrono>
#include <memory>
#include <string>

#include "base/error.h"
#include "vectron/v1/vectron.grpc.pb.h"

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds --api-key and the TLS flags to `command`. The flag values are global: every Client in the
// process uses them.
void AddCredentialFlags(CLI::App* command);

// A client of a server's public gRPC API. Each Client has its own TCP connection, which it opens on
// the first call. Not thread-safe.
class Client {
 public:
  // `server` is HOST:PORT.
  explicit Client(const std::string& server);

  v1::Vectron::Stub& stub() { return *stub_; }
  const std::shared_ptr<grpc::Channel>& channel() const { return channel_; }

  // Waits for the connection. Returns UNAVAILABLE if it is not established within `timeout`.
  Status WaitConnected(std::chrono::milliseconds timeout);

 private:
  const std::string server_;
  const std::shared_ptr<grpc::Channel> channel_;
  const std::unique_ptr<v1::Vectron::Stub> stub_;
};

// Sets the call's deadline to `timeout` from now.
void SetTimeout(grpc::ClientContext* context, std::chrono::milliseconds timeout);

}  // namespace vectron::cli
