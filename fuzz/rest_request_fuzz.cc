#include <simdjson.h>

#include <cmath>
#include <variant>

#include "api/rest/call_options.h"
#include "api/rest/http/url.h"
#include "api/rest/qdrant_json/collection_json.h"
#include "api/rest/qdrant_json/id_set_json.h"
#include "api/rest/qdrant_json/points_json.h"
#include "api/rest/qdrant_json/query_json.h"
#include "api/rest/qdrant_json/settings_json.h"
#include "api/rest/qdrant_json/write_json.h"
#include "base/check.h"
#include "base/json_object.h"
#include "fuzz_target.h"

// Passes the input to the REST API's parsers, as a request body, a URL path with a query string, a
// point id and a session token. Checks that simdjson, an independent parser, also accepts every
// body that they accept. Also checks that parsed floats are finite and payloads are JSON objects.

namespace {

using namespace vectron::api::rest;

constexpr vectron::Limits kLimits{.batch_queries_max = 8};

// NUMBER_ERROR is tolerated: simdjson rejects some numbers that are valid JSON, such as integers
// wider than 64 bits.
bool IsJson(std::string_view body) {
  static simdjson::dom::parser parser;
  const auto error = parser.parse(body.data(), body.size()).error();
  return error == simdjson::SUCCESS || error == simdjson::NUMBER_ERROR;
}

void CheckFinite(const std::vector<float>& values) {
  for (const float value : values) VECTRON_CHECK(std::isfinite(value));
}

void CheckPayload(const std::string& payload) {
  if (payload.empty()) return;
  VECTRON_CHECK(vectron::ValidateJsonObject(payload, {.depth_max = 200}).ok());
}

void CheckPoints(const std::vector<vectron::Point>& points) {
  for (const vectron::Point& point : points) {
    CheckPayload(point.payload);
    for (const vectron::NamedVector& vector : point.vectors) CheckFinite(vector.values);
  }
}

void CheckWrites(std::string_view body) {
  for (const WriteParser read :
       {ReadUpsert, ReadUpdateVectors, ReadDelete, ReadDeleteVectors, ReadSetPayload,
        ReadOverwritePayload, ReadDeletePayload, ReadClearPayload}) {
    const auto write = ParseWrite(body, read);
    if (!write.ok()) continue;
    VECTRON_CHECK(IsJson(body));
    std::visit(
        [](const auto& op) {
          if constexpr (requires { op.points; }) CheckPoints(op.points);
          if constexpr (requires { op.payload; }) CheckPayload(op.payload);
        },
        write->op);
  }
  VECTRON_CHECK(!ParseWriteBatch(body, kLimits).ok() || IsJson(body));
}

void CheckQuery(const vectron::gateway::QueryTree& tree) {
  const auto* nearest = std::get_if<vectron::gateway::NearestQuery>(&tree.query);
  const auto* vector =
      nearest == nullptr ? nullptr : std::get_if<vectron::QueryVector>(&nearest->vector);
  if (vector != nullptr) CheckFinite(vector->values);
  for (const vectron::gateway::QueryTree& prefetch : tree.prefetches) CheckQuery(prefetch);
}

void CheckReads(std::string_view body) {
  for (const auto parse :
       {ParseQueryBatch, ParseSearchBatch, ParseRecommendBatch, ParseDiscoverBatch}) {
    const auto queries = parse(body, kLimits);
    if (!queries.ok()) continue;
    VECTRON_CHECK(IsJson(body));
    for (const ParsedQuery& query : *queries) CheckQuery(query.tree);
  }
  for (const auto parse : {ParseQuery, ParseSearch, ParseRecommend, ParseDiscover}) {
    const auto query = parse(body);
    if (!query.ok()) continue;
    VECTRON_CHECK(IsJson(body));
    CheckQuery(query->tree);
  }
  VECTRON_CHECK(!ParseQueryGroups(body).ok() || IsJson(body));
  vectron::Tenants tenants;
  VECTRON_CHECK(!ParseMatrix(body, &tenants).ok() || IsJson(body));
  VECTRON_CHECK(!ParseRetrieve(body).ok() || IsJson(body));
  VECTRON_CHECK(!ParseScroll(body).ok() || IsJson(body));
  VECTRON_CHECK(!ParseCount(body, &tenants).ok() || IsJson(body));
}

}  // namespace

void FuzzOne(std::string_view input) {
  CheckWrites(input);
  CheckReads(input);
  VECTRON_CHECK(!ParseCreateCollection("c", input).ok() || IsJson(input));
  VECTRON_CHECK(!ParseSettingsPatch(input).ok() || IsJson(input));
  VECTRON_CHECK(!ParsePutIdSet("s", input).ok() || IsJson(input));
  static_cast<void>(ParseTarget(input));
  static_cast<void>(ParsePathId(input));
  if (const auto token = ParseSessionToken(input); token.ok()) {
    VECTRON_CHECK(ParseSessionToken(FormatSessionToken(*token))->seen == token->seen);
  }
}

std::vector<std::string> FuzzSeeds() {
  return {
      R"({"points":[{"id":1,"vector":[0.5,-1e-7,3],"payload":{"a":[1,{"b":"\u00e9"}]}},)"
      R"({"id":"550e8400-e29b-41d4-a716-446655440000","vector":{"x":[1],"y":[2.25]}}]})",
      R"({"batch":{"ids":[1,2],"vectors":[[1,2],[3,4]],"payloads":[{"a":1},null]}})",
      R"({"query":[1,2.5],"limit":3,"offset":1,"params":{"hnsw_ef":9,"exact":true},)"
      R"("with_payload":{"include":["a"]},"with_vector":["x"],"score_threshold":0.5})",
      R"({"searches":[{"query":{"nearest":7}},{"query":[1],"filter":{"must":[]}}]})",
      R"({"vector":{"name":"x","vector":[1]},"limit":1,"with_payload":["a","b"]})",
      R"({"prefetch":[{"query":{"indices":[3,1],"values":[1,2]},"using":"s"},)"
      R"({"query":{"text":"a b","model":"qdrant/bm25"}}],"query":{"fusion":"rrf"}})",
      R"({"query":{"formula":{"sum":["$score",{"gauss_decay":{"x":"a"}}]}},"prefetch":{}})",
      R"({"operations":[{"upsert":{"points":[{"id":1,"vector":[[1,2],[3,4]]}]}}]})",
      R"({"ids":[1,18446744073709551615],"with_payload":false,"with_vectors":true})",
      R"({"payload":{"a":{"b":[null,true]}},"points":[1]})",
      R"({"keys":["a","b"],"points":[1,2]})",
      R"({"offset":5,"limit":10,"with_vector":true})",
      R"({"vectors":{"a":{"size":4,"distance":"Cosine","hnsw_config":{"m":8}}},"shard_number":2,)"
      R"("quantization_config":{"scalar":{"type":"int8","quantile":0.99}},"on_disk_payload":true})",
      R"({"sparse_vectors":{"a":{"modifier":"idf"}},"metadata":{"b":null},)"
      R"("strict_mode_config":{"enabled":true,"max_query_limit":9}})",
      "/collections/a%20b/points/7?timeout=5&consistency=all",
      "16:42,17:3",
      "{550E8400-E29B-41D4-A716-446655440000}",
  };
}
