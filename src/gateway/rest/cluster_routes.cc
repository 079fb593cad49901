#include "gateway/rest/call_options.h"
#include "gateway/rest/dialect/cluster_json.h"
#include "gateway/rest/rest_api.h"

namespace vectron::gateway::rest {
namespace {

// Fetches the cluster status and responds with the result of `write`(status, local node id).
template <typename Write>
void SendCluster(const RestContext& context, const CallPtr& call, Write write) {
  VECTRON_ASSIGN_OR_SEND(call, const RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  context.gateway->ClusterStatus(
      options.deadline, Then<rpc::ClusterStatus>(call, [&context, call, write = std::move(write)](
                                                           const rpc::ClusterStatus& status) {
        StatusOr<std::string> body = write(status, context.gateway->node());
        if (!body.ok()) return call->SendError(body.status());
        call->SendOk(*std::move(body));
      }));
}

}  // namespace

void AddClusterRoutes(const RestContext& context, Router* router) {
  router->Add("GET", "/cluster", RouteBody::kNone, [&context](const CallPtr& call) {
    SendCluster(context, call,
                [clock = context.clock](const rpc::ClusterStatus& status,
                                        NodeId self) -> StatusOr<std::string> {
                  return WriteClusterInfo(status, self, clock->WallTimeMs());
                });
  });
  router->Add("GET", "/collections/{collection_name}/cluster", RouteBody::kNone,
              [&context](const CallPtr& call) {
                SendCluster(context, call,
                            [name = call->param(0)](const rpc::ClusterStatus& status, NodeId self) {
                              return WriteCollectionClusterInfo(status, self, name);
                            });
              });
}

}  // namespace vectron::gateway::rest
