#include <string>
#include <utility>

#include "api/rest/call_options.h"
#include "api/rest/dialect/id_set_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/write_report.h"
#include "model/payload/json_writer.h"
#include "model/validation.h"

// Routes for id sets: stored, named sets of point ids that filters can refer to.

namespace vectron::api::rest {
namespace {

void Change(const RestContext& context, const CallPtr& call, StatusOr<ChangeIdSet> change) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kWriteParams, context.default_timeout));
  if (!change.ok()) return call->SendError(change.status());
  const bool deletes = change->kind == ChangeIdSet::Kind::kDelete;
  call->session()->Write(
      call->param(0), *std::move(change), std::move(options),
      OnSuccess<gateway::WriteReport>(call, [call, deletes](const gateway::WriteReport& report) {
        if (!report.status.ok()) return SendWriteReport(call, report);
        AddSessionHeader(call, report.token);
        if (deletes) {
          return call->SendOk(report.changed_count > 0 ? "true" : "false");
        }
        std::string out;
        JsonWriter json(&out);
        json.Begin('{').Key("changed_count").Value(report.changed_count);
        json.End('}');
        call->SendOk(std::move(out));
      }));
}

void Put(const RestContext& context, const CallPtr& call) {
  Change(context, call, ParsePutIdSet(call->param(1), call->request().body));
}

void Add(const RestContext& context, const CallPtr& call) {
  Change(context, call,
         ParseIdSetChange(call->param(1), ChangeIdSet::Kind::kAdd, call->request().body));
}

void Remove(const RestContext& context, const CallPtr& call) {
  Change(context, call,
         ParseIdSetChange(call->param(1), ChangeIdSet::Kind::kRemove, call->request().body));
}

void Delete(const RestContext& context, const CallPtr& call) {
  Change(context, call, ChangeIdSet{.name = call->param(1), .kind = ChangeIdSet::Kind::kDelete});
}

void WriteIdSet(const std::pair<AggregationValue, uint64_t>& set, JsonWriter* json) {
  json->Begin('{').Key("name").Value(std::get<std::string>(set.first));
  json->Key("count").Value(set.second).End('}');
}

void Get(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kReadParams, context.default_timeout));
  // An empty name would select all sets.
  const Status valid = ValidateIdSetName(call->param(1));
  if (!valid.ok()) return call->SendError(valid);
  call->session()->Aggregate(
      call->param(0), {IdSetAggregation{call->param(1)}}, std::move(options),
      OnSuccess<gateway::AggregationReport>(call, [call](const gateway::AggregationReport& report) {
        AddSessionHeader(call, report.token);
        std::string out;
        JsonWriter json(&out);
        WriteIdSet(report.result.counts.at(0), &json);
        call->SendOk(std::move(out));
      }));
}

void ListSets(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kReadParams, context.default_timeout));
  call->session()->Aggregate(
      call->param(0), {IdSetAggregation{}}, std::move(options),
      OnSuccess<gateway::AggregationReport>(call, [call](const gateway::AggregationReport& report) {
        AddSessionHeader(call, report.token);
        std::string out;
        JsonWriter json(&out);
        json.Begin('{').Key("id_sets").Begin('[');
        for (const auto& set : report.result.counts) WriteIdSet(set, &json);
        json.End(']').End('}');
        call->SendOk(std::move(out));
      }));
}

void ScrollIdSet(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kReadParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, ScrollQuery query,
                         ParseIdSetScroll(call->param(1), call->request().body));
  call->session()->Scroll(
      call->param(0), std::move(query), {}, std::move(options),
      OnSuccess<gateway::RecordsReport>(call, [call](const gateway::RecordsReport& report) {
        AddSessionHeader(call, report.token);
        std::string out;
        JsonWriter json(&out);
        json.Begin('{').Key("ids").Begin('[');
        for (const Record& record : report.records) json.Value(record.id);
        json.End(']').Key("next_page_offset");
        report.next.has_value() ? json.Value(*report.next) : json.Null();
        json.End('}');
        call->SendOk(std::move(out));
      }));
}

}  // namespace

void AddIdSetRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("GET", "/collections/{collection_name}/id-sets", RouteBody::kNone, ListSets);
  add("GET", "/collections/{collection_name}/id-sets/{name}", RouteBody::kNone, Get);
  add("PUT", "/collections/{collection_name}/id-sets/{name}", RouteBody::kJson, Put);
  add("DELETE", "/collections/{collection_name}/id-sets/{name}", RouteBody::kNone, Delete);
  add("POST", "/collections/{collection_name}/id-sets/{name}/add", RouteBody::kJson, Add);
  add("POST", "/collections/{collection_name}/id-sets/{name}/remove", RouteBody::kJson, Remove);
  add("POST", "/collections/{collection_name}/id-sets/{name}/scroll", RouteBody::kJson,
      ScrollIdSet);
}

}  // namespace vectron::api::rest
