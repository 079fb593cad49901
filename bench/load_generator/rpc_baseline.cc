#include "rpc_baseline.h"

#include <fmt/format.h>

#include <memory>
#include <vector>

#include "cli/client.h"
#include "cli/json_output.h"
#include "grpc/health/v1/health.pb.h"

namespace vectron::bench {
namespace {

constexpr std::chrono::milliseconds kBaselineConnectTimeout{10'000};
constexpr std::chrono::milliseconds kCallTimeout{10'000};
constexpr char kHealthCheck[] = "/grpc.health.v1.Health/Check";

}  // namespace

Status RunRpcBaseline(const RpcBaselineOptions& options) {
  std::vector<std::unique_ptr<cli::Client>> clients;
  for (int i = 0; i < options.load.client_count; ++i) {
    clients.push_back(std::make_unique<cli::Client>(options.server));
    VECTRON_RETURN_IF_ERROR(clients.back()->WaitConnected(kBaselineConnectTimeout));
  }
  const grpc::health::v1::HealthCheckRequest request;
  const auto call = [&](int client, uint64_t) {
    grpc::health::v1::HealthCheckResponse response;
    return clients[static_cast<size_t>(client)]->CallPath(kHealthCheck, request, kCallTimeout,
                                                          &response);
  };
  VECTRON_ASSIGN_OR_RETURN(const LoadResult result, RunLoad(options.load, call));
  cli::JsonOutput json;
  json.Key("method").Value(kHealthCheck);
  WriteLoadResult(options.load, result, &json);
  fmt::print("{}", json.Finish());
  return result.ErrorSummary();
}

}  // namespace vectron::bench
