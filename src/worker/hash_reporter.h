#pragma once

#include <chrono>
#include <map>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "cluster/placement_api.h"
#include "consensus/host.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Gives the placement driver what it needs to compare the replicas of each shard (ADR 95): hashes
// at log indexes for which the other replicas report theirs too. The replicas of an idle shard all
// stop at the same index. For a busy shard, the leader appends a marker, at which each replica
// records its hash. Thread-safe. The pointees must outlive this object.
class HashReporter {
 public:
  static constexpr std::chrono::seconds kMarkerPeriod{10};

  HashReporter(const Clock* clock, consensus::Host* host, const ShardTable* table)
      : clock_(*clock), host_(*host), table_(*table) {}

  // Appends the markers that are due. Call about once a second.
  void Tick();
  // Takes the result of VerifyShard.
  void OnVerified(ReplicaId replica, const Status& status);
  void AddHashes(const HostedShard& hosted, cluster::ReplicaReport* report) const;

 private:
  struct Replica {
    LogIndex applied;  // At the last tick.
    TimePoint next_marker;
    bool has_failed_verification = false;
  };

  // Updates replicas_, and returns the shards that have changed and are due for a marker.
  std::vector<HostedShardPtr> TakeDueShards();

  const Clock& clock_;
  consensus::Host& host_;
  const ShardTable& table_;

  mutable Mutex mutex_;
  std::map<ReplicaId, Replica> replicas_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::worker
