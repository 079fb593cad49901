#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/error.h"
#include "shard/shard_state.h"

namespace vectron::shard {

class Shard;

// A snapshot is a state directory whose files are hard links where possible. All large files are
// immutable, so two snapshots of a shard share those that no write has replaced.

// Writes a snapshot for a replica into the new directory `dir`. Returns its hash, log index and
// point count.
StatusOr<StateHash> WriteSnapshot(ShardState& state, const std::string& dir);

struct ExportChecks {
  // Whether an earlier export has verified the file at this path, so that it need not be read.
  std::function<bool(const std::string& path)> is_verified = [](const auto&) { return false; };
  // Called regularly. An error stops the export.
  std::function<Status()> check_cancelled = [] { return OkStatus(); };
};
// Like WriteSnapshot, for a backup. Leaves out the postings, because a restore builds them again.
// Verifies the store's files, or else only a restore would find their damage.
StatusOr<StateHash> ExportSnapshot(const Shard& shard, const std::string& dir,
                                   const ExportChecks& checks = {});

// Verifies the snapshot's store as its receiver will.
Status VerifySnapshot(const std::string& dir, std::shared_ptr<storage::SharedResources> resources);
// Returns the memory that the snapshot's indexes will take, or 0 if that is unknown.
StatusOr<uint64_t> MemoryBytesOfSnapshot(const std::string& dir);
Status CloneSnapshot(const std::string& dir, const std::string& state_dir);

}  // namespace vectron::shard
