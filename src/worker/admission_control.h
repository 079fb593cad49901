#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <string>

#include "base/callback.h"
#include "base/clock.h"
#include "base/disk_space.h"
#include "base/error.h"
#include "base/mutex.h"
#include "base/timer_queue.h"

namespace vectron::worker {

// Admission control for writes. It runs before a write is proposed, because a write cannot be
// rejected for lack of resources once it is in the Raft log. Rejects writes while the disk is
// nearly full. Also limits a shard's unindexed vectors, which every search must scan by brute
// force: inserts are delayed as the shard nears that limit, and rejected at the limit. Thread-safe.
class AdmissionControl {
 public:
  struct Options {
    std::string dir;  // Any directory on the monitored file system.
    uint64_t disk_reserve_bytes = 0;
    std::chrono::milliseconds delay_max{250};
    size_t delayed_count_max = 1024;
    size_t delayed_bytes_max = 256 << 20;
  };

  // `timers` and `clock` must outlive this object.
  AdmissionControl(Options options, TimerQueue* timers, const Clock* clock);

  // Measures the free disk space. Call about once a second.
  void RefreshDiskSpace();
  uint64_t disk_free_bytes() const { return disk_space_.free_bytes(); }

  // Returns DISK_FULL if there is not enough free space for this kind of write.
  Status CheckDiskSpace(DiskSpaceUse use) const { return disk_space_.Check(use); }

  // Returns the delay for an insert. `backlog` is the shard's number of unindexed vectors divided
  // by the limit (Shard::IndexingBacklog). The delay is zero up to a backlog of 0.5 and then grows
  // linearly to delay_max. Returns OVERLOADED if the backlog is at least 1, or if the delay would
  // exceed `deadline`.
  StatusOr<Duration> ComputeWriteDelay(double backlog, Deadline deadline) const;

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
};

}  // namespace vectron::worker
