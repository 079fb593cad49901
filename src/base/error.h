#pragma once

#include <absl/status/status.h>
#include <absl/status/statusor.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"

// Builds and inspects Vectron's errors. An error is an absl::Status with the corresponding gRPC
// code, a machine-readable reason and key/value details. net/grpc/ and api/rest/ serialize it
// as google.rpc.ErrorInfo, or as an HTTP code and a JSON body.

namespace vectron {

using absl::OkStatus;
using absl::Status;
using absl::StatusOr;

enum class Reason {
  kNone = 0,         // The status has no reason.
  kInvalidArgument,  // The request is invalid. Retrying does not help.
  kUnsupported,      // A field or route is recognized but not implemented.
  kCollectionNotFound,
  kCollectionExists,
  kPointNotFound,
  kBackupNotFound,
  kBackupExists,
  kLimitExceeded,       // A limit (dimension, batch size, k, payload size, ...) was exceeded.
  kNotLeader,           // The detail "leader" holds the leader's node id, if known.
  kStaleEpoch,          // The request was routed with outdated metadata.
  kShardNotFound,       // This worker does not host the shard.
  kUnavailable,         // No node can serve the request now. Rejected without effect.
  kOutcomeUnknown,      // A write may have been applied, or may still be applied.
  kOutcomeForgotten,    // A retried write may have been applied, but its result has expired.
  kOverloaded,          // Rejected without effect. See the detail "retry_after_ms".
  kDiskFull,            // A node is low on disk space. Rejected without effect.
  kMemoryFull,          // A node is near its memory limit. Rejected without effect.
  kTooManyShards,       // The workers cannot host more shards.
  kDeadlineExceeded,    // The request timed out without effect. Compare kOutcomeUnknown.
  kCancelled,           // The client cancelled a read or disconnected.
  kResponseTooLarge,    // The response would exceed the size limit.
  kCorruption,          // Stored data failed a check. The message gives the location.
  kIncompatibleFormat,  // Stored data has an unsupported format version.
  kStarting,            // The node is still replaying its logs.
  kShuttingDown,
  kTooManyConnections,
  kUnauthenticated,   // The credential is missing, invalid or expired.
  kPermissionDenied,  // The credential does not allow the operation.
  kRateLimited,       // Rejected without effect. See the detail "retry_after_ms".
  kQuotaExceeded,     // The write would take a tenant above its quota. Rejected without effect.
  kNotAtomic,         // A batch cannot be applied as one log entry. Rejected without effect.
  kConditionFailed,   // A condition has aborted a batch. Rejected without effect.
  kReadOnly,          // A standby takes no writes. Rejected without effect.
  kCursorExpired,     // The changes after a cursor are no longer kept.
  // Protocol errors, reported before the request is parsed.
  kUnknownRoute,      // Unknown HTTP path or gRPC method.
  kMethodNotAllowed,  // The path does not support this HTTP method.
  kRequestTooLarge,
  kHeaderTooLarge,
  kRequestTimeout,  // The client sent the request too slowly.
  kUnsupportedMediaType,
  kExpectationFailed,  // An HTTP Expect header other than 100-continue.
  kInternal,
};

// Returns the reason's name on the wire, such as "COLLECTION_NOT_FOUND".
std::string_view ReasonName(Reason reason);
// Returns kNone if `name` is unknown.
Reason ReasonFromName(std::string_view name);

// Returns the canonical status code of a reason, such as RESOURCE_EXHAUSTED for kOverloaded.
absl::StatusCode CodeOf(Reason reason);

using ErrorDetails = std::vector<std::pair<std::string, std::string>>;

// Creates an error with the canonical status code of `reason`.
Status MakeError(Reason reason, std::string_view message, const ErrorDetails& details = {});

// Returns kNone if `status` is OK or was not created by MakeError.
Reason ReasonOf(const Status& status);
// Returns the key/value details of `status`, if any.
ErrorDetails DetailsOf(const Status& status);

// Returns whether the reason is kOutcomeUnknown or kOutcomeForgotten.
bool IsOutcomeUnknown(const Status& status);

// Prefixes the message of `status` with `context` and ": ". Preserves the reason and details.
Status Annotate(const Status& status, std::string_view context);

// Shorthands for common errors.
Status InvalidArgument(std::string_view message);
Status Corruption(std::string_view message);
Status Internal(std::string_view message);
Status NotLeader(GroupId group, std::optional<NodeId> leader);
// Returns the leader's node id if `status` is a kNotLeader error that includes it.
std::optional<NodeId> LeaderHint(const Status& status);

// Returns the HTTP status code for `status` (200 for OK), following Qdrant's conventions.
int HttpCodeOf(const Status& status);

}  // namespace vectron

#define VECTRON_RETURN_IF_ERROR(expression)            \
  do {                                                 \
    ::absl::Status vectron_status_ = (expression);     \
    if (!vectron_status_.ok()) return vectron_status_; \
  } while (false)

#define VECTRON_CONCAT_INNER(a, b) a##b
#define VECTRON_CONCAT(a, b) VECTRON_CONCAT_INNER(a, b)

// VECTRON_ASSIGN_OR_RETURN(auto x, F()) assigns *F() to x, or returns the error of F().
#define VECTRON_ASSIGN_OR_RETURN(lhs, expression) \
  VECTRON_ASSIGN_OR_RETURN_IMPL(VECTRON_CONCAT(vectron_statusor_, __LINE__), lhs, expression)
#define VECTRON_ASSIGN_OR_RETURN_IMPL(statusor, lhs, expression) \
  auto statusor = (expression);                                  \
  if (!statusor.ok()) return std::move(statusor).status();       \
  lhs = std::move(statusor).value()
