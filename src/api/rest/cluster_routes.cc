#include "api/rest/call_options.h"
#include "api/rest/dialect/cluster_json.h"
#include "api/rest/rest_api.h"

namespace vectron::api::rest {
namespace {

// Fetches the cluster status and responds with the result of `write`(status, local node id).
template <typename Write>
void SendCluster(const RestContext& context, const CallPtr& call, Write write) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  context.gateway->ClusterStatus(
      options.deadline,
      Then<cluster::ClusterStatus>(
          call, [&context, call, write = std::move(write)](const cluster::ClusterStatus& status) {
            StatusOr<std::string> body = write(status, context.gateway->node());
            if (!body.ok()) return call->SendError(body.status());
            call->SendOk(*std::move(body));
          }));
}

}  // namespace

void AddClusterRoutes(const RestContext& context, Router* router) {
  router->Add("GET", "/cluster", RouteBody::kNone, [&context](const CallPtr& call) {
    SendCluster(context, call,
                [clock = context.clock](const cluster::ClusterStatus& status,
                                        NodeId self) -> StatusOr<std::string> {
                  return WriteClusterInfo(status, self, clock->WallTimeMs());
                });
  });
  router->Add("GET", "/collections/{collection_name}/cluster", RouteBody::kNone,
              [&context](const CallPtr& call) {
                SendCluster(
                    context, call,
                    [name = call->param(0)](const cluster::ClusterStatus& status, NodeId self) {
                      return WriteCollectionClusterInfo(status, self, name);
                    });
              });
}

}  // namespace vectron::api::rest
