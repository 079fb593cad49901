#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "cluster/placement_api.h"
#include "placement/cluster_view.h"

// Decides, without side effects, for how long dropped collections are kept (ADR 107). To *purge*
// one is to remove its replicas, after which it cannot be undeleted.

namespace vectron::placement {

// The number of dropped collections that are kept. Beyond it, the smallest of the older half is
// purged, so a test suite that drops thousands does not displace a large one.
inline constexpr size_t kDroppedCollectionsMax = 100;
// Dropped collections give way on a node that has less free disk than this, beyond its reserve.
inline constexpr uint64_t kDiskBytesBesideDroppedMin = uint64_t{1} << 30;

// Returns the record with which `collection` is kept if it is dropped at `time_ms`, or nullopt if
// one of its nodes is short of disk space.
std::optional<cluster::DroppedCollection::Record> PlanKeeping(
    const cluster::CollectionInfo& collection, const ClusterView& view, int64_t time_ms);

struct PlannedPurge {
  const cluster::CollectionInfo* collection = nullptr;
  std::string reason;  // Why it is purged early. Empty if its time is up.
};
// Returns the collections to purge now. The time is up for those dropped until `cutoff_ms`.
std::vector<PlannedPurge> PlanPurges(const ClusterView& view, std::optional<int64_t> cutoff_ms);

// Fills in `status.dropped_collections`.
void ListDropped(const Catalog& catalog, std::chrono::milliseconds retention,
                 cluster::ClusterStatus* status);

}  // namespace vectron::placement
