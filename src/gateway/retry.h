#pragma once

#include "base/error.h"
#include "cluster/placement_api.h"

namespace vectron::gateway {

// What to do when one part of a request fails. The gateway splits a request into one part per
// shard.
enum class RetryAction {
  kFinal,    // Return the error. A retry would fail again, or the client must decide on it.
  kRetry,    // Resend the part, possibly to another replica.
  kReroute,  // Refresh the cluster map, then resend the part.
};

// Decides how to handle a worker's error for one part of a request. `replica_count` is the number
// of replicas of the part's shard.
RetryAction ClassifyError(const Status& status, bool is_write, size_t replica_count);

// Returns true if the error means that the replica cannot serve until its files are repaired.
bool IsDataCorruption(const Status& status);

// Returns true if the error means that the shard cannot serve right now, as opposed to an error in
// the request. A partial search skips such shards.
bool IsShardFailure(const Status& status);

// Adds the shard id to the message if `status` is a shard failure and does not mention it yet.
Status AnnotateWithShard(const cluster::ShardInfo& shard, const Status& status);

// Returns the error for a part that has no time or replicas left for another attempt.
// Internal routing errors, such as NOT_LEADER, are reported to clients as UNAVAILABLE.
Status RetriesExhaustedError(const cluster::ShardInfo& shard, const Status& last, bool is_write,
                             bool maybe_applied);

}  // namespace vectron::gateway
