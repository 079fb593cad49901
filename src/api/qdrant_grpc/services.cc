#include "api/qdrant_grpc/services.h"

#include <string>
#include <utility>

#include "api/qdrant_grpc/rpc.h"
#include "api/rest/qdrant_json/version.h"
#include "qdrant/qdrant.pb.h"

namespace vectron::api::qdrant_grpc {
namespace {

// The gRPC equivalent of the REST request "GET /". Clients call it to compare the server's version
// with their own.
Status HealthCheck(Rpc<pb::HealthCheckRequest, pb::HealthCheckReply> rpc,
                   const gateway::RequestOptions& /*options*/) {
  rpc.response()->set_title("vectron");
  rpc.response()->set_version(std::string(rest::kQdrantApiVersion));
  rpc.Finish(OkStatus());
  return OkStatus();
}

}  // namespace

std::vector<std::unique_ptr<net::Service>> MakeServices(const ServiceOptions& options) {
  std::vector<std::unique_ptr<net::Service>> services;
  const auto context = std::make_shared<const Context>(options);
  const auto add = [&](const char* name) {
    auto service = std::make_unique<QdrantService>(name, context);
    QdrantService* const added = service.get();
    services.push_back(std::move(service));
    return added;
  };
  add("qdrant.Qdrant")->Add("HealthCheck", HealthCheck);
  AddPointMethods(add("qdrant.Points"));
  AddCollectionMethods(add("qdrant.Collections"));
  AddSnapshotMethods(add("qdrant.Snapshots"));
  return services;
}

}  // namespace vectron::api::qdrant_grpc
