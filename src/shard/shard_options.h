#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/ids.h"
#include "base/memory_limit.h"
#include "base/thread_pool.h"
#include "shard/shard_descriptor.h"
#include "storage/shared_resources.h"

namespace vectron::shard {

struct ShardOptions {
  ShardId shard;
  std::string dir;  // Owned by the shard. Created if missing; the parent must exist.
  // Set if the Raft log shows that the shard already existed. Open then creates nothing and reports
  // missing files as CORRUPTION.
  bool must_exist = false;
  // Descriptor for the shard's initial replicas. Ignored if the store already has one.
  ShardDescriptor descriptor;
  // Set for a replica that joins an existing group. It starts uninitialized and reads its
  // descriptor from the log or a snapshot. `descriptor` is then the fallback for old log entries
  // that have none.
  bool is_joining = false;

  // Maximum time a search should spend scanning unindexed vectors. See IndexingBacklog.
  std::chrono::microseconds unindexed_scan_max{5000};
  // Shard::Tick starts an index checkpoint when the last one is `checkpoint_interval` old and the
  // number of changed vectors is at least `checkpoint_changed_min` and at least
  // `checkpoint_changed_fraction` of all vectors. (A checkpoint writes all vectors, whereas
  // replaying a change is cheap.) The checkpoint is delayed until the unindexed vectors are in the
  // HNSW graph, but by at most `checkpoint_wait_max` if their number is not decreasing. See
  // CheckpointPolicy.
  std::chrono::milliseconds checkpoint_interval{120'000};
  double checkpoint_changed_fraction = 0.25;
  uint64_t checkpoint_changed_min = 20'000;
  std::chrono::milliseconds checkpoint_wait_max{120'000};
  uint64_t checkpoint_bytes_per_second_max = 0;  // 0 means unlimited.
  // Apply yields between entries after this many work units (base/budget.h), so that a backlog of
  // expensive writes does not block other shards, a checkpoint, the shard's removal or a shutdown.
  uint64_t apply_yield_work = 250'000'000;
  size_t write_buffer_bytes = 24 << 20;  // For the vectors column family. The others use less.
};

// Limits on the size of a read's result. The work limit, deadline and cancellation come from the
// Budget of the request that the calling thread is executing (base/budget.h).
struct ReadLimits {
  // Maximum total ContentBytes of the records.
  size_t bytes_max = std::numeric_limits<size_t>::max();
  // Lets a single record exceed bytes_max, since the client cannot request less.
  bool allow_one_oversized = true;
  // A scroll page in id order ends once the total MemoryBytes of its records reaches this limit.
  size_t page_memory_bytes_max = std::numeric_limits<size_t>::max();
  // Default ef for searches that specify none. 0 means the value in the shard's descriptor.
  uint32_t ef = 0;
  // Number of shards of the collection (>= 1). See index::SearchOptions::shard_count.
  uint32_t shard_count = 1;
};

// Dependencies of a shard. They are not owned and must outlive it.
struct ShardEnvironment {
  const Clock* clock = nullptr;
  std::shared_ptr<storage::SharedResources> resources;
  // Runs flushes and checkpoints at background priority.
  ThreadPool* background = nullptr;
  // Runs tasks that reads and writes may wait for. It has normal priority because background
  // threads starve on a busy machine. If null, `background` is used.
  ThreadPool* foreground = nullptr;
  MemoryLimit* memory = nullptr;  // Null means unlimited.
};

}  // namespace vectron::shard
