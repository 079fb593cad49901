#pragma once

#include "base/error.h"
#include "base/retry_window.h"
#include "model/fence.h"
#include "model/resharding.h"
#include "shard/store/garbage_stats.h"
#include "shard/store/shard_descriptor.h"
#include "shard/store/state_hash.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {

// What a shard knows besides its points, as of one log entry.
struct AppliedState {
  // Returns SealedError for a sealed source, UNAVAILABLE for a target that is filling, and
  // otherwise OK: the shard serves its hash range (model/resharding.h).
  Status CheckOwnsRange() const {
    if (resharding.handover().is_sealed()) return SealedError();
    if (!resharding.is_filling()) return OkStatus();
    return RecoveringError(
        "the shard is waiting for the last writes of the shards that it replaces");
  }

  // The vector fields and the hash range. Null for a replica that has joined its Raft group but has
  // not yet received them from the log or a snapshot.
  ShardDescriptorPtr descriptor;
  // Whether the log is known to contain the descriptor. If not, new entries should include it,
  // because a new replica that receives no snapshot has no other way to learn it.
  bool is_descriptor_in_log = false;
  Fence fence;
  internal::ReshardingState resharding;
  // False while the last batch of a target's feeds is applied, but not flushed.
  bool is_fill_durable = true;
  GarbageStats garbage;  // What a Compaction would reclaim.
  StateHash hash;        // Replicas at the same log index have the same one.
  // The hash at the last marker (see VerifyShard), or one with index 0.
  StateHash marker_hash;
};

}  // namespace vectron::shard
