#include "cli/client.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>

#include "base/clock.h"
#include "net/grpc/channel.h"
#include "server/access_settings.h"

namespace vectron::cli {
namespace {

std::string& ProcessApiKey() {
  static std::string key;
  return key;
}

}  // namespace

void AddApiKeyFlag(CLI::App* command) {
  command
      ->add_option_function<std::string>(
          "--api-key", [](const std::string& key) { ProcessApiKey() = key; },
          "API key or JWT; other users can see command lines, so prefer the environment")
      ->type_name("KEY")
      ->envname("VECTRON_API_KEY")
      ->check([](const std::string& key) {
        return std::string(server::ValidateApiKeyText(key).message());
      });
}

Client::Client(const std::string& server)
    : server_(server),
      channel_(net::MakeChannel(server, {.own_connection = true, .api_key = ProcessApiKey()})),
      stub_(v1::Vectron::NewStub(channel_)) {}

Status Client::WaitConnected(std::chrono::milliseconds timeout) {
  const gpr_timespec deadline =
      gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC),
                   gpr_time_from_millis(static_cast<int64_t>(timeout.count()), GPR_TIMESPAN));
  if (channel_->WaitForConnected(deadline)) return OkStatus();
  return MakeError(Reason::kUnavailable,
                   fmt::format("cannot connect to a vectron server at {} (gRPC)", server_));
}

void SetTimeout(grpc::ClientContext* context, std::chrono::milliseconds timeout) {
  net::SetDeadline(SystemClock().Now() + timeout, SystemClock(), context);
}

}  // namespace vectron::cli
