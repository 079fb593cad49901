#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/version.h"
#include "api/rest/rest_api.h"
#include "base/metrics.h"
#include "model/payload/json_writer.h"

// Routes for the version, health checks, metrics, embedding models and the OpenAPI document.

namespace vectron::api::rest {
namespace {

void SendText(const CallPtr& call, int status, std::string body, std::string content_type) {
  call->Send({.status = status, .content_type = std::move(content_type), .body = std::move(body)});
}

void SendVersion(const CallPtr& call) {
  HttpResponse response;
  JsonWriter json(&response.body);
  json.Begin('{').Key("title").Value("vectron");
  json.Key("version").Value(kQdrantApiVersion);
  json.Key("vectron_version").Value(VECTRON_VERSION).End('}');
  call->Send(std::move(response));
}

void SendReadiness(const RestContext& context, const CallPtr& call) {
  const StatusOr<std::string> warnings = context.readiness();
  if (!warnings.ok()) return call->SendError(warnings.status());
  SendText(call, 200, warnings->empty() ? "ready" : "ready, but\n" + *warnings, "text/plain");
}

void SendModels(const RestContext& context, const CallPtr& call) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{').Key("models").Begin('[');
  for (const std::string& name : context.embedding_models)
    json.Begin('{').Key("name").Value(name).End('}');
  json.End(']').End('}');
  call->SendOk(std::move(out));
}

}  // namespace

void AddServiceRoutes(const RestContext& context, Router* router) {
  router->AddGet("/", RouteNeeds::kCredential, SendVersion);
  for (const char* path : {"/healthz", "/livez"}) {
    router->AddGet(path, RouteNeeds::kNothing, [](const CallPtr& call) {
      SendText(call, 200, "healthz check passed", "text/plain");
    });
  }
  router->AddGet("/readyz", RouteNeeds::kNothing,
                 [&context](const CallPtr& call) { SendReadiness(context, call); });
  router->AddGet("/metrics", RouteNeeds::kCredential, [&context](const CallPtr& call) {
    const Status access_status = call->session()->RequireGlobalAccess(Access::kRead);
    if (!access_status.ok()) return call->SendError(access_status);
    SendText(call, 200, RenderMetrics(*context.registry),
             "text/plain; version=0.0.4; charset=utf-8");
  });
  router->AddGet("/slow-requests", RouteNeeds::kCredential, [](const CallPtr& call) {
    VECTRON_ASSIGN_OR_SEND(call, std::string json, call->session()->SlowRequestsJson());
    call->SendOk(std::move(json));
  });
  router->AddGet("/models", RouteNeeds::kCredential,
                 [&context](const CallPtr& call) { SendModels(context, call); });
  router->AddGet("/openapi.json", RouteNeeds::kCredential, [](const CallPtr& call) {
    SendText(call, 200, std::string(OpenApiJson()), "application/json");
  });
}

void AddUnsupportedRoutes(Router* router) {
  constexpr std::pair<const char*, const char*> kRoutes[] = {
      {"GET", "/issues"},
      {"DELETE", "/issues"},
      {"GET", "/snapshots"},
      {"POST", "/snapshots"},
      {"POST", "/collections/{collection_name}/cluster"},
      {"GET", "/collections/{collection_name}/shards/{shard_id}/snapshots"},
      {"POST", "/collections/{collection_name}/shards/{shard_id}/snapshots"},
      {"GET", "/collections/{collection_name}/optimizations"},
      {"POST", "/cluster/recover"},
      {"GET", "/cluster/settings/shared_indexing"},
      {"PUT", "/cluster/settings/shared_indexing"},
      {"GET", "/cluster/telemetry"},
      {"GET", "/quotas"},
      {"PUT", "/quotas"},
      {"DELETE", "/cluster/peer/{peer_id}"},
  };
  for (const auto& [method, pattern] : kRoutes) router->AddUnsupported(method, pattern);
}

}  // namespace vectron::api::rest
