#include "gateway/request_trace.h"

#include <algorithm>

#include "model/payload/json_writer.h"

namespace vectron::gateway {

std::string_view OperationName(Operation operation) {
  static constexpr std::array<std::string_view, kOperationCount> kNames = {"search",
                                                                           "query",
                                                                           "get",
                                                                           "scroll",
                                                                           "count",
                                                                           "aggregate",
                                                                           "read_changes",
                                                                           "write",
                                                                           "create_collection",
                                                                           "drop_collection",
                                                                           "set_payload_index",
                                                                           "change_cluster",
                                                                           "list_collections",
                                                                           "get_collection",
                                                                           "find_collection",
                                                                           "cluster_status",
                                                                           "verify_shard",
                                                                           "compact_shard",
                                                                           "list_api_keys"};
  return kNames[static_cast<size_t>(operation)];
}

std::string OutcomeOf(const Status& status) {
  const Reason reason = ReasonOf(status);
  if (reason != Reason::kNone) return std::string(ReasonName(reason));
  return absl::StatusCodeToString(status.code());
}

std::array<std::pair<std::string_view, uint64_t>, 4> Stage::Phases() const {
  return {{{"read_index", times.read_index_us},
           {"queue", times.queue_us},
           {"execute", times.execute_us},
           {"commit", times.commit_us}}};
}

void WriteStages(const RequestRecord& record, JsonWriter* json) {
  constexpr std::chrono::microseconds kMicrosecond{1};
  std::vector<Stage> stages = record.stages;
  std::stable_sort(stages.begin(), stages.end(),
                   [](const Stage& a, const Stage& b) { return a.begin < b.begin; });
  json->Key("stages").Begin('[');
  for (const Stage& stage : stages) {
    json->Begin('{').Key("name").Value(stage.name);
    json->Key("start_us").Value((stage.begin - record.begin) / kMicrosecond);
    json->Key("duration_us").Value((stage.end - stage.begin) / kMicrosecond);
    if (stage.shard != ShardId()) {
      json->Key("shard").Value(stage.shard.value()).Key("node").Value(stage.node.value());
      json->Key("outcome").Value(stage.outcome).Key("phases_us").Begin('{');
      for (const auto& [name, time_us] : stage.Phases()) {
        if (time_us > 0) json->Key(name).Value(time_us);
      }
      json->End('}');
    }
    json->End('}');
  }
  json->End(']');
  if (record.omitted_stage_count > 0)
    json->Key("omitted_stage_count").Value(record.omitted_stage_count);
}

RequestTrace::RequestTrace(const Clock* clock, std::string_view id, std::string_view traceparent)
    : clock_(*clock),
      id_(id),
      record_{id_, std::string(traceparent), clock->Now()},
      last_end_(record_.begin) {}

void RequestTrace::OnCall(Operation operation) {
  const auto is_change = [](Operation each) {
    return each >= Operation::kWrite && each <= Operation::kChangeCluster;
  };
  MutexLock lock(mutex_);
  std::optional<Operation>& current = record_.operation;
  if (!current.has_value()) {
    record_.stages.reserve(4);  // Enough for a search of one shard.
    Append({"receive", last_end_, clock_.Now()});
  }
  if (!current.has_value() || current == Operation::kFindCollection ||
      (is_change(operation) && !is_change(*current))) {
    current = operation;
  }
}

void RequestTrace::SetCollection(std::string_view collection, const Tenants& tenants) {
  MutexLock lock(mutex_);
  if (record_.collection.empty()) record_.collection = collection;
  if (record_.tenant.empty() && tenants.size() == 1) record_.tenant = tenants.front();
}

void RequestTrace::EndStage(std::string_view name) {
  MutexLock lock(mutex_);
  Append({name, last_end_, clock_.Now()});
}

void RequestTrace::AddStage(Stage stage) {
  MutexLock lock(mutex_);
  Append(std::move(stage));
}

void RequestTrace::Append(Stage stage) {
  last_end_ = std::max(last_end_, stage.end);
  std::vector<Stage>& stages = record_.stages;
  stages.push_back(std::move(stage));
  if (stages.size() <= RequestRecord::kStageCountMax) return;
  stages.erase(std::min_element(stages.begin(), stages.end(), [](const Stage& a, const Stage& b) {
    return a.end - a.begin < b.end - b.begin;
  }));
  ++record_.omitted_stage_count;
}

void RequestTrace::AddWarning(const Warning& warning) {
  MutexLock lock(mutex_);
  if (std::count(warnings_.begin(), warnings_.end(), warning) == 0) warnings_.push_back(warning);
}

std::vector<Warning> RequestTrace::warnings() const {
  MutexLock lock(mutex_);
  return warnings_;
}

RequestRecord RequestTrace::Read() const {
  MutexLock lock(mutex_);
  return record_;
}

std::optional<RequestRecord> RequestTrace::Finish(std::string_view route, const Status& status) {
  MutexLock lock(mutex_);
  if (std::exchange(is_finished_, true) || !record_.operation.has_value()) return std::nullopt;
  Append({"respond", last_end_, clock_.Now()});
  record_.end = last_end_;
  record_.route = route;
  record_.outcome = OutcomeOf(status);
  return std::exchange(record_, {});
}

}  // namespace vectron::gateway
