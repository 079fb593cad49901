#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/error.h"
#include "latency_histogram.h"
#include "model/payload/json_writer.h"

namespace vectron::bench {

inline Duration FromSeconds(double seconds) {
  return std::chrono::duration_cast<Duration>(std::chrono::duration<double>(seconds));
}

// Options of the load generator.
struct LoadOptions {
  int client_count = 1;       // threads, each with at most one request in flight
  uint64_t op_count = 0;      // total operations; 0: run for `duration`
  Duration duration{0};       // time limit; 0: run `op_count` operations
  double ops_per_second = 0;  // open-loop rate; 0: closed loop
  bool stop_on_error = false;
  int server_pid = 0;  // process whose CPU time to measure; 0: none
};

// Counts of failed operations by error code, with the first message of each.
struct ErrorCounts {
  struct Entry {
    uint64_t count = 0;
    std::string first_message;
  };
  std::map<std::string, Entry> by_code;

  void Add(const Status& status);
  void Merge(const ErrorCounts& other);
  uint64_t total() const;
};

struct LoadResult {
  // Latencies of successful operations. In an open loop they are measured from the scheduled start
  // time, which avoids coordinated omission.
  LatencyHistogram latency;
  uint64_t ok_count = 0;
  ErrorCounts errors;
  Duration elapsed{0};
  std::optional<Duration> server_cpu;
  Duration client_cpu{0};

  double OpsPerSecond() const;
  Status ErrorSummary() const;  // OK if no operation failed
};

// Calls `operation(client, index)` once for each index 0, 1, 2, ... and measures the calls. The
// calls are spread over `client_count` concurrent threads, and `client` identifies the thread.
// Returns INVALID_ARGUMENT if neither `op_count` nor `duration` is set.
StatusOr<LoadResult> RunLoad(const LoadOptions& options,
                             const std::function<Status(int client, uint64_t index)>& operation);

// Writes the fields of `result` into the JSON object that is currently open in `json`.
void WriteLoadResult(const LoadOptions& options, const LoadResult& result, JsonWriter* json);

}  // namespace vectron::bench
