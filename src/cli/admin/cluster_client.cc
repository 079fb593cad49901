#include "cli/admin/cluster_client.h"

#include <grpcpp/generic/generic_stub.h>

#include <future>

#include "grpc/health/v1/health.pb.h"
#include "net/grpc/status.h"

namespace vectron::cli {

StatusOr<v1::ClusterStatusResponse> FetchStatus(const AdminOptions& options, Client* client) {
  VECTRON_RETURN_IF_ERROR(client->WaitConnected(options.timeout()));
  grpc::ClientContext context;
  SetTimeout(&context, options.timeout());
  v1::ClusterStatusResponse response;
  VECTRON_RETURN_IF_ERROR(net::FromGrpcStatus(
      client->stub().ClusterStatus(&context, v1::ClusterStatusRequest(), &response)));
  return response;
}

StatusOr<std::vector<CollectionWithStats>> FetchCollections(const AdminOptions& options,
                                                            Client* client) {
  VECTRON_RETURN_IF_ERROR(client->WaitConnected(options.timeout()));
  v1::ListCollectionsResponse list;
  {
    grpc::ClientContext context;
    SetTimeout(&context, options.timeout());
    VECTRON_RETURN_IF_ERROR(net::FromGrpcStatus(
        client->stub().ListCollections(&context, v1::ListCollectionsRequest(), &list)));
  }
  std::vector<CollectionWithStats> rows;
  for (const v1::Collection& collection : list.collections()) {
    v1::GetCollectionRequest request;
    request.set_name(collection.config().name());
    grpc::ClientContext context;
    SetTimeout(&context, options.timeout());
    v1::GetCollectionResponse response;
    const Status status =
        net::FromGrpcStatus(client->stub().GetCollection(&context, request, &response));
    // The collection was dropped after it was listed.
    if (ReasonOf(status) == Reason::kCollectionNotFound) continue;
    VECTRON_RETURN_IF_ERROR(status);
    rows.push_back({response.collection(), response.stats()});
  }
  return rows;
}

StatusOr<bool> FetchReadiness(const AdminOptions& options, Client* client) {
  using Request = grpc::health::v1::HealthCheckRequest;
  using Response = grpc::health::v1::HealthCheckResponse;
  VECTRON_RETURN_IF_ERROR(client->WaitConnected(options.timeout()));
  grpc::ClientContext context;
  SetTimeout(&context, options.timeout());
  const Request request;
  Response response;
  const auto done = std::make_shared<std::promise<grpc::Status>>();
  grpc::TemplatedGenericStub<Request, Response>(client->channel())
      .UnaryCall(&context, "/grpc.health.v1.Health/Check", {}, &request, &response,
                 [done](const grpc::Status& status) { done->set_value(status); });
  VECTRON_RETURN_IF_ERROR(net::FromGrpcStatus(done->get_future().get()));
  return response.status() == Response::SERVING;
}

Status SendClusterChange(const AdminOptions& options, const v1::ChangeClusterRequest& request,
                         Client* client, v1::ChangeClusterResponse* response) {
  VECTRON_RETURN_IF_ERROR(client->WaitConnected(options.timeout()));
  grpc::ClientContext context;
  SetTimeout(&context, options.timeout());
  return net::FromGrpcStatus(client->stub().ChangeCluster(&context, request, response));
}

StatusOr<std::string> ResolveAlias(const AdminOptions& options,
                                   const v1::ClusterStatusResponse& status, const std::string& name,
                                   Client* client) {
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.collection() == name) return name;
  }
  v1::GetCollectionRequest request;
  request.set_name(name);
  grpc::ClientContext context;
  SetTimeout(&context, options.timeout());
  v1::GetCollectionResponse response;
  VECTRON_RETURN_IF_ERROR(
      net::FromGrpcStatus(client->stub().GetCollection(&context, request, &response)));
  return response.collection().config().name();
}

}  // namespace vectron::cli
