#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/runtime.h"
#include "shard/shard.h"

namespace vectron::shard {

// One compaction of one shard replica (docs/adr/0054-compaction-of-deleted-data.md). It physically
// removes the garbage: all data that was deleted or overwritten before Run was called. The garbage
// is removed from the vector index, the index checkpoint and the RocksDB store. Reads and writes
// continue meanwhile.
//
// The caller calls Run, purges the Raft log up to index(), and then calls Commit. Only Commit
// lowers the shard's garbage counters, so a compaction that is interrupted by a crash is repeated.
//
// Not thread-safe. At most one compaction may run per shard.
class Compaction {
 public:
  // Both pointers must outlive this object. Any thread may set `cancelled`. If `is_erasure` is set,
  // garbage in the change log (model/change_feed.h) is removed too, at the cost of slow readers.
  Compaction(Shard* shard, std::atomic<bool>* cancelled, bool is_erasure = false);

  // Takes time proportional to the shard's size. Pinned views keep garbage, so it waits up to
  // `view_wait_max` for their leases to end, and then drops them. Returns:
  // - CANCELLED if `cancelled` is set.
  // - DISK_FULL if there is too little free space to rewrite the next batch of RocksDB files.
  // - UNAVAILABLE if the replica restores a Raft snapshot during the compaction.
  Status Run(Duration view_wait_max = {});
  // The index of the last log entry that the compaction covers. Valid after Run. The shard is
  // durable at least up to this index.
  LogIndex index() const { return log_index_; }
  // Subtracts the purged garbage from the counters in Shard::garbage().
  Status Commit();

 private:
  Status Begin();
  Status EraseImages();
  Status PurgeIndexes();
  Status Relocate(size_t field_number, std::span<const uint64_t> numbers);
  Status PurgeStore(Duration view_wait_max);
  // Removes those from `old_index_files_` that are gone or still belong to an index.
  Status ForgetDeletedIndexFiles();
  Runtime& runtime() const;
  Status CheckActive() const;
  Status WaitUntil(const std::function<StatusOr<bool>()>& condition);

  Shard& shard_;
  std::shared_ptr<ShardState> state_;  // Set by Run.
  std::atomic<bool>* const cancelled_;
  const bool is_erasure_;
  std::vector<std::string> old_index_files_;
  // Captured by Begin.
  LogIndex log_index_;
  uint64_t store_sequence_ = 0;
  GarbageStats garbage_;
};

}  // namespace vectron::shard
