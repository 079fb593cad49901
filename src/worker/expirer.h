#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>

#include "base/mutex.h"
#include "base/periodic_task.h"
#include "base/runtime.h"
#include "cluster/worker_api.h"
#include "consensus/host.h"
#include "shard/maintenance/expiry_scan.h"
#include "worker/cluster_time.h"
#include "worker/log_ages.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Deletes the expired points of the shards that this node leads (ADR 83). It scans a shard's
// records, and deletes through the log like a client, skipping points that were written since.
//
// A point expires by the ClusterTime. Under a rule without a field, it also expires once this
// replica has had it for the time to live, which needs no wall clock.
//
// A shard is scanned only if a point may have expired, so an idle shard costs nothing and its Raft
// group stays in hibernation. The pause after a scan is kPausePerScanTime times what it took.
//
// Runs on its own thread, at background priority.
class Expirer {
 public:
  static constexpr int kPausePerScanTime = 30;

  // Not owned.
  struct Environment {
    Runtime* runtime = nullptr;
    consensus::Host* host = nullptr;
    const ShardTable* table = nullptr;
    const ClusterTime* time = nullptr;
    cluster::WorkerApi* worker = nullptr;
  };

  explicit Expirer(const Environment& environment);
  // Waits for the current step of a scan.
  ~Expirer() { is_stopping_ = true; }

  // As of the shard's last scan. See shard::ExpiryScan. Thread-safe.
  uint64_t UnreadableTimeCount(ShardId shard) const;

 private:
  // What the last complete scan of a shard has found.
  struct Finding {
    model::Expiry rule;
    LogIndex read_index;
    shard::ExpiryCutoff next_cutoff;
    uint64_t unreadable_time_count = 0;
    TimePoint pause_end;
  };
  struct ReplicaState {
    LogAges ages;
    std::optional<Finding> finding;
  };

  void Run();
  shard::ExpiryCutoff CutoffOf(const HostedShard& hosted, LogAges* ages) const;
  bool IsDue(const HostedShard& hosted, const std::optional<Finding>& last,
             const shard::ExpiryCutoff& cutoff) const;
  StatusOr<Finding> Expire(const HostedShard& hosted, const shard::ExpiryCutoff& cutoff);
  Status Delete(const HostedShard& hosted, std::vector<PointId> ids, LogIndex read_index);

  const Environment environment_;
  std::atomic<bool> is_stopping_{false};
  // By replica, because a shard's next replica can have another log after an unsafe recovery.
  std::map<ReplicaId, ReplicaState> replicas_;
  mutable Mutex mutex_;
  std::map<ShardId, uint64_t> unreadable_time_counts_ ABSL_GUARDED_BY(mutex_);
  PeriodicTask task_;  // Last, because it uses the other members.
};

// Counts the shard's points that `rule` may delete at once, erring on the high side. Reads all
// points, and charges the work.
StatusOr<uint64_t> CountExpired(const shard::Shard& shard, const model::Expiry& rule,
                                const ClusterTime& time);

}  // namespace vectron::worker
