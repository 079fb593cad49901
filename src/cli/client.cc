#include "cli/client.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <future>
#include <optional>

#include "base/atomic_file.h"
#include "base/check.h"
#include "base/runtime.h"
#include "net/grpc/client/unary_client_call.h"
#include "net/grpc/status.h"
#include "net/tls_context.h"
#include "net/x509.h"
#include "server/access_settings.h"

namespace vectron::cli {
namespace {

constexpr std::chrono::milliseconds kConnectPollPeriod{2};

net::ClientConnectionOptions& ProcessConnectionOptions() {
  // The timeouts are long because handshakes and pings are slow on a busy machine.
  static net::ClientConnectionOptions options{.connect_timeout = std::chrono::seconds(5),
                                              .keepalive_interval = std::chrono::seconds(10),
                                              .keepalive_timeout = std::chrono::seconds(5)};
  return options;
}

Status LoadTrustedRoots(const std::string& path) {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> roots, ReadWholeFile(path));
  if (!roots.has_value()) return InvalidArgument(path + " does not exist");
  const Status parsed = net::ValidityOf(*roots).status();
  if (!parsed.ok()) return Annotate(parsed, path);
  VECTRON_ASSIGN_OR_RETURN(ProcessConnectionOptions().tls,
                           net::TlsContext::Make({.trusted_roots = *roots}));
  return OkStatus();
}

}  // namespace

void AddCredentialFlags(CLI::App* command) {
  command
      ->add_option_function<std::string>(
          "--ca-cert",
          [](const std::string& path) {
            const Status status = LoadTrustedRoots(path);
            if (!status.ok())
              throw CLI::ValidationError("--ca-cert", std::string(status.message()));
          },
          "use TLS, and trust the CA certificates in this PEM file")
      ->type_name("FILE")
      ->envname("VECTRON_CA_CERT");
  command
      ->add_option_function<std::string>(
          "--tls-server-name",
          [](const std::string& name) { ProcessConnectionOptions().tls_server_name = name; },
          "name that the server's certificate must have; defaults to the host of --server")
      ->type_name("NAME")
      ->envname("VECTRON_TLS_SERVER_NAME");
  command
      ->add_option_function<std::string>(
          "--api-key", [](const std::string& key) { ProcessConnectionOptions().api_key = key; },
          "API key or JWT; prefer the VECTRON_API_KEY environment variable, because other users "
          "of this machine can see command-line arguments")
      ->type_name("KEY")
      ->envname("VECTRON_API_KEY")
      ->check([](const std::string& key) {
        return std::string(server::ValidateApiKeyText(key).message());
      });
}

Client::Client(std::string server) : options_(ProcessConnectionOptions()) {
  options_.address = std::move(server);
}

Client::~Client() {
  if (loop_ != nullptr) loop_->Stop();
}

Status Client::CreateChannel() {
  net::ClientChannelOptions options{.connection = options_};
  VECTRON_ASSIGN_OR_RETURN(loop_, net::EventLoop::Start(&SystemRuntime(), {.name = "client"}));
  VECTRON_ASSIGN_OR_RETURN(channel_, net::ClientChannel::Make(options, loop_.get()));
  return OkStatus();
}

Status Client::WaitConnected(std::chrono::milliseconds timeout) {
  if (channel_ == nullptr) VECTRON_RETURN_IF_ERROR(CreateChannel());
  const TimePoint deadline = SystemRuntime().Now() + timeout;
  StatusOr<bool> is_connected = false;
  for (;;) {
    loop_->RunAndWait([&] { is_connected = channel_->PollConnected(); });
    if (is_connected.value_or(false)) return OkStatus();
    if (SystemRuntime().Now() >= deadline) break;
    SystemRuntime().SleepFor(kConnectPollPeriod);
  }
  std::string message =
      fmt::format("cannot connect to a vectron server at {} (gRPC)", options_.address);
  if (options_.tls != nullptr) {
    message +=
        ": the server may be down or may not use TLS, or its certificate may be expired, issued "
        "for another host name or not signed by --ca-cert";
    if (!is_connected.ok()) message += " (" + std::string(is_connected.status().message()) + ")";
  }
  return MakeError(Reason::kUnavailable, message);
}

Status Client::CallPath(std::string_view path, const google::protobuf::MessageLite& request,
                        std::chrono::milliseconds timeout,
                        google::protobuf::MessageLite* response) {
  VECTRON_CHECK(channel_ != nullptr);
  std::promise<StatusOr<std::string>> promise;
  std::future<StatusOr<std::string>> future = promise.get_future();
  channel_->Start(std::make_shared<net::UnaryClientCall>(
      net::ClientCall::Options{
          .method = path, .deadline = SystemRuntime().Now() + timeout, .timeout = timeout},
      request.SerializeAsString(),
      [promise = std::move(promise)](const net::CallOutcome& outcome, std::string bytes) mutable {
        if (!outcome.status.ok()) return promise.set_value(net::FromGrpcStatus(outcome.status));
        promise.set_value(std::move(bytes));
      }));
  VECTRON_ASSIGN_OR_RETURN(const std::string bytes, future.get());
  if (response->ParseFromString(bytes)) return OkStatus();
  return Internal(fmt::format("{} sent a malformed response", options_.address));
}

}  // namespace vectron::cli
