// Routes for the tenants of a multi-tenant collection, including Qdrant's routes for shard keys.

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/message_json.h"
#include "api/rest/qdrant_json/settings_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/scroll_stream.h"
#include "api/rest/write_result.h"
#include "gateway/collection_requests.h"
#include "gateway/settings_change.h"
#include "gateway/shard_views.h"
#include "gateway/tenancy.h"

namespace vectron::api::rest {
namespace {

using gateway::RequestOptions;

// Returns the options of a request whose path names a tenant.
StatusOr<RequestOptions> ParseTenantOptions(const RestContext& context, const Call& call,
                                            std::initializer_list<QueryParam> allowed) {
  VECTRON_ASSIGN_OR_RETURN(RequestOptions options,
                           ParseCallOptions(call, allowed, context.default_timeout));
  VECTRON_RETURN_IF_ERROR(ValidateTenant(call.param(1)));
  options.tenants = {call.param(1)};
  call.session()->MarkTenantAdministration();
  return options;
}

void WriteUsageMembers(const TenantUsage& usage, JsonWriter* json) {
  json->Key("name").Value(usage.tenant).Key("points_count").Value(usage.point_count);
  json->Key("size_bytes").Value(usage.size_bytes);
  if (usage.key == KeyState::kNumber || usage.key == KeyState::kString)
    WriteShardKey(usage, &json->Key("shard_key"));
}

void ListTenants(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, RequestOptions options,
                         ParseCallOptions(*call,
                                          {QueryParam::kTimeout, QueryParam::kConsistency,
                                           QueryParam::kOffset, QueryParam::kLimit},
                                          context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, TenantAggregation page, ParseTenantPage(*call));
  const size_t limit = page.limit++;  // One more tenant tells where the next page starts.
  const auto respond = [call, limit](const gateway::MergedAggregationResult& result) {
    const std::vector<TenantUsage>& tenants = result.aggregation.tenants;
    AddSessionHeader(call, result.token);
    std::string out;
    JsonWriter json(&out);
    json.Begin('{').Key("tenants").Begin('[');
    for (size_t i = 0; i < std::min(limit, tenants.size()); ++i) {
      WriteUsageMembers(tenants[i], &json.Begin('{'));
      json.End('}');
    }
    json.End(']').Key("next_page_offset");
    tenants.size() > limit ? json.Value(tenants[limit].tenant) : json.Null();
    json.End('}');
    call->SendOk(std::move(out));
  };
  call->session()->Aggregate(call->param(0), {std::move(page)}, std::move(options),
                             OnSuccess<gateway::MergedAggregationResult>(call, respond));
}

void GetTenant(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const RequestOptions options,
                         ParseTenantOptions(context, *call, kReadParams));
  const auto read_usage = [call, options](const cluster::CollectionInfo& info) {
    const auto respond = [call, limits = gateway::EffectiveLimits(
                                    info, call->param(1), &call->session()->tenant_limits())](
                             const gateway::MergedAggregationResult& result) {
      const std::vector<TenantUsage>& found = result.aggregation.tenants;
      std::string out;
      JsonWriter json(&out);
      WriteUsageMembers(found.empty() ? TenantUsage{call->param(1)} : found.front(),
                        &json.Begin('{'));
      WriteMessage(limits, &json.Key("limits"));
      json.End('}');
      call->SendOk(std::move(out));
    };
    call->session()->Aggregate(call->param(0), {TenantAggregation()}, options,
                               OnSuccess<gateway::MergedAggregationResult>(call, respond));
  };
  call->session()->FindCollection(call->param(0), options,
                                  OnSuccess<cluster::CollectionInfo>(call, read_usage));
}

void HandleTenantDelete(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, RequestOptions options,
                         ParseTenantOptions(context, *call, kWriteParams));
  call->session()->Write(
      call->param(0), DeleteTenant{call->param(1)}, std::move(options),
      OnSuccess<gateway::MergedWriteResult>(call, [call](const gateway::MergedWriteResult& result) {
        SendWriteResult(call, result);
      }));
}

void ListTenantLimits(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  const auto respond = [call](const cluster::CollectionInfo& info) {
    const auto& overrides = info.attributes.policies.tenant_overrides();
    const std::map<std::string, model::TenantLimits> sorted(overrides.begin(), overrides.end());
    const std::optional<std::string>& own = call->session()->tenant();
    std::string out;
    JsonWriter json(&out);
    json.Begin('{').Key("limits").Begin('{');
    for (const auto& [tenant, limits] : sorted) {
      if (!own.has_value() || *own == tenant) WriteMessage(limits, &json.Key(tenant));
    }
    json.End('}').End('}');
    call->SendOk(std::move(out));
  };
  call->session()->FindCollection(call->param(0), std::move(options),
                                  OnSuccess<cluster::CollectionInfo>(call, respond));
}

