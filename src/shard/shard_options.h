#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/memory_governor.h"
#include "base/runtime.h"
#include "base/scheduler.h"
#include "index/common/effort.h"
#include "index/common/page_cache.h"
#include "model/cluster_version.h"
#include "shard/store/shard_descriptor.h"
#include "storage/shared_resources.h"

namespace vectron::shard {

inline constexpr std::chrono::milliseconds kDefaultUnindexedScanMax{20};

struct ShardOptions {
  ShardId shard;
  std::string dir;  // Owned by the shard. Created if missing; the parent must exist.
  // Set if the Raft log shows that the shard already existed. Open then creates nothing and reports
  // missing files as CORRUPTION.
  bool must_exist = false;
  // The Raft log has no entries up to this one. Open reports a store without it as CORRUPTION.
  LogIndex truncated_index;
  // The vector fields and hash range of a new shard. Ignored if `dir` already holds a descriptor.
  ShardDescriptor descriptor;
  // Set for a replica that joins an existing group. It starts uninitialized and reads its
  // descriptor from the log or a snapshot.
  bool is_joining = false;
  // Nonzero for the target of a resharding (model/resharding.h). A new shard is then filling, and
  // has applied its log up to this index.
  LogIndex start_index;
  // If set, a new shard starts from the snapshot in this directory (maintenance/clone_seed.h).
  std::string seed_dir;
  // Lets Close leave the shard unloaded, and Open keep it so until it is used (ADR 91).
  bool opens_on_demand = false;
  // A shard whose indexes take this much memory is *large*. They are loaded in the background,
  // whereas smaller ones are loaded by the read that needs them. An index is replaced by a smaller
  // kind only if that saves a quarter of this size, and it needs no reservation below a sixteenth.
  uint64_t large_index_bytes = 16 << 20;

  // Maximum time a search should spend scanning unindexed vectors. See IndexingBacklog.
  std::chrono::microseconds unindexed_scan_max = kDefaultUnindexedScanMax;
  // Shard::Tick starts a periodic index checkpoint when all of these conditions hold:
  // - The last checkpoint is at least `checkpoint_interval` old.
  // - At least `checkpoint_changed_min` vectors have changed since the last checkpoint.
  // - At least `checkpoint_changed_fraction` of all vectors have changed. (Rewriting the whole
  //   index costs more than replaying a few changes after a restart.)
  // A backlog of unindexed vectors postpones the checkpoint by up to `checkpoint_wait_max`, or by
  // up to five times that if the backlog is shrinking. CheckpointPolicy has the other triggers.
  // Postings go to a file once those of `checkpoint_changed_min` points are only in memory.
  std::chrono::milliseconds checkpoint_interval{120'000};
  double checkpoint_changed_fraction = 0.25;
  uint64_t checkpoint_changed_min = 20'000;
  std::chrono::milliseconds checkpoint_wait_max{120'000};
  uint64_t checkpoint_bytes_per_second_max = 0;  // 0 means unlimited.
  // When applying log entries, the shard yields the thread after this many scan bytes (see
  // shard/apply/scan_bytes.h). Otherwise, a backlog of expensive writes would block other shards, a
  // checkpoint, the shard's removal or a shutdown.
  uint64_t scan_bytes_before_yield = 32 << 20;
  // RocksDB memtable size of the column family that holds vectors. Other column families use less.
  size_t write_buffer_bytes = 24 << 20;
};

// Result size limits and search parameters for one read. The CPU limit and the deadline are not set
// here. They come from the current request's Budget (base/budget.h).
struct ReadLimits {
  // Maximum total size of the returned records, as measured by ContentBytes.
  size_t bytes_max = std::numeric_limits<size_t>::max();
  // Lets a single record exceed bytes_max, since the client cannot request less.
  bool allow_one_oversized_record = true;
  // When scrolling (paginating) in id order, a page ends once its records use this much memory.
  size_t page_memory_bytes_max = std::numeric_limits<size_t>::max();
  // The effort of a search. If absent, it follows from the query and the shard's descriptor.
  std::optional<index::Effort> effort = std::nullopt;
  // Number of shards of the collection (>= 1). See index::SearchOptions::shard_count.
  uint32_t shard_count = 1;
  // If not empty, the read sees only this tenant's points and id sets. The ids of a Get and the
  // cursors must be qualified anyway.
  std::string_view tenant = {};
};

using index::PageCache;

// Dependencies of a shard. The objects behind the raw pointers must outlive the shard.
struct ShardEnvironment {
  Runtime* runtime = nullptr;
  std::shared_ptr<storage::SharedResources> resources;
  std::shared_ptr<Scheduler> scheduler;
  MemoryGovernor* memory = nullptr;  // Null means unlimited.
  // See index::IndexContext. The first is required.
  std::shared_ptr<PageCache> pages = nullptr;
  std::shared_ptr<PageCache> elastic_pages = nullptr;
  std::shared_ptr<const std::atomic<ClusterVersion>> cluster_version = nullptr;
};

}  // namespace vectron::shard
