#include "api/rest/qdrant_json/points_json.h"

#include "api/rest/qdrant_json/order_json.h"

namespace vectron::api::rest {

Status ReadScrollOffset(JsonReader* json, std::optional<PointId>* from) {
  if (json->TryReadNull()) return OkStatus();
  if (json->Peek() != JsonReader::Kind::kString) return ReadPointId(json, &from->emplace());
  std::string text;
  VECTRON_RETURN_IF_ERROR(json->ReadString(&text));
  *from = DecodeCursor(text);
  if (from->has_value()) return OkStatus();
  const StatusOr<PointId> id = ParseStringId(text);
  if (!id.ok()) return json->Error(std::string(id.status().message()));
  *from = *id;
  return OkStatus();
}

StatusOr<RetrieveRequest> ParseRetrieve(std::string_view body) {
  RetrieveRequest request;
  bool has_ids = false;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "ids") {
          has_ids = true;
          return ReadPointIds(json, &request.ids);
        }
        if (key == "with_payload") return ReadPayloadSelector(json, &request.payload);
        if (key == "with_vector" || key == "with_vectors") {
          return ReadVectorSelector(json, &request.vectors);
        }
        if (key == "shard_key") return ReadTenants(json, &request.tenants);
        return json->UnknownField(key);
      }));
  if (!has_ids) return InvalidArgument("'ids' is missing");
  return request;
}

StatusOr<ScrollRequestBody> ParseScroll(std::string_view body) {
  ScrollRequestBody request;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "offset") return ReadScrollOffset(json, &request.query.from);
        if (key == "limit") return ReadUint32(json, 1, UINT32_MAX, &request.query.limit);
        if (key == "filter") return ReadFilter(json, &request.query.filter);
        if (key == "order_by") {
          if (json->TryReadNull()) return OkStatus();
          return ReadOrderBy(json, &request.query.order_by.emplace());
        }
        if (key == "with_payload") return ReadPayloadSelector(json, &request.payload);
        if (key == "with_vector" || key == "with_vectors") {
          return ReadVectorSelector(json, &request.vectors);
        }
        if (key == "shard_key") return ReadTenants(json, &request.tenants);
        return json->UnknownField(key);
      }));
  return request;
}

StatusOr<AggregationQuery> ParseFacet(std::string_view body, Tenants* tenants) {
  AggregationQuery query;
  FieldAggregation facet;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "key") return ReadPayloadPath(json, &facet.path);
        if (key == "limit") return ReadUint32(json, 1, UINT32_MAX, &facet.limit);
        if (key == "filter") return ReadFilter(json, &query.filter);
        if (key == "exact") return SkipIgnoredValue(json);
        if (key == "shard_key") return ReadTenants(json, tenants);
        return json->UnknownField(key);
      }));
  if (facet.path.steps.empty()) return InvalidArgument("'key' is missing");
  query.spec = std::move(facet);
  return query;
}

StatusOr<FilterRef> ParseCount(std::string_view body, Tenants* tenants) {
  FilterRef filter;
  VECTRON_RETURN_IF_ERROR(
      ParseJsonObjectBody(body, [&](JsonReader* json, std::string_view key) -> Status {
        if (key == "exact") {
          bool exact = true;
          return json->TryReadNull() ? OkStatus() : json->ReadBool(&exact);
        }
        if (key == "filter") return ReadFilter(json, &filter);
        if (key == "shard_key") return ReadTenants(json, tenants);
        return json->UnknownField(key);
      }));
  return filter;
}

}  // namespace vectron::api::rest
