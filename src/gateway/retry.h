#pragma once

#include "base/error.h"
#include "cluster/placement_api.h"

namespace vectron::gateway {

// What to do when one part of a request fails. The gateway splits a request into one part per
// shard.
enum class RetryAction {
  kDoNotRetry,  // Return the error. Either a retry cannot help, or retrying is up to the client.
  kRetry,       // Resend the part, possibly to another replica.
  kReroute,     // Refresh the cluster map (which nodes host which shards), then resend the part.
};

// Decides how to handle a worker's error for one part of a request. `replica_count` is the number
// of replicas of the part's shard.
RetryAction ClassifyError(const Status& status, bool is_write, size_t replica_count);

// Returns true if the error means that the replica cannot serve until its files are repaired.
bool IsDataCorruption(const Status& status);

// Returns true if the error means that the shard cannot serve right now, as opposed to an error in
// the request. A search that allows partial results skips such shards.
bool IsShardFailure(const Status& status);

// If IsShardFailure(status), adds the shard id to the message, unless the id is already there.
Status AnnotateWithShard(const cluster::ShardInfo& shard, const Status& status);

// Returns the error for a part that has no time or replicas left for another attempt. `last` is the
// error of the last attempt. Internal routing errors, such as NOT_LEADER, become UNAVAILABLE.
// `maybe_applied` is true if any attempt of a write may have taken effect.
Status RetriesExhaustedError(const cluster::ShardInfo& shard, const Status& last, bool is_write,
                             bool maybe_applied);

}  // namespace vectron::gateway
