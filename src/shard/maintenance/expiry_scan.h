#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "model/point.h"
#include "vectron/model/settings.pb.h"

namespace vectron::shard {

class Shard;

// Says which points have expired.
struct ExpiryCutoff {
  // Those whose last write, or whose time in the rule's field, is no later than this. In seconds
  // since the Unix epoch.
  int64_t time_s = INT64_MIN;
  LogIndex index = {};  // And those whose last write is no later in the log than this.
};

// One step of the search for a shard's expired points.
struct ExpiryScan {
  std::vector<PointId> expired;
  LogIndex read_index;  // The state that was read.
  // None of the other points that were read expires until a part of the cutoff reaches this.
  ExpiryCutoff next_cutoff = {INT64_MAX, LogIndex(UINT64_MAX)};
  uint64_t unreadable_time_count = 0;  // Points whose field has a value, but no time.
  std::optional<PointId> next;         // Where to continue, unless all points have been read.
};

// Reads a limited number of points, starting at `from`, and charges the work. If the rule's field
// has several times, the latest counts. A point without one never expires.
StatusOr<ExpiryScan> ScanForExpired(const Shard& shard, const model::Expiry& rule,
                                    const ExpiryCutoff& cutoff, const PointId& from);

}  // namespace vectron::shard
