#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "api/rest/call_options.h"
#include "api/rest/qdrant_json/query_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/write_result.h"
#include "gateway/gateway.h"
#include "model/payload/json_writer.h"

// Routes for the distance matrix: the nearest neighbors of each sampled point within the sample.

namespace vectron::api::rest {
namespace {

// {"pairs":[{"a","b","score"} ...]}
void WritePairs(const gateway::DistanceMatrixResult& matrix, JsonWriter* json) {
  json->Begin('{').Key("pairs").Begin('[');
  for (size_t i = 0; i < matrix.ids.size(); ++i) {
    if (!ChargeWork(matrix.nearest[i].size() * work::kLookup)) break;
    for (const ScoredRecord& hit : matrix.nearest[i]) {
      json->Begin('{').Key("a").Value(matrix.ids[i]).Key("b").Value(hit.record.id);
      json->Key("score").Value(hit.score).End('}');
    }
  }
  json->End(']').End('}');
}

// Writes the matrix as parallel arrays of row offsets, column offsets and scores. The offsets index
// into "ids".
void WriteOffsets(const gateway::DistanceMatrixResult& matrix, JsonWriter* json) {
  const auto write_array = [&](const char* name, const auto& value_of) {
    json->Key(name).Begin('[');
    for (size_t i = 0; i < matrix.ids.size(); ++i) {
      if (!ChargeWork(matrix.nearest[i].size() * work::kLookup)) break;
      for (const ScoredRecord& hit : matrix.nearest[i]) json->Value(value_of(i, hit));
    }
    json->End(']');
  };
  json->Begin('{');
  write_array("offsets_row", [](size_t row, const ScoredRecord&) { return row; });
  write_array("offsets_col", [&](size_t, const ScoredRecord& hit) {
    const auto it = std::lower_bound(matrix.ids.begin(), matrix.ids.end(), hit.record.id);
    return static_cast<size_t>(it - matrix.ids.begin());
  });
  write_array("scores", [](size_t, const ScoredRecord& hit) { return hit.score; });
  json->Key("ids").Begin('[');
  for (const PointId& id : matrix.ids) json->Value(id);
  json->End(']').End('}');
}

using MatrixWriter = void (*)(const gateway::DistanceMatrixResult&, JsonWriter*);

void SendMatrix(const CallPtr& call, const gateway::DistanceMatrixResult& matrix,
                MatrixWriter write) {
  AddSessionHeader(call, matrix.token);
  std::string out;
  JsonWriter json(&out);
  write(matrix, &json);
  const Status status = CheckBudget();
  status.ok() ? call->SendOk(std::move(out)) : call->SendError(status);
}

void RunMatrixQuery(const RestContext& context, const CallPtr& call, MatrixWriter write) {
  VECTRON_ASSIGN_OR_SEND(call, gateway::RequestOptions options,
                         ParseCallOptions(*call, kReadParams, context.default_timeout));
  VECTRON_ASSIGN_OR_SEND(call, const gateway::MatrixQuery request,
                         ParseMatrix(call->request().body, &options.tenants));
  call->session()->QueryMatrix(
      call->param(0), request, std::move(options),
      OnSuccess<gateway::DistanceMatrixResult>(
          call, [call, write](const gateway::DistanceMatrixResult& matrix) {
            SendMatrix(call, matrix, write);
          }));
}

}  // namespace

void AddMatrixRoutes(const RestContext& context, Router* router) {
  const auto add = [&](const char* pattern, MatrixWriter write) {
    router->Add("POST", pattern, RouteBody::kJson,
                [=, &context](const CallPtr& call) { RunMatrixQuery(context, call, write); });
  };
  add("/collections/{collection_name}/points/search/matrix/pairs", WritePairs);
  add("/collections/{collection_name}/points/search/matrix/offsets", WriteOffsets);
}

}  // namespace vectron::api::rest
