#pragma once

#include <cstddef>
#include <cstdint>

namespace vectron {

// The upper bound for payload_depth_max, needed because nested values are read recursively.
inline constexpr size_t kPayloadDepthMax = 256;

// Estimates of the memory that a replica needs to apply a write, beyond the bytes of the log entry.
// Per point written.
inline constexpr size_t kMemoryBytesPerWrittenPoint = 512;
// Per payload key to delete. A nested key such as "a.b" counts once for each path component.
inline constexpr size_t kMemoryBytesPerDeletedKey = 512;

// Per-request limits, checked by the gateway and again by the worker. An error identifies the
// exceeded limit. See collection.h for limits on collection settings and point.h for limits on ids.
struct Limits {
  size_t batch_queries_max = 1'024;    // Queries or write operations per request.
  size_t payload_bytes_max = 1 << 20;  // Per point.
  size_t payload_depth_max = 64;       // Nesting of objects and arrays; at most kPayloadDepthMax.
  // The size of a REST or gRPC request. If a request modifies payloads, their total size after the
  // change must also be within this limit.
  size_t request_bytes_max = 64 << 20;
  size_t response_bytes_max = 64 << 20;  // Payloads and vectors per response.
  size_t connections_max = 4'096;        // For REST and gRPC separately.

  // Work and memory budgets (base/budget.h). A work unit is roughly one nanosecond of CPU time.
  uint64_t read_work_max = 100'000'000'000;
  // Per shard (shard/apply/scan_bytes.h). A write blocks later writes to its shard while it is
  // applied.
  size_t write_scan_bytes_max = 128 << 20;
  size_t request_memory_bytes_max = 256 << 20;
  // The memory limit for all requests in flight in a process, combined.
  size_t total_request_memory_bytes_max = 512 << 20;
};

}  // namespace vectron
