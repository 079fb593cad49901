// The feeds of a resharding, as its sources and targets store them. model/resharding.h describes
// the protocol, and vectron/internal/shard.proto the messages.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "consensus/session_table.h"
#include "model/data_ops.h"
#include "shard/store/store.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {

// Adds a source's changes to a write batch, and counts them in the state that is written with it.
// All replicas record the same changes under the same numbers, so any of them can continue a feed.
// Does nothing while the shard has no handover.
class ChangeRecorder {
 public:
  ChangeRecorder(internal::ReshardingState* state, storage::WriteBatch* batch)
      : state_(*state), batch_(*batch) {}

  // Applies the handover in the log entry at `index`, unless it is older than the current one. A
  // handover to other targets starts the changes afresh. `batch` must have no change to an id set.
  Status SetHandover(const internal::Handover& handover, LogIndex index, const Store& store);

  void RecordPoint(LogIndex index, std::string_view key);
  void RecordIdSet(LogIndex index, const ChangeIdSet& change);

 private:
  void Record(LogIndex index, internal::Change change);

  internal::ReshardingState& state_;
  storage::WriteBatch& batch_;
};

// The part of a target's response that follows from its state.
StatusOr<internal::FeedProgress> FeedProgressOf(const internal::ReshardingState& state,
                                                uint64_t source);

// Returns whether `batch` starts at the target's cursor.
bool IsNextBatch(const internal::ReshardingState& state, const internal::FeedBatch& batch);

// Completes a batch whose writes have been staged: moves the cursor, and merges the sessions into
// `sessions`, which adds to `changes`.
Status FinishBatch(const internal::FeedBatch& batch, LogIndex index,
                   internal::ReshardingState* state, consensus::SessionTable* sessions,
                   std::vector<consensus::SessionChange>* changes);

}  // namespace vectron::shard
