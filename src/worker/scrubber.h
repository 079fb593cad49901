#pragma once

#include <atomic>
#include <map>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/scheduler.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Verifies the checksums of all shards' files (Shard::Scrub), one shard at a time. Each shard is
// scrubbed soon after it starts serving and then at long intervals. The work is rate-limited and
// runs one chunk at a time at background priority. Progress is not preserved across restarts.
//
// Tick must be called by one thread; the other methods are thread-safe. The scheduler
// must be stopped before this object is destroyed.
class Scrubber {
 public:
  struct Options {
    uint64_t bytes_per_second_max = 32 << 20;  // Total for all shards.
    Duration first_delay = std::chrono::seconds(10);
    Duration interval = std::chrono::hours(24);  // Between the starts of a shard's passes.
  };
  struct Stats {
    uint64_t read_bytes = 0;
    uint64_t pass_count = 0;     // Completed passes over a shard.
    uint64_t failure_count = 0;  // Chunks that were unreadable or corrupt.
    // Time since a shard's last completed pass, as the maximum over all shards. Shards without a
    // completed pass are ignored.
    std::chrono::seconds oldest_pass_age{0};
  };

  Scrubber(const Options& options, const ShardTable* table, Scheduler* scheduler,
           const Clock* clock)
      : options_(options), table_(table), scheduler_(scheduler), clock_(clock) {}

  // Scrubs the next chunk if a shard is due. Call about once a second.
  void Tick();
  Stats GetStats() const;

 private:
  struct Schedule {
    TimePoint due;
    TimePoint pass_start;
    bool is_in_progress = false;
    std::optional<TimePoint> last_completed;
  };

  // Synchronizes schedules_ with table_. Returns the shard to scrub next, or null.
  HostedShardPtr PickNextShard(TimePoint now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ScrubChunk(const HostedShardPtr& hosted, uint64_t bytes_max);

  const Options options_;
  const ShardTable* const table_;
  Scheduler* const scheduler_;
  const Clock* const clock_;

  mutable Mutex mutex_;
  bool is_reading_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<TimePoint> last_tick_ ABSL_GUARDED_BY(mutex_);
  std::map<ShardId, Schedule> schedules_ ABSL_GUARDED_BY(mutex_);
  Stats stats_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::worker
