#include "api/rest/write_result.h"

#include <algorithm>
#include <set>
#include <string>

#include "api/rest/call_options.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {
namespace {

// An id alone identifies a point only if the whole write is for one tenant.
void WriteOutcomes(const gateway::MergedWriteResult& result, JsonWriter* json) {
  const std::pair<const char*, const std::vector<PointId>*> lists[] = {
      {"done", &result.done}, {"not_done", &result.not_done}, {"unknown", &result.unknown}};
  std::set<std::string_view> tenants;
  for (const auto& [key, ids] : lists) {
    for (const PointId& id : *ids) tenants.insert(id.tenant());
  }
  json->Begin('{');
  for (const auto& [key, ids] : lists) {
    json->Key(key).Begin('[');
    for (const PointId& id : *ids) {
      if (tenants.size() == 1) {
        json->Value(id);
      } else {
        json->Begin('{').Key("id").Value(id).Key("shard_key").Value(id.tenant()).End('}');
      }
    }
    json->End(']');
  }
  json->End('}');
}

void WriteOperationFields(uint64_t operation_id, JsonWriter* json) {
  json->Key("operation_id").Value(operation_id).Key("status").Value("completed");
}

}  // namespace

uint64_t OperationIdOf(const gateway::MergedWriteResult& result) {
  uint64_t operation_id = 0;
  for (const auto& [shard, index] : result.token.seen) {
    operation_id = std::max(operation_id, index.value());
  }
  return operation_id;
}

void AddSessionHeader(const CallPtr& call, const SessionToken& token) {
  if (!token.seen.empty()) call->AddHeader("Vectron-Session", FormatSessionToken(token));
}

void SendCompletedResponse(const CallPtr& call, uint64_t operation_id) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{');
  WriteOperationFields(operation_id, &json);
  json.End('}');
  call->SendOk(std::move(out));
}

void AppendCompletedWriteResult(const gateway::MergedWriteResult& result, JsonWriter* json) {
  json->Begin('{');
  WriteOperationFields(OperationIdOf(result), json);
  json->Key("changed_count").Value(result.changed_count).End('}');
}

void SendWriteResult(const CallPtr& call, const gateway::MergedWriteResult& result) {
  AddSessionHeader(call, result.token);
  if (!result.status.ok()) {
    // A write without explicit ids, such as a delete by filter, has no ids to report. Omit the
    // "done", "not_done" and "unknown" lists, because empty lists would wrongly suggest that no
    // point was changed.
    if (result.not_done.empty() && result.unknown.empty()) return call->SendError(result.status);
    std::string out;
    JsonWriter json(&out);
    WriteOutcomes(result, &json);
    return call->SendError(result.status, out);
  }
  std::string out;
  JsonWriter json(&out);
  AppendCompletedWriteResult(result, &json);
  call->SendOk(std::move(out));
}

void WriteExplanations(const Call& call,
                       const std::vector<gateway::SearchResult::Explanation>& explanations,
                       JsonWriter* json) {
  if (explanations.empty()) return;
  json->Key("explanations").Begin('[');
  for (const gateway::SearchResult::Explanation& explanation : explanations) {
    const SearchExplanation& search = explanation.search;
    json->Begin('{').Key("query").Value(explanation.query);
    json->Key("shard").Value(explanation.shard.value()).Key("plan").Value(search.plan);
    json->Key("matching_count").Value(search.matching_count);
    json->Key("compared_count").Value(search.compared_count);
    if (search.ef != 0) json->Key("ef").Value(search.ef);
    if (!search.index_reason.empty()) json->Key("index_reason").Value(search.index_reason);
    json->Key("vector_read_count").Value(search.vector_read_count).Key("phases_us").Begin('{');
    for (const auto& [name, microseconds] : search.phases_us) json->Key(name).Value(microseconds);
    json->End('}').End('}');
  }
  json->End(']');
  if (call.session()->may_see_timings()) WriteStages(call.session()->trace().Read(), json);
}

}  // namespace vectron::api::rest
