#include "cli/admin/cluster_client.h"

#include "grpc/health/v1/health.pb.h"

namespace vectron::cli {

StatusOr<v1::ClusterStatusResponse> FetchStatus(const AdminOptions& options, Client* client) {
  VECTRON_RETURN_IF_ERROR(client->WaitConnected(options.timeout()));
  return client->Call<v1::ClusterStatusResponse>("ClusterStatus", v1::ClusterStatusRequest(),
                                                 options.timeout());
}

StatusOr<std::vector<CollectionWithStats>> FetchCollections(const AdminOptions& options,
                                                            Client* client) {
  VECTRON_RETURN_IF_ERROR(client->WaitConnected(options.timeout()));
  VECTRON_ASSIGN_OR_RETURN(const auto list,
                           client->Call<v1::ListCollectionsResponse>(
                               "ListCollections", v1::ListCollectionsRequest(), options.timeout()));
  std::vector<CollectionWithStats> rows;
  for (const v1::Collection& collection : list.collections()) {
    v1::GetCollectionRequest request;
    request.set_name(collection.config().name());
    const auto response =
        client->Call<v1::GetCollectionResponse>("GetCollection", request, options.timeout());
    // The collection was dropped after it was listed.
    if (ReasonOf(response.status()) == Reason::kCollectionNotFound) continue;
    VECTRON_RETURN_IF_ERROR(response.status());
    rows.push_back({response->collection(), response->stats()});
  }
  return rows;
}

StatusOr<bool> FetchReadiness(const AdminOptions& options, Client* client) {
  using Request = grpc::health::v1::HealthCheckRequest;
  using Response = grpc::health::v1::HealthCheckResponse;
  VECTRON_RETURN_IF_ERROR(client->WaitConnected(options.timeout()));
  Response response;
  VECTRON_RETURN_IF_ERROR(
      client->CallPath("/grpc.health.v1.Health/Check", Request(), options.timeout(), &response));
  return response.status() == Response::SERVING;
}

Status SendClusterChange(const AdminOptions& options, const v1::ChangeClusterRequest& request,
                         Client* client, v1::ChangeClusterResponse* response) {
  VECTRON_RETURN_IF_ERROR(client->WaitConnected(options.timeout()));
  VECTRON_ASSIGN_OR_RETURN(*response, client->Call<v1::ChangeClusterResponse>(
                                          "ChangeCluster", request, options.timeout()));
  return OkStatus();
}

StatusOr<std::string> ResolveAlias(const AdminOptions& options,
                                   const v1::ClusterStatusResponse& status, const std::string& name,
                                   Client* client) {
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.collection() == name) return name;
  }
  v1::GetCollectionRequest request;
  request.set_name(name);
  VECTRON_ASSIGN_OR_RETURN(const auto response, client->Call<v1::GetCollectionResponse>(
                                                    "GetCollection", request, options.timeout()));
  return response.collection().config().name();
}

}  // namespace vectron::cli
