#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/error.h"
#include "model/point.h"
#include "shard/shard_descriptor.h"
#include "storage/shared_resources.h"

namespace vectron::shard {

class Store;
struct RecordView;

// The store of a snapshot (Shard::SaveSnapshot) that comes from a backup. Its contents are
// untrusted, so every method may fail with CORRUPTION. Not thread-safe.
class SnapshotStore {
 public:
  // Whether Open needs the snapshot's file at this relative path.
  static bool NeedsFile(std::string_view path) { return path.starts_with("store/"); }

  // Opens the snapshot in `dir` and checks that its descriptor matches `expected`. Modifies `dir`.
  static StatusOr<std::unique_ptr<SnapshotStore>> Open(
      const std::string& dir, const ShardDescriptor& expected,
      std::shared_ptr<storage::SharedResources> resources);
  ~SnapshotStore();

  // Checks the points' ids, payloads and vectors, and then durably removes the fence
  // (model/fence.h) and the write sessions, which have no meaning in another shard. The applied log
  // index is kept, because point versions and id set generations are log indexes.
  Status PrepareForImport();

  // The ForEach methods stop at the first error that a callback returns.
  Status ForEachPoint(const std::function<Status(Point)>& visit) const;
  // Calls `visit_set` for each id set, followed by `visit_id` for each of its ids.
  Status ForEachIdSet(const std::function<Status(const std::string& name)>& visit_set,
                      const std::function<Status(PointId)>& visit_id) const;

 private:
  explicit SnapshotStore(std::unique_ptr<Store> store);
  // Fails unless the ids are in the shard's range and their count matches the store's state.
  Status ForEachRecord(
      const std::function<Status(PointId, std::string_view key, const RecordView&)>& visit) const;

  const std::unique_ptr<Store> store_;
};

}  // namespace vectron::shard
