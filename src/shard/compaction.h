#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <span>

#include "shard/shard.h"

namespace vectron::shard {

// One compaction of one replica (ADR 54): removes all that was deleted or overwritten before Run
// from the index, its checkpoint and the store. Reads and writes continue meanwhile.
//
// The caller calls Run, removes the log up to index(), and then calls Commit. A crash before
// Commit leaves the garbage counted, so the compaction is repeated.
//
// Not thread-safe. At most one per shard at a time.
class Compaction {
 public:
  // Both must outlive it. Any thread may set `cancelled`.
  Compaction(Shard* shard, std::atomic<bool>* cancelled);

  // Takes time in proportion to the shard's size. CANCELLED; DISK_FULL if there is no room for a
  // copy of the live data; UNAVAILABLE during a replay or if a snapshot replaces the state.
  Status Run();
  // After Run: the last entry that it covers. The shard is durable at least up to here.
  LogIndex index() const { return index_; }
  // Subtracts what was removed from Shard::garbage().
  Status Commit();

 private:
  Status Begin();
  Status PurgeIndex();
  Status DefragmentIndex(size_t vector);
  Status Relocate(size_t vector, std::span<const PointId> ids);
  Status RelocateOne(size_t vector, const PointId& id, FieldColumns* columns);
  Status PurgeStore();
  Status CheckActive() const;
  Status WaitUntil(const std::function<StatusOr<bool>()>& condition);

  Shard& shard_;
  const std::shared_ptr<Shard::State> state_;
  std::atomic<bool>* const cancelled_;
  // As of Begin.
  LogIndex index_;
  uint64_t store_sequence_ = 0;
  Garbage garbage_;
};

}  // namespace vectron::shard
