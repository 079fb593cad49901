#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/error.h"
#include "model/collection.h"
#include "shard/background_runner.h"
#include "shard/checkpointer.h"
#include "shard/shard_options.h"
#include "shard/state_holder.h"

namespace vectron::shard {

// Rebuilds the vector indexes whose settings differ from the collection's, one at a time (ADR 67).
// A rebuild copies the stored vectors into a new index, which also receives all writes. Searches
// use the old index until the background indexing threads have built the graph of the new one.
//
// A rebuild is local to the replica and changes no replicated state. It starts only if both indexes
// fit in memory, and it starts over after a restart, an error, or the addition or removal of a
// vector field.
//
// Thread-safe. A rebuild holds the shard's apply mutex, which blocks writes, only while it copies
// one small batch of vectors or switches to the new index.
class IndexRebuilder {
 public:
  // All arguments must outlive this object. Stop `background` before destroying this object.
  IndexRebuilder(const ShardOptions* options, const ShardEnvironment* environment,
                 StateHolder* states, BackgroundRunner* background, Checkpointer* checkpointer)
      : options_(*options),
        environment_(*environment),
        states_(*states),
        background_(*background),
        checkpointer_(*checkpointer) {}

  // If an index's settings differ from `desired`, starts or continues its rebuild in a background
  // task. The task runs only for a short time, so call this periodically.
  void Reconcile(const std::vector<VectorConfig>& desired);
  // Returns the number of vectors that are not yet in an index with the desired settings.
  uint64_t CountRemaining(const std::vector<VectorConfig>& desired) const;

 private:
  enum class Step { kMadeProgress, kWaiting, kSwitched };

  void Run(const std::vector<VectorConfig>& desired);
  StatusOr<Step> Advance(const std::vector<VectorConfig>& desired);
  Status Begin(ShardState& state, size_t field_number, const VectorConfig& config) const;

  const ShardOptions& options_;
  const ShardEnvironment& environment_;
  StateHolder& states_;
  BackgroundRunner& background_;
  Checkpointer& checkpointer_;
  bool has_warned_ = false;  // Used only by the background task.
};

}  // namespace vectron::shard
