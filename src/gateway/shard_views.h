#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "base/error.h"
#include "base/mutex.h"
#include "cluster/placement_api.h"
#include "model/view_lease.h"

namespace vectron::gateway {

// The one view of each shard that all reads of a request use (model/view_lease.h). A shard's first
// response determines it. Thread-safe.
class ShardViews {
 public:
  struct View {
    LogIndex index;
    NodeId node;  // Whose replica has pinned it.
  };

  explicit ShardViews(ViewLease lease = ViewLease::kShort) : lease_(lease) {}

  ViewLease lease() const;
  // Returns nullopt if the shard has not responded yet.
  std::optional<View> Find(const cluster::ShardInfo& shard) const;
  // Takes the view from which a shard has responded. Returns ViewLostError if the request has seen
  // any of its points in another view, or in a shard that a split or merge has replaced.
  Status Record(const cluster::ShardInfo& shard, const View& view);

  // Returns whether a request that ended with `status` should run again from its start, and forgets
  // the views if so. No read may be in flight.
  bool RestartAfter(const Status& status);

 private:
  struct Entry {
    ShardId shard;
    HashRange range;
    View view;
  };

  mutable Mutex mutex_;
  ViewLease lease_ ABSL_GUARDED_BY(mutex_);
  int restart_count_ ABSL_GUARDED_BY(mutex_) = 0;
  // By collection and HashRange::last. The ranges of a collection do not overlap.
  std::map<std::pair<CollectionId, uint64_t>, Entry> entries_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::gateway
