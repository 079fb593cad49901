#pragma once

#include <chrono>
#include <cstdint>
#include <set>
#include <string>

#include "backup/manifest.h"
#include "backup/object_store.h"

namespace vectron::backup {

// The records in a target that keep the files of an interrupted backup from garbage collection, so
// that the next backup can reuse them. There is one for each shard whose upload has begun, and it
// lists the hashes of the shard's files. No complete backup depends on a record. All methods block.
// Thread-safe.
class UnfinishedUploads {
 public:
  // Long enough for the next run of a daily schedule.
  static constexpr std::chrono::hours kLifetime{48};

  // `store` must outlive this object.
  explicit UnfinishedUploads(ObjectStore* store) : store_(*store) {}

  // Replaces the record of an earlier upload of the shard.
  Status Add(const std::string& cluster_id, CollectionId collection, const ShardBackup& shard);
  // Removes the records of the collections that `manifest` has.
  Status RemoveFinished(const Manifest& manifest);
  Status RemoveAll();
  // Removes the records that have expired at `now_ms`, which is by the store's clock, and returns
  // the hashes in the others. The caller must hold the exclusive lock.
  StatusOr<std::set<std::string>> Sweep(int64_t now_ms);

 private:
  ObjectStore& store_;
};

}  // namespace vectron::backup
