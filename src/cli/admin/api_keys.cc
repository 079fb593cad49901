#include "cli/admin/api_keys.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <ctime>
#include <map>
#include <string_view>

#include "base/runtime.h"
#include "cli/json_output.h"
#include "cli/table.h"
#include "model/api_key.h"

namespace vectron::cli {
namespace {

template <typename Response>
StatusOr<Response> CallKeyMethod(const AdminOptions& options, std::string_view method,
                                 const google::protobuf::MessageLite& request) {
  Client client(options.server);
  VECTRON_RETURN_IF_ERROR(client.WaitConnected(options.timeout()));
  return client.Call<Response>(method, request, options.timeout());
}

std::string_view LevelName(v1::AccessLevel level) { return AccessName(static_cast<Access>(level)); }

std::map<std::string, v1::AccessLevel> SortedGrants(const v1::ApiKeyPermissions& permissions) {
  return {permissions.collections().begin(), permissions.collections().end()};
}

// Writes the same JSON members as the REST API's ApiKey object.
void WriteKeyFields(const v1::ApiKeyInfo& key, JsonWriter* json) {
  const v1::ApiKeyPermissions& permissions = key.permissions();
  json->Key("name").Value(key.name());
  json->Key("global").Value(LevelName(permissions.global()));
  json->Key("collections").Begin('{');
  for (const auto& [name, level] : SortedGrants(permissions))
    json->Key(name).Value(LevelName(level));
  json->End('}');
  if (permissions.has_tenant()) json->Key("tenant").Value(permissions.tenant());
  json->Key("created_at_ms").Value(key.created_at_ms());
  if (key.expires_at_ms() != 0) json->Key("expires_at_ms").Value(key.expires_at_ms());
  if (key.requests_per_minute_max() != 0) {
    json->Key("requests_per_minute_max").Value(key.requests_per_minute_max());
  }
}

std::string GrantsText(const v1::ApiKeyPermissions& permissions) {
  std::vector<std::string> grants;
  if (permissions.global() != v1::ACCESS_LEVEL_UNSPECIFIED) {
    grants.push_back(fmt::format("*: {}", LevelName(permissions.global())));
  }
  for (const auto& [name, level] : SortedGrants(permissions)) {
    grants.push_back(fmt::format("{}: {}", name, LevelName(level)));
  }
  return fmt::format("{}", fmt::join(grants, ", "));
}

std::string ExpiryText(int64_t expires_at_ms) {
  if (expires_at_ms == 0) return "never";
  return fmt::format("{}{:%Y-%m-%dT%H:%M:%SZ}",
                     expires_at_ms <= SystemRuntime().WallTimeMs() ? "expired " : "",
                     fmt::gmtime(static_cast<std::time_t>(expires_at_ms / 1000)));
}

}  // namespace

Status CreateKey(const AdminOptions& options, const ApiKeyOptions& key) {
  v1::CreateApiKeyRequest request;
  request.set_name(key.name);
  request.set_expires_in_seconds(key.expires_in_seconds);
  request.set_requests_per_minute_max(key.requests_per_minute_max);
  v1::ApiKeyPermissions* permissions = request.mutable_permissions();
  permissions->set_global(
      static_cast<v1::AccessLevel>(AccessFromName(key.global).value_or(Access::kNone)));
  auto& grants = *permissions->mutable_collections();
  for (const std::string& name : key.read) grants[name] = v1::ACCESS_LEVEL_READ;
  for (const std::string& name : key.write) grants[name] = v1::ACCESS_LEVEL_WRITE;
  for (const std::string& name : key.manage) grants[name] = v1::ACCESS_LEVEL_MANAGE;
  if (!key.tenant.empty()) permissions->set_tenant(key.tenant);
  VECTRON_ASSIGN_OR_RETURN(const auto response, CallKeyMethod<v1::CreateApiKeyResponse>(
                                                    options, "CreateApiKey", request));
  if (!options.json) {
    fmt::print(stderr, "Created API key '{}'. Its secret cannot be shown again.\n", key.name);
    fmt::print("{}\n", response.secret());
    return OkStatus();
  }
  JsonOutput json;
  json.Key("key").Begin('{');
  WriteKeyFields(response.key(), &json);
  json.End('}');
  json.Key("secret").Value(response.secret());
  fmt::print("{}", json.Finish());
  return OkStatus();
}

Status ListKeys(const AdminOptions& options) {
  VECTRON_ASSIGN_OR_RETURN(
      const auto response,
      CallKeyMethod<v1::ListApiKeysResponse>(options, "ListApiKeys", v1::ListApiKeysRequest()));
  if (options.json) {
    JsonOutput json;
    json.Key("keys").Begin('[');
    for (const v1::ApiKeyInfo& key : response.keys()) {
      json.Begin('{');
      WriteKeyFields(key, &json);
      json.End('}');
    }
    json.End(']');
    fmt::print("{}", json.Finish());
    return OkStatus();
  }
  Table table({"NAME", "ACCESS", "TENANT", "REQUESTS/MIN", "EXPIRES"});
  for (const v1::ApiKeyInfo& key : response.keys()) {
    const uint32_t rate = key.requests_per_minute_max();
    table.Add({key.name(), GrantsText(key.permissions()),
               key.permissions().has_tenant() ? key.permissions().tenant() : "-",
               rate == 0 ? "-" : std::to_string(rate), ExpiryText(key.expires_at_ms())});
  }
  fmt::print("{}", table.Render());
  return OkStatus();
}

Status RevokeKey(const AdminOptions& options, const std::string& name) {
  v1::RevokeApiKeyRequest request;
  request.set_name(name);
  VECTRON_ASSIGN_OR_RETURN(const auto response, CallKeyMethod<v1::RevokeApiKeyResponse>(
                                                    options, "RevokeApiKey", request));
  JsonOutput json;
  json.Key("map_version").Value(response.map_version());
  fmt::print("{}", options.json ? json.Finish() : fmt::format("Revoked API key '{}'.\n", name));
  return OkStatus();
}

}  // namespace vectron::cli
