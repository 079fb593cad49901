#pragma once

#include <functional>

#include "base/error.h"
#include "shard/store/state_hash.h"

namespace vectron::shard {

class Shard;
class ShardState;

// Checks of a shard's files. Damage to the store is recorded in ShardState::CorruptionStatus. A
// `check_cancelled` function is called regularly, and stops the check if it returns an error.

// Reads all stored data, and returns CORRUPTION unless it matches the maintained hash and sizes.
Status VerifyContents(const ShardState& state, const std::function<Status()>& check_cancelled);
// Runs VerifyContents, and returns the hash that this replica had at `marker_index`, for comparison
// with other replicas. That entry, the *marker*, must have been created by EncodeDescriptorCommand.
// Returns UNAVAILABLE if the replica has no hash for it: only the most recent ones are kept, and
// none survive a restart.
StatusOr<StateHash> VerifyShard(const Shard& shard, LogIndex marker_index,
                                const std::function<Status()>& check_cancelled);

}  // namespace vectron::shard
