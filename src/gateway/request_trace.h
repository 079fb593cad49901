#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "gateway/warning.h"
#include "model/data_ops.h"

namespace vectron {
class JsonWriter;
}

namespace vectron::gateway {

// What a client's request is for.
enum class Operation : uint8_t {
  kSearch,
  kQuery,
  kGet,
  kScroll,
  kCount,
  kAggregate,
  kReadChanges,
  kWrite,  // The last of the operations on points.
  kCreateCollection,
  kDropCollection,
  kSetPayloadIndex,
  kChangeCluster,  // An admin command, such as moving a replica. The last of the changes.
  kListCollections,
  kGetCollection,
  kFindCollection,  // Like kGetCollection, but without shard statistics.
  kClusterStatus,
  kVerifyShard,
  kCompactShard,
  kListApiKeys,
};
inline constexpr size_t kOperationCount = static_cast<size_t>(Operation::kListApiKeys) + 1;

// Returns the name in snake_case, such as "create_collection".
std::string_view OperationName(Operation operation);
inline bool IsOnPoints(Operation operation) { return operation <= Operation::kWrite; }

// Returns "OK", the name of the error's reason, or else the name of its code.
std::string OutcomeOf(const Status& status);

// A part of a request's time: one step at the gateway, or one attempt to reach a shard.
struct Stage {
  std::string_view name;  // A literal.
  TimePoint begin;
  TimePoint end;
  // The rest is set only for a shard.
  ShardId shard = {};
  NodeId node = {};
  std::string outcome = {};  // See OutcomeOf.
  WorkerTimes times = {};

  // Returns the names and microseconds of `times`, in order. 0 means that there was no such phase.
  std::array<std::pair<std::string_view, uint64_t>, 4> Phases() const;
};

// What `explain`, the metrics, the slow-request log and exported traces know about a client's
// request (ADR 84). It never has vectors, payloads, filters or error messages, which may quote
// them.
struct RequestRecord {
  std::string id;           // See ChooseRequestId.
  std::string traceparent;  // The client's W3C header, not yet validated. May be empty.
  TimePoint begin;
  std::optional<Operation> operation = {};  // Unset if the request has not reached the gateway.
  std::string collection = {};              // Set only if it exists and the client may use it.
  std::string tenant = {};                  // Set only if the request is for exactly one.
  std::vector<Stage> stages = {};           // Beyond kStageCountMax, the shortest are omitted.
  uint64_t omitted_stage_count = 0;
  // The rest is set when the request finishes.
  TimePoint end = {};
  std::string route = {};    // The pattern of the REST route, or the gRPC method.
  std::string outcome = {};  // See OutcomeOf.

  static constexpr size_t kStageCountMax = 64;
};

// Writes the member "stages" of a JSON object, and "omitted_stage_count" unless that is 0.
void WriteStages(const RequestRecord& record, JsonWriter* json);

// Collects the RequestRecord and the warnings of a request in progress. Thread-safe.
class RequestTrace {
 public:
  // The request begins now. `clock` must outlive the trace.
  RequestTrace(const Clock* clock, std::string_view id, std::string_view traceparent);

  const std::string& id() const { return id_; }

  // Called for each call that the request makes to the gateway. The first one ends the stage
  // "receive". It also determines the operation, unless it only prepares a later one.
  void OnCall(Operation operation);
  // The first call wins, because later ones are for collections in which a query looks up points.
  void SetCollection(std::string_view collection, const Tenants& tenants);

  // Adds a stage that lasts from the end of all earlier ones until now.
  void EndStage(std::string_view name);
  void AddStage(Stage stage);

  // A warning is kept once, however often it is added.
  void AddWarning(const Warning& warning);
  std::vector<Warning> warnings() const;

  // Returns the record so far.
  RequestRecord Read() const;
  // Ends the stage "respond" and returns the record. Returns nullopt if the request has made no
  // call to the gateway or has already finished.
  std::optional<RequestRecord> Finish(std::string_view route, const Status& status);

 private:
  void Append(Stage stage) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Clock& clock_;
  const std::string id_;
  mutable Mutex mutex_;
  RequestRecord record_ ABSL_GUARDED_BY(mutex_);
  std::vector<Warning> warnings_ ABSL_GUARDED_BY(mutex_);
  TimePoint last_end_ ABSL_GUARDED_BY(mutex_);
  bool is_finished_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace vectron::gateway
