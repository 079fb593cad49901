#include "api/rest/write_report.h"

#include <algorithm>
#include <string>

#include "api/rest/call_options.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {
namespace {

void WriteIds(std::string_view key, const std::vector<PointId>& ids, JsonWriter* json) {
  json->Key(key).Begin('[');
  for (const PointId& id : ids) json->Value(id);
  json->End(']');
}

void WriteOperationFields(uint64_t operation_id, JsonWriter* json) {
  json->Key("operation_id").Value(operation_id).Key("status").Value("completed");
}

}  // namespace

uint64_t OperationIdOf(const gateway::WriteReport& report) {
  uint64_t operation_id = 0;
  for (const auto& [shard, index] : report.token.seen) {
    operation_id = std::max(operation_id, index.value());
  }
  return operation_id;
}

void AddSessionHeader(const CallPtr& call, const SessionToken& token) {
  if (!token.seen.empty()) call->AddHeader("Vectron-Session", FormatSessionToken(token));
}

void SendCompleted(const CallPtr& call, uint64_t operation_id) {
  std::string out;
  JsonWriter json(&out);
  json.Begin('{');
  WriteOperationFields(operation_id, &json);
  json.End('}');
  call->SendOk(std::move(out));
}

void AppendCompleted(const gateway::WriteReport& report, JsonWriter* json) {
  json->Begin('{');
  WriteOperationFields(OperationIdOf(report), json);
  json->Key("changed_count").Value(report.changed_count).End('}');
}

void SendWriteReport(const CallPtr& call, const gateway::WriteReport& report) {
  AddSessionHeader(call, report.token);
  if (!report.status.ok()) {
    // A write without explicit ids, such as a delete by filter, has no ids to report. Omit the
    // "done", "not_done" and "unknown" lists, because empty lists would wrongly suggest that no
    // point was changed.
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
  std::string out;
  JsonWriter json(&out);
  AppendCompleted(report, &json);
  call->SendOk(std::move(out));
}

void WriteExplanations(const std::vector<gateway::SearchReport::Explanation>& explanations,
                       JsonWriter* json) {
  if (explanations.empty()) return;
  json->Key("explanations").Begin('[');
  for (const gateway::SearchReport::Explanation& explanation : explanations) {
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

}  // namespace vectron::api::rest
