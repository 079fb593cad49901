#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/error.h"
#include "shard/state/shard_state.h"

namespace vectron::shard {

// A snapshot is a state directory whose files are hard links where possible. All large files are
// immutable, so two snapshots of a shard share those that no write has replaced.

// Returns whether the file with this name may be modified after the snapshot is installed.
bool IsMutableFile(const std::string& name);

struct SnapshotOptions {
  // Returns whether an earlier snapshot has read the file at this path without an error.
  std::function<bool(const std::string& path)> is_verified = [](const auto&) { return false; };
};
// Writes a snapshot into the new directory `dir`. Returns its hash, log index and point count.
StatusOr<StateHash> WriteSnapshot(ShardState& state, const std::string& dir,
                                  const SnapshotOptions& options = {});

// The two halves of WriteSnapshot. The first writes the indexes. The second writes the store, and
// blocks writes only while the newest ones are flushed.
Status BeginSnapshot(ShardState& state, const std::string& dir, const SnapshotOptions& options);
StatusOr<StateHash> FinishSnapshot(ShardState& state, const std::string& dir)
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(state.apply_mutex);

// Verifies the snapshot's store as its receiver will.
Status VerifySnapshot(const std::string& dir, std::shared_ptr<storage::SharedResources> resources);
// Returns the memory that the snapshot's indexes will take, or 0 if that is unknown.
StatusOr<uint64_t> MemoryBytesOfSnapshot(const std::string& dir);
Status CloneSnapshot(const std::string& dir, const std::string& state_dir);

}  // namespace vectron::shard
