#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/error.h"
#include "shard/shard_state.h"

namespace vectron::shard {

// A snapshot is a state directory whose files are hard links where possible. All large files are
// immutable, so two snapshots of a shard share those that no write has replaced.

enum class SnapshotUse : uint8_t {
  kReplica,
  kBackup,  // Has no postings, because a restore builds them again.
};

// Writes a snapshot into the new directory `dir`. Returns its hash, log index and point count.
StatusOr<StateHash> WriteSnapshot(ShardState& state, const std::string& dir, SnapshotUse use);
// Verifies the snapshot's store as its receiver will.
Status VerifySnapshot(const std::string& dir, std::shared_ptr<storage::SharedResources> resources);
// Returns the memory that the snapshot's indexes will take, or 0 if that is unknown.
StatusOr<uint64_t> MemoryBytesOfSnapshot(const std::string& dir);
Status CloneSnapshot(const std::string& dir, const std::string& state_dir);

}  // namespace vectron::shard
