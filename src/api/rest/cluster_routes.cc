#include <string>
#include <utility>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/cluster_json.h"
#include "api/rest/rest_api.h"

namespace vectron::api::rest {
namespace {

void GetCluster(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  call->session()->ClusterStatus(
      options.deadline, OnSuccess<cluster::ClusterStatus>(
                            call, [&context, call](const cluster::ClusterStatus& status) {
                              call->SendOk(WriteClusterInfo(status, call->session()->node(),
                                                            context.runtime->WallTimeMs()));
                            }));
}

// Implements Qdrant's GET /telemetry. Only the `timeout` query parameter is used. The other
// parameters ask for details of Qdrant's internals, which do not exist in Vectron.
void GetTelemetry(const RestContext& context, const CallPtr& call) {
  call->session()->ClusterStatus(
      DeadlineOf(*call, context.default_timeout),
      OnSuccess<cluster::ClusterStatus>(
          call, [&context, call](const cluster::ClusterStatus& status) {
            call->SendOk(WriteTelemetry(status, call->session()->node(), context.started_at_ms));
          }));
}

void GetCollectionCluster(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  ReadCollectionClusterInfo(
      call->session(), call->param(0), options.deadline,
      OnSuccess<std::string>(call, [call](std::string info) { call->SendOk(std::move(info)); }));
}

}  // namespace

void AddClusterRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("GET", "/telemetry", RouteBody::kNone, GetTelemetry);
  add("GET", "/cluster", RouteBody::kNone, GetCluster);
  add("GET", "/collections/{collection_name}/cluster", RouteBody::kNone, GetCollectionCluster);
}

}  // namespace vectron::api::rest
