#include <string>
#include <utility>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/id_set_json.h"
#include "api/rest/qdrant_json/tenant_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/write_result.h"
#include "model/payload/json_writer.h"
#include "model/validation.h"

// Routes for id sets: stored, named sets of point ids that filters can refer to.

namespace vectron::api::rest {
namespace {

void HandleIdSetChange(const RestContext& context, const CallPtr& call,
                       StatusOr<ChangeIdSet> change) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kKeyedWriteParams, context.default_timeout));
  if (!change.ok()) return call->SendError(change.status());
  const bool is_delete = change->kind == ChangeIdSet::Kind::kDelete;
  call->session()->Write(call->param(0), *std::move(change), std::move(options),
                         OnSuccess<gateway::MergedWriteResult>(
                             call, [call, is_delete](const gateway::MergedWriteResult& result) {
                               if (!result.status.ok()) return SendWriteResult(call, result);
                               AddSessionHeader(call, result.token);
                               if (is_delete) {
                                 return call->SendOk(result.changed_count > 0 ? "true" : "false");
                               }
                               std::string out;
                               JsonWriter json(&out);
                               json.Begin('{').Key("changed_count").Value(result.changed_count);
                               json.End('}');
                               call->SendOk(std::move(out));
                             }));
}

void HandleIdSetPut(const RestContext& context, const CallPtr& call) {
  HandleIdSetChange(context, call, ParsePutIdSet(call->param(1), call->request().body));
}

void HandleIdSetAdd(const RestContext& context, const CallPtr& call) {
  HandleIdSetChange(
      context, call,
      ParseIdSetChange(call->param(1), ChangeIdSet::Kind::kAdd, call->request().body));
}

void HandleIdSetRemove(const RestContext& context, const CallPtr& call) {
  HandleIdSetChange(
      context, call,
      ParseIdSetChange(call->param(1), ChangeIdSet::Kind::kRemove, call->request().body));
}

void HandleIdSetDelete(const RestContext& context, const CallPtr& call) {
  HandleIdSetChange(context, call,
                    ChangeIdSet{.name = call->param(1), .kind = ChangeIdSet::Kind::kDelete});
}

void WriteIdSet(const std::pair<AggregationValue, uint64_t>& set, JsonWriter* json) {
  const std::string& name = std::get<std::string>(set.first);
  json->Begin('{').Key("name").Value(UnqualifiedName(name));
  if (!TenantOfName(name).empty()) WriteTenant(TenantOfName(name), &json->Key("shard_key"));
  json->Key("count").Value(set.second).End('}');
}

void HandleIdSetGet(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kKeyedReadParams, context.default_timeout));
  // Validate the name here, because IdSetAggregation treats an empty name as "all sets".
  const Status name_status = ValidateIdSetName(call->param(1));
  if (!name_status.ok()) return call->SendError(name_status);
  call->session()->Aggregate(call->param(0), {IdSetAggregation{call->param(1)}}, std::move(options),
                             OnSuccess<gateway::MergedAggregationResult>(
                                 call, [call](const gateway::MergedAggregationResult& result) {
                                   AddSessionHeader(call, result.token);
                                   std::string out;
                                   JsonWriter json(&out);
                                   WriteIdSet(result.aggregation.counts.at(0), &json);
                                   call->SendOk(std::move(out));
                                 }));
}

void HandleIdSetList(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kKeyedReadParams, context.default_timeout));
  call->session()->Aggregate(call->param(0), {IdSetAggregation{}}, std::move(options),
                             OnSuccess<gateway::MergedAggregationResult>(
                                 call, [call](const gateway::MergedAggregationResult& result) {
                                   AddSessionHeader(call, result.token);
                                   std::string out;
                                   JsonWriter json(&out);
                                   json.Begin('{').Key("id_sets").Begin('[');
                                   for (const auto& set : result.aggregation.counts)
                                     WriteIdSet(set, &json);
                                   json.End(']').End('}');
                                   call->SendOk(std::move(out));
                                 }));
}

void HandleIdSetScroll(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kKeyedReadParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, ScrollQuery query,
                         ParseIdSetScroll(call->param(1), call->request().body));
  call->session()->Scroll(
      call->param(0), std::move(query), {}, std::move(options),
      OnSuccess<gateway::RecordsResult>(call, [call](const gateway::RecordsResult& result) {
        AddSessionHeader(call, result.token);
        std::string out;
        JsonWriter json(&out);
        json.Begin('{').Key("ids").Begin('[');
        for (const Record& record : result.records) json.Value(record.id);
        json.End(']').Key("next_page_offset");
        result.next.has_value() ? json.Value(*result.next) : json.Null();
        json.End('}');
        call->SendOk(std::move(out));
      }));
}

}  // namespace

void AddIdSetRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("GET", "/collections/{collection_name}/id-sets", RouteBody::kNone, HandleIdSetList);
  add("GET", "/collections/{collection_name}/id-sets/{name}", RouteBody::kNone, HandleIdSetGet);
  add("PUT", "/collections/{collection_name}/id-sets/{name}", RouteBody::kJson, HandleIdSetPut);
  add("DELETE", "/collections/{collection_name}/id-sets/{name}", RouteBody::kNone,
      HandleIdSetDelete);
  add("POST", "/collections/{collection_name}/id-sets/{name}/add", RouteBody::kJson,
      HandleIdSetAdd);
  add("POST", "/collections/{collection_name}/id-sets/{name}/remove", RouteBody::kJson,
      HandleIdSetRemove);
  add("POST", "/collections/{collection_name}/id-sets/{name}/scroll", RouteBody::kJson,
      HandleIdSetScroll);
}

}  // namespace vectron::api::rest
