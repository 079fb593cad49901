#pragma once

#include <cstddef>

#include "base/clock.h"
#include "base/metrics.h"
#include "placement/catalog.h"
#include "placement/cluster_view.h"
#include "placement/divergence.h"
#include "placement/liveness.h"
#include "placement/scheduler.h"

namespace vectron::placement {

// The gauges that a member of the placement driver exports at /metrics. Gauges derived from
// heartbeats are 0 on followers. Thread-safe. The registry must outlive this object.
class PlacementMetrics {
 public:
  explicit PlacementMetrics(MetricsRegistry* registry);

  // Call periodically. `watcher_count` is the number of calls waiting for a newer cluster map.
  // `liveness` is null unless this member is the leader.
  void Update(const Catalog& catalog, size_t watcher_count, const Liveness* liveness,
              TimePoint now);
  // Call on the leader after each scheduler run. `lag` is the longest time for which any shard
  // replica has been missing a log entry that the shard's leader has applied.
  void UpdateShards(const ClusterView& view, const Plan& plan, Duration lag,
                    const Divergence& divergence);
  // Call on the leader. `is_clock_distrusted` is from Timekeeper::IsPaused.
  void UpdateExpiry(const Catalog& catalog, bool is_clock_distrusted);

 private:
  prometheus::Gauge& is_leader_;
  prometheus::Gauge& map_version_;
  prometheus::Gauge& collections_;
  prometheus::Gauge& workers_;
  prometheus::Gauge& workers_alive_;
  prometheus::Gauge& watchers_;
  prometheus::Gauge& shards_leaderless_;
  prometheus::Gauge& replicas_missing_;
  prometheus::Gauge& lag_seconds_;
  prometheus::Gauge& membership_changes_in_progress_;
  prometheus::Gauge& shards_;
  prometheus::Gauge& read_replicas_;
  prometheus::Gauge& reshardings_;
  prometheus::Gauge& reshardings_blocked_;
  prometheus::Gauge& shards_diverged_;
  prometheus::Gauge& expiry_paused_;
};

}  // namespace vectron::placement
