#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/error.h"
#include "base/runtime.h"
#include "model/point.h"
#include "shard/store/shard_descriptor.h"
#include "storage/shared_resources.h"

namespace vectron::shard {

class Store;
struct RecordView;

// Gives access to the RocksDB database (the store) inside one shard snapshot from a backup. See
// Shard::SaveSnapshot. The contents are untrusted, so every method may fail with CORRUPTION. Not
// thread-safe.
class SnapshotStore {
 public:
  // Whether Open needs the snapshot's file at this relative path.
  static bool NeedsFile(std::string_view path) {
    return path.starts_with("store/") && !path.starts_with("store/OPTIONS-");
  }

  // Opens the snapshot in `dir` and checks that its descriptor matches `expected`. Modifies `dir`.
  static StatusOr<std::unique_ptr<SnapshotStore>> Open(
      const std::string& dir, const ShardDescriptor& expected,
      std::shared_ptr<storage::SharedResources> resources);
  ~SnapshotStore();

  // Validates the points' ids, numbers, payloads and vectors, and removes the indexes whose files
  // are invalid. Then durably removes the state that applies only to the original shard: the
  // minimum metadata version for requests (model/fence.h), the sessions that deduplicate retried
  // writes, and its part in reshardings. Keeps the applied Raft log index, because the stored
  // versions of points and id sets are log indexes, and later writes must get higher ones.
  //
  // Calls `on_progress` regularly, from several threads, and stops if that returns an error.
  Status PrepareForImport(
      Runtime* runtime, const std::function<Status()>& on_progress = [] { return OkStatus(); });
  // For a snapshot that this node has written, and that therefore needs no validation. Durably
  // removes the sessions and the shard's part in reshardings, and keeps all else.
  Status PrepareForClone();

 private:
  SnapshotStore(std::string dir, std::unique_ptr<Store> store);
  // Fails if a point id is outside the shard's hash range, or if the number of records differs from
  // the point count saved in the store.
  Status ForEachRecord(
      const std::function<Status(PointId, std::string_view key, const RecordView&)>& visit) const;

  const std::string dir_;
  const std::unique_ptr<Store> store_;
};

}  // namespace vectron::shard
