#pragma once

#include <cstdint>
#include <string>

#include "base/clock.h"
#include "base/error.h"
#include "base/ids.h"
#include "base/memory_limit.h"
#include "base/thread_pool.h"
#include "model/payload/filter_ref.h"
#include "shard/background_runner.h"
#include "shard/shard_options.h"
#include "shard/state_holder.h"

namespace vectron::shard {

struct FilterContext;
struct ShardState;

// Creates a shard's PayloadIndexes objects and builds their columns. A column is the in-memory
// index of one payload field. It is built on demand when a filtered read needs it, or in the
// background when a user has declared an index on the field. Writes continue during a build, and
// Shard::Apply keeps the finished columns up to date. The indexes and the build status are stored
// in ShardState, so that a snapshot restore replaces them together with the data.
//
// Invariants: at most one build runs per PayloadIndexes. A column is installed only under the apply
// mutex (which blocks writes), after the column has caught up with all applied log entries.
//
// Thread-safe. The apply mutex is held to create the indexes, to create a read view and for the
// final catch-up of a build. Lock order: the apply mutex, then the PayloadIndexCache.
class PayloadIndexer {
 public:
  // `states` and `background` must outlive this object. Stop `background` before destroying this
  // object.
  PayloadIndexer(ShardId shard_id, const ShardEnvironment& environment, const StateHolder* states,
                 BackgroundRunner* background);

  // Takes a read view (a consistent snapshot of the shard) and builds any missing columns that the
  // filter needs. A build scans all points. Does nothing if the shard cannot serve reads yet. The
  // caller must not hold an epoch guard, because this method may wait for writes, which may
  // wait for that guard to be released.
  Status PrepareFilterContext(FilterContext* filter_context) const;

  // See the methods of the same names in Shard.
  void SyncPayloadIndexes(const FilterRef& filter);
  bool HasPayloadIndexes(const FilterRef& filter) const;
  uint64_t CountUnindexedPayloads(const FilterRef& filter) const;

 private:
  Status Declare(const FilterRef& filter, FilterContext* filter_context) const;
  Status AcquireReadView(ShardState& state, FilterContext* filter_context) const;
  Status BuildColumns(ShardState& state, const FilterContext& filter_context) const;
  Status RunColumnBuild(ShardState& state, const FilterContext& filter_context) const;

  const ShardId shard_id_;
  const Clock* const clock_;
  const MemoryLimit* const memory_;  // Null means unlimited.
  // Runs the builds of declared indexes. This is the normal-priority pool if there is one, because
  // a slow build delays requests: filtered reads wait for columns under construction, and writes
  // wait while the PayloadIndexes object is created.
  ThreadPool* const pool_;
  const StateHolder& states_;
  BackgroundRunner& background_;
};

}  // namespace vectron::shard
