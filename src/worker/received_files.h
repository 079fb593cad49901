#pragma once

#include <set>
#include <string>
#include <utility>

#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "model/shard_file.h"

namespace vectron::worker {

// Keeps hard links to the complete, immutable files that a restore has sent for a shard, as
// `dir`/<shard>/<sha256>. They outlive the transfer and the process, so that a restore that is run
// again need not send them again. Thread-safe.
class ReceivedFiles {
 public:
  explicit ReceivedFiles(std::string dir) : dir_(std::move(dir)) {}

  // Finds the files from before a restart.
  Status Open();
  // Syncs the file at `path`, which has the contents of `file`, and keeps it.
  Status Keep(ShardId shard, const ShardFile& file, const std::string& path);
  // Links `file` to `path`, whose directory exists. Returns false if it is not kept.
  bool LinkTo(ShardId shard, const ShardFile& file, const std::string& path) const;
  void Remove(ShardId shard);
  // Returns the shards that have files.
  std::set<ShardId> shards() const;

 private:
  std::string DirOf(ShardId shard) const;

  const std::string dir_;
  mutable Mutex mutex_;
  std::set<ShardId> shards_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::worker
