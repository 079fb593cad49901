#pragma once

#include <absl/container/flat_hash_set.h>

#include <atomic>
#include <chrono>
#include <memory>
#include <span>
#include <string>

#include "base/callback.h"
#include "base/clock.h"
#include "base/disk_space.h"
#include "base/error.h"
#include "base/ids.h"
#include "base/memory_governor.h"
#include "base/mutex.h"
#include "base/timer_queue.h"

namespace vectron::worker {

// Admission control for writes. It runs before a write is proposed, because a write cannot be
// rejected for lack of resources once it is in the Raft log. Rejects writes while the disk is
// nearly full. Also limits a shard's unindexed vectors, which every search must scan by brute
// force. There are two levels:
// - Above a target, inserts wait for indexing to catch up, but only for a while. This slows a load
//   to the speed of indexing and never fails a write. The target is low only while the shard is
//   searched, or memory is getting short.
// - If the backlog grows anyway, inserts are delayed as it nears a limit, and rejected at the
//   limit.
//
// Thread-safe.
class AdmissionControl {
 public:
  struct Options {
    std::string dir;  // Any directory on the monitored file system.
    uint64_t disk_reserve_bytes = 0;
    std::chrono::milliseconds delay_max{250};
    // Scanning this many vectors costs about as much as a few graph searches, and a batch of this
    // size is cheap to index (ADR 78).
    uint64_t unindexed_count_target = 32'768;
    size_t delayed_count_max = 1024;
    size_t delayed_bytes_max = 256 << 20;
    const MemoryGovernor* memory = nullptr;  // Null means unlimited.
  };

  // `timers` and `clock` must outlive this object.
  AdmissionControl(Options options, TimerQueue* timers, const Clock* clock);

  // Measures the free disk space. Call about once a second.
  void RefreshDiskSpace();
  uint64_t disk_free_bytes() const { return disk_space_.free_bytes(); }

  // Returns DISK_FULL if there is not enough free space for this kind of write.
  Status CheckDiskSpace(DiskSpaceUse use) const { return disk_space_.Check(use); }

  // Returns the delay for an insert. `backlog` is the shard's number of unindexed vectors divided
  // by the limit (IndexingBacklog::scan_fraction). The delay is zero up to a backlog of 0.5 and
  // then grows linearly to delay_max. Returns OVERLOADED if the backlog is at least 1, or if the
  // delay would exceed `deadline`.
  StatusOr<Duration> ComputeWriteDelay(double backlog, Deadline deadline) const;

  // Replaces the set of shards that are being searched, on this node or another.
  void SetSearchedShards(std::span<const ShardId> shards);
  // Returns whether a shard with this backlog is above the low target. `unindexed_count` is
  // IndexingBacklog::vector_count.
  bool IsIndexingBehind(uint64_t unindexed_count, double backlog) const;
  // Returns whether inserts into the shard should wait for indexing.
  bool ShouldWait(ShardId shard, uint64_t unindexed_count, double backlog) const;

  // Returns the time until which an insert of `point_count` points may wait for indexing. Small
  // writes hardly wait, so a load does not stall other clients.
  TimePoint ComputeWaitEnd(size_t point_count, Deadline deadline) const;
  // Returns how long an insert should wait before it asks ShouldWait again, or zero at `wait_end`.
  Duration ComputeWait(TimePoint wait_end) const;

  // Runs `write` after `delay`, or drops it at shutdown. Returns OVERLOADED, without running it, if
  // too many writes are already delayed.
  Status RunLater(Duration delay, size_t bytes, std::function<void()> write);

  size_t delayed_count() const { return delayed_count_.load(std::memory_order_relaxed); }

 private:
  // Subtracts a delayed write from delayed_count_ and delayed_bytes_ when it runs or is dropped.
  struct Reservation;

  const Options options_;
  TimerQueue* const timers_;
  const Clock* const clock_;
  DiskSpaceGuard disk_space_;
  std::atomic<size_t> delayed_count_{0};
  std::atomic<size_t> delayed_bytes_{0};
  mutable Mutex mutex_;
  absl::flat_hash_set<ShardId> searched_shards_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::worker
