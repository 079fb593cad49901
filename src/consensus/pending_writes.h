#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "consensus/log/log_record.h"
#include "consensus/raft_types.h"
#include "consensus/raw_node.h"

namespace vectron::consensus {

// Tracks one replica's log writes that are not yet durable, and holds back the messages that depend
// on them. A hard state update that changes only the commit index does not need a write of its own,
// so this class also keeps such an update until the next write.
//
// Invariants:
// - Each write has the sequence number of the Raft Ready that produced it. Writes become durable in
//   the order of these numbers.
// - A held message is released only after all writes added before it are durable.
// - The deferred hard state, if any, is newer than the written one.
//
// Not thread-safe.
class PendingWrites {
 public:
  // `hard_state` is the hard state currently stored in the log.
  PendingWrites(GroupId group, const HardState& hard_state)
      : group_(group), written_hard_state_(hard_state) {}

  bool empty() const { return unpersisted_.empty(); }
  size_t size() const { return unpersisted_.size(); }

  // Records the log write of Ready `number`, and holds `messages` until that write is durable.
  void Add(uint64_t number, std::vector<RawNode::Message> messages, TimePoint now);
  // Holds `messages` until the newest write is durable. Requires !empty().
  void HoldMessages(std::vector<RawNode::Message> messages);
  // Removes the writes up to Ready `number`, and passes the messages of each one to `send`.
  void OnPersisted(uint64_t number, absl::FunctionRef<void(std::vector<RawNode::Message>)> send);
  // Drops all writes and their messages, because a snapshot has replaced the log.
  void ResetToSnapshot(const HardState& hard_state);

  const HardState& written_hard_state() const { return written_hard_state_; }
  void DeferHardState(const HardState& hard_state) { deferred_hard_state_ = hard_state; }
  void DiscardDeferredHardState() { deferred_hard_state_.reset(); }
  // Adds the deferred hard state, if any, to `batch`.
  void FlushHardState(LogBatch* batch);

  // Checks whether the oldest write has taken so long that the disk counts as stalled.
  void CheckForStall(TimePoint now);
  // Result of the last CheckForStall.
  bool is_stalled() const { return is_stalled_; }

 private:
  struct UnpersistedWrite {
    uint64_t number = 0;
    std::vector<RawNode::Message> messages;
    TimePoint since;
  };

  const GroupId group_;

  std::deque<UnpersistedWrite> unpersisted_;
  std::optional<HardState> deferred_hard_state_;
  HardState written_hard_state_;
  bool is_stalled_ = false;
};

}  // namespace vectron::consensus
