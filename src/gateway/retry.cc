#include "gateway/retry.h"

#include <fmt/format.h>

#include <string>
#include <string_view>

#include "model/view_lease.h"

namespace vectron::gateway {
namespace {

std::string_view MessageOf(const Status& status) {
  return {status.message().data(), status.message().size()};
}

}  // namespace

RetryAction ClassifyError(const Status& status, bool is_write, size_t replica_count) {
  if (IsViewLost(status)) return RetryAction::kDoNotRetry;
  switch (ReasonOf(status)) {
    case Reason::kNotLeader:
    case Reason::kUnavailable:
    case Reason::kStarting:
      return RetryAction::kRetry;
    case Reason::kStaleEpoch:
    case Reason::kShardNotFound:
      return RetryAction::kReroute;
    case Reason::kOutcomeUnknown:
      // Retrying a write is safe, because the shard deduplicates writes within a client session.
      return is_write ? RetryAction::kRetry : RetryAction::kDoNotRetry;
    case Reason::kDiskFull:  // The placement driver moves leaders off nodes with a full disk.
    case Reason::kShuttingDown:
    case Reason::kCorruption:
    case Reason::kIncompatibleFormat:
      // Another replica may be able to serve the request.
      return replica_count > 1 ? RetryAction::kRetry : RetryAction::kDoNotRetry;
    case Reason::kNone:
      // An error without a Vectron reason comes from the transport. If a write had already been
      // sent when the transport failed, the RPC client reports kOutcomeUnknown instead.
      return status.code() == absl::StatusCode::kUnavailable ? RetryAction::kRetry
                                                             : RetryAction::kDoNotRetry;
    default:
      return RetryAction::kDoNotRetry;
  }
}

bool IsDataCorruption(const Status& status) {
  const Reason reason = ReasonOf(status);
  return reason == Reason::kCorruption || reason == Reason::kIncompatibleFormat;
}

bool IsShardFailure(const Status& status) {
  if (IsViewLost(status)) return false;
  switch (ReasonOf(status)) {
    case Reason::kNotLeader:
    case Reason::kUnavailable:
    case Reason::kStaleEpoch:
    case Reason::kShardNotFound:
    case Reason::kStarting:
    case Reason::kShuttingDown:
    case Reason::kOverloaded:
    case Reason::kDeadlineExceeded:
    case Reason::kCorruption:
    case Reason::kIncompatibleFormat:
      return true;
    case Reason::kNone:
      return status.code() == absl::StatusCode::kUnavailable ||
             status.code() == absl::StatusCode::kDeadlineExceeded;
    default:
      return false;
  }
}

Status AnnotateWithShard(const cluster::ShardInfo& shard, const Status& status) {
  const std::string name = fmt::format("shard {}", shard.id.value());
  const std::string_view message = MessageOf(status);
  const size_t found = message.find(name);
  // Check that no digit follows the match, so that "shard 1" does not match "shard 12".
  const bool mentions_shard =
      found != std::string_view::npos &&
      message.find_first_of("0123456789", found + name.size()) != found + name.size();
  return mentions_shard || !IsShardFailure(status) ? status : Annotate(status, name);
}

Status RetriesExhaustedError(const cluster::ShardInfo& shard, const Status& last, bool is_write,
                             bool maybe_applied) {
  if (is_write && maybe_applied && ReasonOf(last) == Reason::kCollectionNotFound) {
    return MakeError(Reason::kOutcomeUnknown,
                     fmt::format("shard {}: the write may or may not have been applied before its "
                                 "collection was dropped ({})",
                                 shard.id.value(), MessageOf(last)));
  }
  if (is_write && maybe_applied && ReasonOf(last) != Reason::kOutcomeForgotten) {
    return MakeError(
        Reason::kOutcomeUnknown,
        fmt::format("shard {}: the write may or may not have been applied (last error: {})",
                    shard.id.value(), MessageOf(last)));
  }
  switch (ReasonOf(last)) {
    case Reason::kNotLeader:
    case Reason::kStaleEpoch:
    case Reason::kShardNotFound:
    case Reason::kStarting:
    case Reason::kUnavailable:
    case Reason::kNone:
      return MakeError(Reason::kUnavailable, fmt::format("shard {} did not respond in time: {}",
                                                         shard.id.value(), MessageOf(last)));
    default:
      return Annotate(last, fmt::format("shard {}", shard.id.value()));
  }
}

}  // namespace vectron::gateway
