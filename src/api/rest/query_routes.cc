#include <algorithm>
#include <iterator>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/fields.h"
#include "api/rest/qdrant_json/query_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/write_result.h"
#include "model/payload/json_writer.h"

// Routes for all query types. Each route parses the request body into a list of query trees (a
// query with its nested subqueries is one tree) and sends the list to the gateway in one request.

namespace vectron::api::rest {
namespace {

// The response format of a route.
enum class ResponseShape {
  kPoints,       // query: {"points":[...]}
  kPointsBatch,  // query/batch: [{"points":[...]}, ...]
  kList,         // search: [...]
  kListBatch,    // search/batch: [[...], ...]
};

void WriteQueryError(const gateway::QueryError& error, JsonWriter* json) {
  const char* code = absl::IsNotFound(error.status) ? "not_found" : "bad_request";
  if (error.missing_point.has_value()) code = "point_not_found";
  json->Key("error").Begin('{').Key("code").Value(code);
  json->Key("message").Value(std::string_view(std::string(error.status.message())));
  if (error.missing_point.has_value()) json->Key("point_id").Value(*error.missing_point);
  json->End('}');
}

// Writes the result of `query`, which has the number `index` in its batch.
Status WriteHits(const ParsedQuery& query, const gateway::SearchResult& result, size_t index,
                 ResponseShape shape, JsonWriter* json) {
  const bool is_wrapped = shape == ResponseShape::kPoints || shape == ResponseShape::kPointsBatch;
  if (is_wrapped) json->Begin('{').Key("points");
  json->Begin('[');
  const std::vector<ScoredRecord>& hits = result.results[index];
  const auto reported = result.prefetch_results.find(index);
  const auto marked = result.highlights.find(index);
  for (size_t i = 0; i < hits.size(); ++i) {
    const auto* highlights = marked != result.highlights.end() ? &marked->second[i] : nullptr;
    const auto* prefetches =
        reported != result.prefetch_results.end() ? &reported->second[i] : nullptr;
    VECTRON_RETURN_IF_ERROR(
        WriteScoredRecord(hits[i], query.payload, query.vectors, json, prefetches, highlights));
  }
  json->End(']');
  if (const auto error = result.errors.find(index); error != result.errors.end()) {
    WriteQueryError(error->second, json);
  }
  if (is_wrapped) json->End('}');
  return OkStatus();
}

// Returns a guess at the size of the hits' JSON, which is close unless they have vectors.
size_t EstimateJsonBytes(const gateway::SearchResult& result) {
  constexpr size_t kBytesPerHit = 96;
  size_t bytes = 0;
  for (const auto& hits : result.results) {
    for (const ScoredRecord& hit : hits) bytes += kBytesPerHit + hit.record.payload.size();
  }
  return bytes;
}

// Returns the JSON fields that the response object has in addition to "result".
std::string ExtraMembersJson(const Call& call, const gateway::SearchResult& result,
                             bool allow_partial) {
  std::string extra;
  JsonWriter json(&extra);
  if (allow_partial) {
    json.Key("missing_shards").Begin('[');
    for (const ShardId shard : result.missing_shards) json.Value(shard.value());
    json.End(']');
  }
  WriteExplanations(call, result.explanations, &json);
  return extra;
}

void RunQueries(const RestContext& context, const CallPtr& call,
                StatusOr<std::vector<ParsedQuery>> parsed, ResponseShape shape) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kSearchParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, std::vector<ParsedQuery> queries, std::move(parsed));
  if (queries.empty()) return SendEmptyListIfCollectionExists(call, options.deadline);
  std::vector<gateway::QueryTree> trees;
  trees.reserve(queries.size());
  for (ParsedQuery& query : queries) trees.push_back(std::move(query.tree));
  const Select select = UnionOfSelects(queries);
  const bool allow_partial = options.allow_partial;
  call->session()->Query(
      call->param(0), std::move(trees), select, std::move(options),
      OnSuccess<gateway::SearchResult>(call, [call, queries = std::move(queries), shape,
                                              allow_partial](const gateway::SearchResult& result) {
        AddSessionHeader(call, result.token);
        std::string out;
        out.reserve(EstimateJsonBytes(result));
        JsonWriter json(&out);
        const bool is_batch =
            shape == ResponseShape::kPointsBatch || shape == ResponseShape::kListBatch;
        if (is_batch) json.Begin('[');
        for (size_t i = 0; i < queries.size() && i < result.results.size(); ++i) {
          const Status status = WriteHits(queries[i], result, i, shape, &json);
          if (!status.ok()) return call->SendError(status);
        }
        if (is_batch) json.End(']');
        call->SendOk(std::move(out), ExtraMembersJson(*call, result, allow_partial));
      }));
}

using ParseOne = StatusOr<ParsedQuery> (*)(std::string_view);
using ParseMany = StatusOr<std::vector<ParsedQuery>> (*)(std::string_view, const Limits&);

}  // namespace

void AddQueryRoutes(const RestContext& context, Router* router) {
  const auto add_one = [&](const char* pattern, ParseOne parse, ResponseShape shape) {
    router->Add("POST", pattern, RouteBody::kJson, [=, &context](const CallPtr& call) {
      auto query = parse(call->request().body);
      if (!query.ok()) return call->SendError(query.status());
      std::vector<ParsedQuery> queries;
      queries.push_back(*std::move(query));
      RunQueries(context, call, std::move(queries), shape);
    });
  };
  const auto add_many = [&](const char* pattern, ParseMany parse, ResponseShape shape) {
    router->Add("POST", pattern, RouteBody::kJson, [=, &context](const CallPtr& call) {
      RunQueries(context, call, parse(call->request().body, context.limits), shape);
    });
  };
  add_one("/collections/{collection_name}/points/query", ParseQuery, ResponseShape::kPoints);
  add_many("/collections/{collection_name}/points/query/batch", ParseQueryBatch,
           ResponseShape::kPointsBatch);
  add_one("/collections/{collection_name}/points/search", ParseSearch, ResponseShape::kList);
  add_many("/collections/{collection_name}/points/search/batch", ParseSearchBatch,
           ResponseShape::kListBatch);
  add_one("/collections/{collection_name}/points/recommend", ParseRecommend, ResponseShape::kList);
  add_many("/collections/{collection_name}/points/recommend/batch", ParseRecommendBatch,
           ResponseShape::kListBatch);
  add_one("/collections/{collection_name}/points/discover", ParseDiscover, ResponseShape::kList);
  add_many("/collections/{collection_name}/points/discover/batch", ParseDiscoverBatch,
           ResponseShape::kListBatch);
}

}  // namespace vectron::api::rest
