#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "shard/point_index.h"

namespace vectron::shard {

// Manages the on-disk checkpoints of a shard's vector index (PointIndex). Each checkpoint is a
// directory named after the last Raft log index that it includes. The directory is written under a
// temporary name and renamed when complete. Not thread-safe.
class IndexCheckpoints {
 public:
  explicit IndexCheckpoints(std::string dir) : dir_(std::move(dir)) {}

  struct LoadedCheckpoint {
    std::unique_ptr<PointIndex> index;
    LogIndex applied;
  };
  // Loads the newest intact checkpoint that is not newer than `applied_max`. Logs and skips corrupt
  // checkpoints, and removes incomplete ones left by a crash. Fails if the directory cannot be
  // read.
  StatusOr<std::optional<LoadedCheckpoint>> Load(const Schema& schema, index::EpochManager* epochs,
                                                 const IndexResources& resources,
                                                 LogIndex applied_max);

  // Writes `snapshot`, which reflects the log up to `applied`, and removes all other checkpoints.
  Status Write(const PointIndex& index, const PointIndex::Snapshot& snapshot, LogIndex applied,
               uint64_t bytes_per_second_max);

  // Moves the checkpoint at log index `from` to log index `applied`, by hard-linking its files and
  // writing a new manifest. The vector index must not have changed in between.
  Status Advance(LogIndex from, LogIndex applied);

  // Returns the total size of the files of the checkpoint at `applied`.
  StatusOr<uint64_t> SizeBytes(LogIndex applied) const;
  Status Remove(LogIndex applied);

 private:
  std::string PathOf(LogIndex applied) const;
  // Returns the complete checkpoints, newest first, and removes incomplete ones.
  StatusOr<std::vector<LogIndex>> List();
  Status Publish(const std::string& temporary, LogIndex applied, std::vector<std::string> files);
  Status RemoveAllBut(LogIndex applied);

  const std::string dir_;
};

}  // namespace vectron::shard
