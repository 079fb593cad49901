#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <span>

#include "shard/shard.h"

namespace vectron::shard {

class PayloadIndexes;

// One compaction of one replica (ADR 54). Purges the index, its checkpoint and the store of all
// data that was deleted or overwritten before Run was called. Reads and writes continue meanwhile.
//
// The caller calls Run, purges the log up to index(), and then calls Commit. After a crash before
// Commit, the garbage is still counted, so the compaction is repeated.
//
// Not thread-safe. At most one compaction may run per shard.
class Compaction {
 public:
  // Both arguments must outlive this object. Any thread may set `cancelled`.
  Compaction(Shard* shard, std::atomic<bool>* cancelled);

  // Takes time proportional to the shard's size. Returns CANCELLED if cancelled, DISK_FULL if there
  // is no space for one step (see Database::PurgeDeletedValues), and UNAVAILABLE during log replay
  // or if a snapshot replaces the state.
  Status Run();
  // The index of the last log entry that the compaction covers. Valid after Run. The shard is
  // durable at least up to this index.
  LogIndex index() const { return log_index_; }
  // Subtracts the purged garbage from the counters in Shard::garbage().
  Status Commit();

 private:
  Compaction(const Shard::CompactionDependencies& dependencies, std::atomic<bool>* cancelled);

  Status Begin();
  Status PurgeIndex();
  Status DefragmentIndex(size_t field_number);
  Status Relocate(size_t field_number, std::span<const PointId> ids);
  Status RelocateOne(size_t field_number, const PointId& id, PayloadIndexes* payload_indexes);
  Status PurgeStore();
  // See Shard::DoIndexWork.
  bool DoIndexWork(size_t count_max);
  Status CheckActive() const;
  Status WaitUntil(const std::function<StatusOr<bool>()>& condition);

  const StateHolder& states_;
  Checkpointer& checkpointer_;
  const MemoryLimit* const memory_;  // Null means unlimited.
  const std::shared_ptr<ShardState> state_;
  std::atomic<bool>* const cancelled_;
  // Captured by Begin.
  LogIndex log_index_;
  uint64_t store_sequence_ = 0;
  GarbageStats garbage_;
};

}  // namespace vectron::shard
