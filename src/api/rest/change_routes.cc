#include <absl/strings/escaping.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <variant>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/tenant_json.h"
#include "api/rest/rest_api.h"
#include "gateway/tenancy.h"
#include "model/change_feed.h"
#include "model/derived_vectors.h"
#include "model/validation.h"
#include "model/vector_values.h"
#include "model/write_codec.h"

// The route of the change feed (model/change_feed.h).

namespace vectron::api::rest {
namespace {

struct ChangesQuery {
  internal::FeedRead::Start start = internal::FeedRead::NOWHERE;
  std::optional<internal::ChangeCursor> cursor;
  PayloadSelector payload = PayloadSelector::All();
  VectorSelector vectors;
  Tenants tenants;
};

Status ReadCursor(JsonReader* json, internal::ChangeCursor* cursor) {
  std::string text;
  std::string bytes;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
  const bool is_valid = absl::WebSafeBase64Unescape(text, &bytes) &&
                        cursor->ParseFromString(bytes) && cursor->collection_id() != 0 &&
                        ValidatePositions(cursor->positions()).ok();
  return is_valid ? OkStatus() : json->Error("expected the cursor of an earlier response");
}

Status ReadStart(JsonReader* json, internal::FeedRead::Start* start) {
  std::string text;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
  if (text != "copy" && text != "now") return json->Error(R"(expected "copy" or "now")");
  *start = text == "copy" ? internal::FeedRead::COPY : internal::FeedRead::NOW;
  return OkStatus();
}

StatusOr<ChangesQuery> ParseChangesQuery(std::string_view body) {
  ChangesQuery query;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "with_payload") return ReadPayloadSelector(json, &query.payload);
        if (key == "with_vector") return ReadVectorSelector(json, &query.vectors);
        if (key == "shard_key") return ReadTenants(json, &query.tenants);
        if (key != "cursor" && key != "start") return json->UnknownField(key);
        if (json->TryReadNull()) return OkStatus();
        return key == "cursor" ? ReadCursor(json, &query.cursor.emplace())
                               : ReadStart(json, &query.start);
      }));
  if (query.cursor.has_value() == (query.start != internal::FeedRead::NOWHERE)) {
    return InvalidArgument(
        R"(expected either 'cursor', or 'start' with "copy" for all points or "now" for none)");
  }
  return query;
}

// Returns the point as a read would.
StatusOr<Record> RecordOf(Point point, const CollectionConfig& config, const Select& select) {
  Record record{.id = std::move(point.id), .payload = std::move(point.payload)};
  for (NamedVector& vector : point.vectors) {
    const VectorConfig* const field = FindVectorField(config.vectors, vector.name);
    const std::vector<std::string>& names = select.vector_names;
    const bool is_selected =
        names.empty() ? !IsAlternateName(vector.name) : std::ranges::contains(names, vector.name);
    if (field == nullptr || !is_selected) continue;
    if (field->kind == VectorKind::kMulti)
      vector.vector_count = static_cast<uint32_t>(vector.values.size() / field->dimension);
    record.vectors.push_back(std::move(vector));
  }
  NormalizeCosineVectors(config, &record.vectors);
  return record;
}

// Writes the elements of "points" for one write, or adds to `id_sets`.
Status WriteChanges(WriteOp op, const ChangesQuery& query, const CollectionConfig& config,
                    std::set<std::string>* id_sets, JsonWriter* json) {
  if (auto* const upsert = std::get_if<UpsertPoints>(&op)) {
    const Select select = MakeSelect(query.payload, query.vectors);
    for (Point& point : upsert->points) {
      VECTRON_ASSIGN_OR_RETURN(const Record record, RecordOf(std::move(point), config, select));
      VECTRON_RETURN_IF_ERROR(WriteRecord(record, query.payload, query.vectors, json));
    }
  } else if (const auto* const deletion = std::get_if<DeletePoints>(&op)) {
    for (const PointId& id : deletion->ids) {
      WriteIdMembers({.id = id}, &json->Begin('{'));
      json->Key("deleted").Value(true).End('}');
    }
  } else if (const auto* const set = std::get_if<ChangeIdSet>(&op)) {
    if (KeyStateOfMarker(set->name) == KeyState::kImplicit) id_sets->insert(set->name);
  }
  return OkStatus();
}

StatusOr<std::string> WriteChangesResult(const gateway::ChangesResult& result,
                                         const ChangesQuery& query) {
  for (const std::string& name : MakeSelect(query.payload, query.vectors).vector_names)
    VECTRON_RETURN_IF_ERROR(FindVectorConfig(result.config, name).status());
  std::string out;
  JsonWriter json(&out);
  std::set<std::string> id_sets;
  json.Begin('{').Key("points").Begin('[');
  for (const internal::FeedBatch& batch : result.page.batches()) {
    for (const internal::ShardCommand& write : batch.writes()) {
      VECTRON_ASSIGN_OR_RETURN(WriteOp op, FromProto<WriteOp>(write));
      VECTRON_RETURN_IF_ERROR(WriteChanges(std::move(op), query, result.config, &id_sets, &json));
    }
  }
  json.End(']').Key("id_sets").Begin('[');
  for (const std::string& name : id_sets) {
    json.Begin('{').Key("name").Value(UnqualifiedName(name));
    if (!TenantOfName(name).empty()) WriteTenant(TenantOfName(name), &json.Key("shard_key"));
    json.End('}');
  }
  internal::ChangeCursor cursor = query.cursor.value_or(internal::ChangeCursor());
  cursor.set_collection_id(result.page.collection_id());
  if (!query.tenants.empty()) cursor.set_tenant(query.tenants.front());
  Advance(result.page, cursor.mutable_positions());
  json.End(']').Key("cursor").Value(absl::WebSafeBase64Escape(cursor.SerializeAsString()));
  json.Key("caught_up").Value(result.page.has_caught_up()).End('}');
  return out;
}

void HandleChanges(const RestContext& context, const CallPtr& call) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kTimeoutParam, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, ChangesQuery query, ParseChangesQuery(call->request().body));
  if (query.tenants.empty() && call->session()->tenant().has_value())
    query.tenants = {*call->session()->tenant()};
  // A fallback would make the tenant depend on the time of the request.
  if (query.tenants.size() == 1 && !ValidateTenant(query.tenants.front()).ok())
    return call->SendError(InvalidArgument("the change feed takes no fallback for 'shard_key'"));
  options.tenants = query.tenants;
  internal::FeedRead read;
  read.set_start(query.start);
  read.set_omits_vectors(!MakeSelect(query.payload, query.vectors).vectors);
  if (query.cursor.has_value()) {
    if (query.tenants.size() <= 1 && query.cursor->tenant() != gateway::SoleTenantOf(options))
      return call->SendError(InvalidArgument("the cursor was made for another 'shard_key'"));
    read.set_collection_id(query.cursor->collection_id());
    *read.mutable_positions() = query.cursor->positions();
  }
  call->session()->ReadChanges(
      call->param(0), std::move(read), std::move(options),
      OnSuccess<gateway::ChangesResult>(
          call, [call, query = std::move(query)](const gateway::ChangesResult& result) {
            VECTRON_ASSIGN_OR_SEND(call, std::string out, WriteChangesResult(result, query));
            call->SendOk(std::move(out));
          }));
}

}  // namespace

void AddChangeRoutes(const RestContext& context, Router* router) {
  RouteAdder(context, router)("POST", "/collections/{collection_name}/changes", RouteBody::kJson,
                              HandleChanges);
}

}  // namespace vectron::api::rest
