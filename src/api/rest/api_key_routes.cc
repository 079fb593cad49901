#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/rest_api.h"
#include "gateway/cluster_change.h"
#include "model/api_key.h"
#include "model/payload/json_writer.h"

// Routes for named API keys. In the permission fields, JSON null is rejected rather than treated as
// absent. Otherwise, a client that sent "tenant": null by mistake would get a key for all tenants.

namespace vectron::api::rest {
namespace {

Status ReadAccessLevel(JsonReader* json, Access* access) {
  std::string name;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&name));
  const std::optional<Access> parsed = AccessFromName(name);
  if (!parsed.has_value()) return json->Error("expected 'none', 'read', 'write' or 'manage'");
  *access = *parsed;
  return OkStatus();
}

Status ReadCollectionPermissions(JsonReader* json, Permissions* permissions) {
  return json->ReadObject([&](std::string_view collection) -> Status {
    if (permissions->collections.size() == kApiKeyCollectionsMax) {
      return json->Error("an API key names too many collections");
    }
    return ReadAccessLevel(json, &permissions->collections[std::string(collection)]);
  });
}

StatusOr<gateway::ApiKeyRequest> ParseApiKeyRequest(std::string name, std::string_view body) {
  constexpr uint32_t kMax = std::numeric_limits<uint32_t>::max();
  gateway::ApiKeyRequest request{std::move(name)};
  Permissions& permissions = request.permissions;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "global") return ReadAccessLevel(json, &permissions.global);
        if (key == "collections") return ReadCollectionPermissions(json, &permissions);
        if (key == "tenant") return ReadTenant(json, &permissions.tenant.emplace());
        if (key == "expires_in_seconds")
          return ReadUint32(json, 1, kMax, &request.expires_in_seconds);
        if (key != "requests_per_minute_max") return json->UnknownField(key);
        return ReadUint32(json, 1, kMax, &request.requests_per_minute_max);
      }));
  return request;
}

void WriteApiKey(const ApiKey& key, JsonWriter* json) {
  json->Begin('{').Key("name").Value(key.name);
  json->Key("global").Value(AccessName(key.permissions.global)).Key("collections").Begin('{');
  for (const auto& [collection, access] : key.permissions.collections) {
    json->Key(collection).Value(AccessName(access));
  }
  json->End('}');
  if (key.permissions.tenant.has_value()) json->Key("tenant").Value(*key.permissions.tenant);
  json->Key("created_at_ms").Value(key.created_at_ms);
  if (key.expires_at_ms != 0) json->Key("expires_at_ms").Value(key.expires_at_ms);
  if (key.requests_per_minute_max != 0) {
    json->Key("requests_per_minute_max").Value(key.requests_per_minute_max);
  }
  json->End('}');
}

void PutApiKey(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, gateway::ApiKeyRequest request,
                         ParseApiKeyRequest(call->param(0), call->request().body));
  const auto respond = [call](const gateway::IssuedApiKey& issued) {
    std::string out;
    JsonWriter json(&out);
    json.Begin('{').Key("key");
    WriteApiKey(issued.key, &json);
    json.Key("secret").Value(issued.secret).End('}');
    call->AddHeader("Cache-Control", "no-store");
    call->SendOk(std::move(out));
  };
  gateway::IssueApiKey(call->session(), std::move(request), context.runtime->WallTimeMs(),
                       options.deadline, OnSuccess<gateway::IssuedApiKey>(call, respond));
}

void GetApiKeys(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  const auto respond = [call](const std::vector<ApiKey>& keys) {
    std::string out;
    JsonWriter json(&out);
    json.Begin('{').Key("keys").Begin('[');
    for (const ApiKey& key : keys) WriteApiKey(key, &json);
    json.End(']').End('}');
    call->SendOk(std::move(out));
  };
  call->session()->ListApiKeys(options.deadline, OnSuccess<std::vector<ApiKey>>(call, respond));
}

void DeleteApiKey(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  call->session()->ChangeCluster(
      cluster::RevokeApiKey{call->param(0)}, options.deadline,
      OnSuccess<uint64_t>(call, [call](uint64_t) { call->SendOk("true"); }));
}

}  // namespace

void AddApiKeyRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("GET", "/cluster/keys", RouteBody::kNone, GetApiKeys);
  add("PUT", "/cluster/keys/{key_name}", RouteBody::kJson, PutApiKey);
  add("DELETE", "/cluster/keys/{key_name}", RouteBody::kNone, DeleteApiKey);
}

}  // namespace vectron::api::rest