void PutTenantLimits(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const RequestOptions options,
                         ParseTenantOptions(context, *call, kTimeoutParam));
  model::Policies patch;
  model::TenantLimits* const limits = &(*patch.mutable_tenant_overrides())[call->param(1)];
  const Status parsed =
      ReadJson(call->request().body, [&](JsonReader* json) { return ReadMessage(json, limits); });
  if (!parsed.ok()) return call->SendError(parsed);
  const auto change = [patch, tenant = call->param(1)](cluster::CollectionSettings* settings) {
    VECTRON_RETURN_IF_ERROR(MergePolicies(patch, settings));
    auto& overrides = *settings->attributes.policies.mutable_tenant_overrides();
    if (overrides.at(tenant).ByteSizeLong() == 0) overrides.erase(tenant);
    return OkStatus();
  };
  gateway::ChangeSettings(call->session(), call->param(0), change, options.deadline,
                          OnSuccess<uint64_t>(call, [call](uint64_t) { call->SendOk("true"); }));
}

StatusOr<std::string> EncodeJsonLines(const gateway::RecordsResult& part, bool /*is_first*/,
                                      bool /*is_last*/) {
  std::string lines;
  for (const Record& record : part.records) {
    std::string line;
    JsonWriter json(&line);
    VECTRON_RETURN_IF_ERROR(
        WriteRecord(record, PayloadSelector::All(), VectorSelector::All(), &json));
    lines.append(line).push_back('\n');
  }
  return lines;
}

// Streams a tenant's points as JSON lines, from one view of each shard.
void ExportTenant(const RestContext& context, const CallPtr& call) {
  constexpr uint32_t kPartPoints = 256;
  VECTRON_ASSIGN_OR_SEND(call, RequestOptions options,
                         ParseTenantOptions(context, *call, kReadParams));
  options.normalize_cosine = false;
  options.views = std::make_shared<gateway::ShardViews>(ViewLease::kLong);
  ScrollStream::Start(call,
                      {.query = {.limit = kPartPoints},
                       .select = {.payload = true, .vectors = true},
                       .request = std::move(options),
                       .content_type = "application/jsonl",
                       .encode = EncodeJsonLines},
                      context.runtime);
}

// Qdrant's routes ---------------------------------------------------------------------------------

struct ShardKeyRequest {
  std::string tenant;
  KeyState state = KeyState::kString;
  uint32_t replication_factor = 0;
};

StatusOr<ShardKeyRequest> ParseShardKeyRequest(std::string_view body) {
  ShardKeyRequest request;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "shard_key") {
          if (json->Peek() == JsonReader::Kind::kNumber) request.state = KeyState::kNumber;
          return ReadTenant(json, &request.tenant);
        }
        if (key == "replication_factor")
          return ReadUint32(json, 1, kReplicationFactorMax, &request.replication_factor);
        if (key == "placement")
          return RejectUnlessNull(json, "placing a tenant on chosen nodes is");
        // A tenant is always active, and has as many shards as its size needs.
        return IsOneOf(key, {"shards_number", "shard_number", "initial_state"})
                   ? SkipIgnoredValue(json)
                   : json->UnknownField(key);
      }));
  if (request.tenant.empty()) return InvalidArgument("'shard_key' is missing");
  return request;
}

void CreateShardKey(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, const ShardKeyRequest request,
                         ParseShardKeyRequest(call->request().body));
  gateway::CreateShardKey(call->session(), call->param(0), request.tenant, request.state,
                          request.replication_factor, options.deadline,
                          OnSuccess<bool>(call, [call](bool) { call->SendOk("true"); }));
}

void DeleteShardKey(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, const ShardKeyRequest request,
                         ParseShardKeyRequest(call->request().body));
  gateway::DeleteShardKey(call->session(), call->param(0), request.tenant, options.deadline,
                          OnSuccess<bool>(call, [call](bool) { call->SendOk("true"); }));
}

void ListShardKeys(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, const RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  const auto respond = [call](const std::vector<TenantUsage>& tenants) {
    std::string out;
    JsonWriter json(&out);
    json.Begin('{').Key("shard_keys").Begin('[');
    for (const TenantUsage& tenant : tenants) {
      WriteShardKey(tenant, &json.Begin('{').Key("key"));
      json.End('}');
    }
    json.End(']').End('}');
    call->SendOk(std::move(out));
  };
  gateway::ListShardKeys(call->session(), call->param(0), options.deadline,
                         OnSuccess<std::vector<TenantUsage>>(call, respond));
}

}  // namespace

void AddTenantRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("GET", "/collections/{collection_name}/tenants", RouteBody::kNone, ListTenants);
  add("GET", "/collections/{collection_name}/tenants/{tenant}", RouteBody::kNone, GetTenant);
  add("DELETE", "/collections/{collection_name}/tenants/{tenant}", RouteBody::kNone,
      HandleTenantDelete);
  add("GET", "/collections/{collection_name}/tenant-limits", RouteBody::kNone, ListTenantLimits);
  add("PUT", "/collections/{collection_name}/tenants/{tenant}/limits", RouteBody::kJson,
      PutTenantLimits);
  add("GET", "/collections/{collection_name}/tenants/{tenant}/export", RouteBody::kNone,
      ExportTenant);
  add("GET", "/collections/{collection_name}/shards", RouteBody::kNone, ListShardKeys);
  add("PUT", "/collections/{collection_name}/shards", RouteBody::kJson, CreateShardKey);
  add("POST", "/collections/{collection_name}/shards/delete", RouteBody::kJson, DeleteShardKey);
}

}  // namespace vectron::api::rest
