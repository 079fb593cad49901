#pragma once

#include <google/protobuf/message_lite.h>

#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/error.h"
#include "net/event_loop.h"
#include "net/grpc/client/client_channel.h"

namespace CLI {
class App;
}

namespace vectron::cli {

// Adds --api-key and the TLS flags to `command`. The flag values are global: every Client in the
// process uses them.
void AddCredentialFlags(CLI::App* command);

// A blocking client of a server's public gRPC API. Each Client has its own TCP connection and I/O
// thread. Not thread-safe.
class Client {
 public:
  // `server` is HOST:PORT.
  explicit Client(std::string server);
  // Ignores the credential flags.
  explicit Client(net::ClientConnectionOptions options) : options_(std::move(options)) {}
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  // Connects, retrying until `timeout`, and then returns UNAVAILABLE. Returns INVALID_ARGUMENT for
  // a malformed address. Must succeed before the first call.
  Status WaitConnected(std::chrono::milliseconds timeout);

  // Calls a unary method of the Vectron service, such as "Search". If the connection was lost, the
  // call reconnects, and fails if that attempt does.
  template <typename Response>
  StatusOr<Response> Call(std::string_view method, const google::protobuf::MessageLite& request,
                          std::chrono::milliseconds timeout) {
    Response response;
    VECTRON_RETURN_IF_ERROR(
        CallPath("/vectron.v1.Vectron/" + std::string(method), request, timeout, &response));
    return response;
  }
  // Like Call, for any service. `path` is "/package.Service/Method".
  Status CallPath(std::string_view path, const google::protobuf::MessageLite& request,
                  std::chrono::milliseconds timeout, google::protobuf::MessageLite* response);

 private:
  Status CreateChannel();

  net::ClientConnectionOptions options_;
  std::unique_ptr<net::EventLoop> loop_;
  std::shared_ptr<net::ClientChannel> channel_;  // Null until WaitConnected.
};

}  // namespace vectron::cli
