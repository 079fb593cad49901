#include "cli/client.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <optional>

#include "base/atomic_file.h"
#include "base/clock.h"
#include "net/grpc/channel.h"
#include "net/x509.h"
#include "server/access_settings.h"

namespace vectron::cli {
namespace {

net::ChannelOptions& ProcessChannelOptions() {
  static net::ChannelOptions options{.dedicated_connection = true};
  return options;
}

Status LoadTrustedRoots(const std::string& path) {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> roots, ReadWholeFile(path));
  if (!roots.has_value()) return InvalidArgument(path + " does not exist");
  const Status parsed = net::ValidityOf(*roots).status();
  if (!parsed.ok()) return Annotate(parsed, path);
  ProcessChannelOptions().trusted_roots = *roots;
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
          [](const std::string& name) { ProcessChannelOptions().tls_server_name = name; },
          "name that the server's certificate must have; defaults to the host of --server")
      ->type_name("NAME")
      ->envname("VECTRON_TLS_SERVER_NAME");
  command
      ->add_option_function<std::string>(
          "--api-key", [](const std::string& key) { ProcessChannelOptions().api_key = key; },
          "API key or JWT; prefer the VECTRON_API_KEY environment variable, because other users "
          "of this machine can see command-line arguments")
      ->type_name("KEY")
      ->envname("VECTRON_API_KEY")
      ->check([](const std::string& key) {
        return std::string(server::ValidateApiKeyText(key).message());
      });
}

Client::Client(const std::string& server)
    : server_(server),
      channel_(net::MakeChannel(server, ProcessChannelOptions())),
      stub_(v1::Vectron::NewStub(channel_)) {}

Status Client::WaitConnected(std::chrono::milliseconds timeout) {
  const gpr_timespec deadline =
      gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC),
                   gpr_time_from_millis(static_cast<int64_t>(timeout.count()), GPR_TIMESPAN));
  if (channel_->WaitForConnected(deadline)) return OkStatus();
  const char* const hint = ProcessChannelOptions().trusted_roots.empty()
                               ? ""
                               : ": the server may be down or may not use TLS, or its certificate "
                                 "may be expired, issued for another host name or not signed by "
                                 "--ca-cert";
  return MakeError(Reason::kUnavailable,
                   fmt::format("cannot connect to a vectron server at {} (gRPC){}", server_, hint));
}

void SetTimeout(grpc::ClientContext* context, std::chrono::milliseconds timeout) {
  net::SetDeadline(SystemClock().Now() + timeout, SystemClock(), context);
}

}  // namespace vectron::cli
