#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>

#include "base/periodic_task.h"
#include "base/runtime.h"
#include "cluster/worker_api.h"
#include "consensus/host.h"
#include "worker/cluster_time.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Deletes the expired points of the shards that this node leads (ADR 83). It scans a shard's
// records, and deletes through the log like a client, skipping points that were written since.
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

 private:
  // What the last complete scan of a shard has found.
  struct Finding {
    model::Expiry rule;
    LogIndex read_index;
    int64_t next_expiry_s = INT64_MAX;
    TimePoint pause_end;
  };

  void Run();
  bool IsDue(const HostedShard& hosted, int64_t now_s) const;
  StatusOr<Finding> Expire(const HostedShard& hosted, int64_t now_s);
  Status Delete(const HostedShard& hosted, std::vector<PointId> ids, LogIndex read_index);

  const Environment environment_;
  std::atomic<bool> is_stopping_{false};
  std::map<ShardId, Finding> findings_;
  PeriodicTask task_;  // Last, because it uses the other members.
};

}  // namespace vectron::worker
