#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "model/point.h"
#include "vectron/model/settings.pb.h"

namespace vectron::shard {

class Store;

// One step of the search for a shard's expired points.
struct ExpiryScan {
  std::vector<PointId> expired;
  LogIndex read_index;                // The state that was read.
  int64_t next_expiry_s = INT64_MAX;  // The earliest expiry among the other points that were read.
  std::optional<PointId> next;        // Where to continue, unless all points have been read.
};

// Reads a limited number of points, starting at `from`. Times are in seconds since the Unix epoch.
// If the rule's field has several datetimes, the latest counts. A point without one never expires.
StatusOr<ExpiryScan> ScanForExpired(const Store& store, const model::Expiry& rule, int64_t now_s,
                                    const PointId& from);

}  // namespace vectron::shard
