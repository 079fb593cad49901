#include <fmt/format.h>

#include <string>
#include <utility>
#include <vector>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/points_json.h"
#include "api/rest/qdrant_json/statistics_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/scroll_stream.h"
#include "api/rest/write_result.h"
#include "model/payload/json_writer.h"
#include "model/validation.h"

namespace vectron::api::rest {
namespace {

void SendRecords(const CallPtr& call, const gateway::RecordsResult& result,
                 const PayloadSelector& payload, const VectorSelector& vectors) {
  AddSessionHeader(call, result.token);
  std::string out;
  JsonWriter json(&out);
  json.Begin('[');
  for (const Record& record : result.records) {
    const Status status = WriteRecord(record, payload, vectors, &json);
    if (!status.ok()) return call->SendError(status);
  }
  json.End(']');
  call->SendOk(std::move(out));
}

void Retrieve(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kReadParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, RetrieveRequest request, ParseRetrieve(call->request().body));
  options.tenants = std::move(request.tenants);
  if (request.ids.empty()) return SendEmptyListIfCollectionExists(call, options.deadline);
  const Select select = MakeSelect(request.payload, request.vectors);
  call->session()->Get(
      call->param(0), std::move(request.ids), select, std::move(options),
      OnSuccess<gateway::RecordsResult>(
          call, [call, payload = std::move(request.payload),
                 vectors = std::move(request.vectors)](const gateway::RecordsResult& result) {
            SendRecords(call, result, payload, vectors);
          }));
}

// Returns the record of the first of `ids` that has one.
StatusOr<const Record*> SoleRecordOf(const std::vector<PointId>& ids,
                                     const std::vector<Record>& records) {
  for (const PointId& id : ids) {
    const Record* found = nullptr;
    for (const Record& record : records) {
      if (record.id.WithoutTenant() != id || std::exchange(found, &record) == nullptr) continue;
      return InvalidArgument(fmt::format(
          "several tenants have a point {}; name one in the URL with ?shard_key=", id.ToString()));
    }
    if (found != nullptr) return found;
  }
  return PointNotFound(ids.front());
}

void GetPoint(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kKeyedReadParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, const std::vector<PointId> ids, ParsePathId(call->param(1)));
  const Select select = MakeSelect(PayloadSelector::All(), VectorSelector::All());
  call->session()->Get(
      call->param(0), ids, select, std::move(options),
      OnSuccess<gateway::RecordsResult>(call, [call, ids](const gateway::RecordsResult& result) {
        AddSessionHeader(call, result.token);
        VECTRON_ASSIGN_OR_SEND(call, const Record* record, SoleRecordOf(ids, result.records));
        std::string out;
        JsonWriter json(&out);
        const Status status =
            WriteRecord(*record, PayloadSelector::All(), VectorSelector::All(), &json);
        status.ok() ? call->SendOk(std::move(out)) : call->SendError(status);
      }));
}

// Encodes one part of the response that Call::SendOk would send for the whole page.
StatusOr<std::string> EncodeScrollPart(const Call& call, const ScrollRequestBody& request,
                                       const gateway::RecordsResult& part, bool is_first,
                                       bool is_last) {
  std::string out = is_first ? R"({"result":{"points":[)" : "";
  JsonWriter json(&out);
  // Only the last part can be empty.
  if (!is_first && !part.records.empty()) out.push_back(',');
  for (const Record& record : part.records)
    VECTRON_RETURN_IF_ERROR(WriteRecord(record, request.payload, request.vectors, &json));
  if (!is_last) return out;
  json.End(']').Key("next_page_offset");
  part.next.has_value() ? json.Value(EncodeCursor(*part.next)) : json.Null();
  json.End('}').Key("status").Value("ok").Key("time").Value(call.ReportedSeconds()).End('}');
  return out;
}

// Clients take a page with fewer points than they asked for as the last one, so it is never cut.
void Scroll(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kReadParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, ScrollRequestBody request, ParseScroll(call->request().body));
  options.tenants = std::move(request.tenants);
  ScrollStream::Options stream{.query = request.query,
                               .point_count = request.query.limit,
                               .select = MakeSelect(request.payload, request.vectors),
                               .request = std::move(options)};
  stream.encode = [call, request = std::move(request)](const gateway::RecordsResult& part,
                                                       bool is_first, bool is_last) {
    return EncodeScrollPart(*call, request, part, is_first, is_last);
  };
  ScrollStream::Start(call, std::move(stream), context.runtime);
}

void Count(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kReadParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, FilterRef filter,
                         ParseCount(call->request().body, &options.tenants));
  call->session()->Count(
      call->param(0), std::move(filter), std::move(options),
      OnSuccess<gateway::CountResult>(call, [call](const gateway::CountResult& result) {
        AddSessionHeader(call, result.token);
        call->SendOk(fmt::format("{{\"count\":{}}}", result.count));
      }));
}

void Facet(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kReadParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, AggregationQuery query,
                         ParseFacet(call->request().body, &options.tenants));
  call->session()->Aggregate(
      call->param(0), std::move(query), std::move(options),
      OnSuccess<gateway::MergedAggregationResult>(
          call, [call](const gateway::MergedAggregationResult& result) {
            AddSessionHeader(call, result.token);
            std::string out;
            JsonWriter json(&out);
            json.Begin('{').Key("hits").Begin('[');
            for (const auto& [value, count] : result.aggregation.counts) {
              json.Begin('{').Key("value");
              if (const auto* fraction = std::get_if<double>(&value)) {
                // Qdrant's clients accept only strings, integers and booleans here.
                json.Value(std::string_view(fmt::to_string(*fraction)));
              } else {
                std::visit([&json](const auto& facet_value) { json.Value(facet_value); }, value);
              }
              json.Key("count").Value(count).End('}');
            }
            json.End(']').End('}');
            call->SendOk(std::move(out));
          }));
}

void AggregateField(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kReadParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, AggregationQuery query,
                         ParseStatistics(call->request().body, &options.tenants));
  const auto respond = [call, spec = std::get<StatisticsAggregation>(query.spec)](
                           const gateway::MergedAggregationResult& result) {
    VECTRON_ASSIGN_OR_SEND(call, std::string json, StatisticsToJson(spec, result.aggregation));
    AddSessionHeader(call, result.token);
    call->SendOk(std::move(json));
  };
  call->session()->Aggregate(call->param(0), std::move(query), std::move(options),
                             OnSuccess<gateway::MergedAggregationResult>(call, respond));
}

}  // namespace

void AddPointReadRoutes(const RestContext& context, Router* router) {
  const auto add = RouteAdder(context, router);
  add("POST", "/collections/{collection_name}/points", RouteBody::kJson, Retrieve);
  add("GET", "/collections/{collection_name}/points/{id}", RouteBody::kNone, GetPoint);
  add("POST", "/collections/{collection_name}/points/scroll", RouteBody::kJson, Scroll);
  add("POST", "/collections/{collection_name}/points/count", RouteBody::kJson, Count);
  add("POST", "/collections/{collection_name}/facet", RouteBody::kJson, Facet);
  add("POST", "/collections/{collection_name}/aggregate", RouteBody::kJson, AggregateField);
}

}  // namespace vectron::api::rest
