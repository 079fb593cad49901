#include "gateway/rest/write_report.h"

#include <algorithm>
#include <string>

#include "common/payload/json_writer.h"
#include "gateway/rest/call_options.h"

namespace vectron::gateway::rest {
namespace {

void WriteIds(std::string_view key, const std::vector<PointId>& ids, JsonWriter* json) {
  json->Key(key).Begin('[');
  for (const PointId& id : ids) json->Value(id);
  json->End(']');
}

void WriteOperationResult(uint64_t operation, JsonWriter* json) {
  json->Begin('{').Key("operation_id").Value(operation);
  json->Key("status").Value("completed").End('}');
}

uint64_t OperationIdOf(const WriteReport& report) {
  uint64_t operation = 0;
  for (const auto& [shard, index] : report.token.seen) {
    operation = std::max(operation, index.value());
  }
  return operation;
}

}  // namespace

void AddSessionHeader(const CallPtr& call, const SessionToken& token) {
  if (!token.seen.empty()) call->AddHeader("Vectron-Session", FormatSessionToken(token));
}

void SendCompleted(const CallPtr& call, uint64_t operation) {
  std::string out;
  JsonWriter json(&out);
  WriteOperationResult(operation, &json);
  call->SendOk(std::move(out));
}

void WriteCompleted(const WriteReport& report, JsonWriter* json) {
  WriteOperationResult(OperationIdOf(report), json);
}

void SendWriteReport(const CallPtr& call, const WriteReport& report) {
  AddSessionHeader(call, report.token);
  if (!report.status.ok()) {
    // For a write without explicit ids, empty lists would wrongly suggest that nothing was done.
    if (report.not_done.empty() && report.unknown.empty()) return call->SendError(report.status);
    std::string out;
    JsonWriter json(&out);
    json.Begin('{');
    WriteIds("done", report.done, &json);
    WriteIds("not_done", report.not_done, &json);
    WriteIds("unknown", report.unknown, &json);
    json.End('}');
    return call->SendError(report.status, out);
  }
  SendCompleted(call, OperationIdOf(report));
}

void WriteExplanations(const std::vector<SearchReport::Explanation>& explanations,
                       JsonWriter* json) {
  if (explanations.empty()) return;
  json->Key("explanations").Begin('[');
  for (const SearchReport::Explanation& explanation : explanations) {
    const SearchExplanation& search = explanation.search;
    json->Begin('{').Key("query").Value(explanation.query);
    json->Key("shard").Value(explanation.shard.value()).Key("plan").Value(search.plan);
    json->Key("matching_count").Value(search.matching_count);
    json->Key("compared_count").Value(search.compared_count).Key("phases_us").Begin('{');
    for (const auto& [name, microseconds] : search.phases_us) json->Key(name).Value(microseconds);
    json->End('}').End('}');
  }
  json->End(']');
}

}  // namespace vectron::gateway::rest
