#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "consensus/applier.h"
#include "consensus/log/log_store.h"
#include "consensus/membership.h"
#include "consensus/raw_node.h"
#include "consensus/replica.h"
#include "consensus/round_context.h"
#include "consensus/snapshot_directories.h"

namespace vectron::consensus {

// Replaces a replica's state and log with a snapshot from the leader (Raft thesis chapter 5):
//   1. Begin records in the log that a snapshot is about to be restored.
//   2. The first call to OnPersisted tells the state machine to restore the snapshot.
//   3. OnApplied resets the log to start after the snapshot's index.
//
// Invariants:
// - At most one restore is active. While it is, the caller takes no Ready from the RawNode.
// - Each step is durable before the next begins, so a restart finds either the old state and log or
//   the new state and log. ResolvePendingSnapshot handles a crash between steps 2 and 3.
// - The messages that acknowledge the snapshot are held until step 3 is durable.
//
// Not thread-safe. The constructor's arguments must outlive this object.
class SnapshotRestorer {
 public:
  struct Restore {
    uint64_t number = 0;  // Sequence number of the Ready that contained the snapshot.
    PendingSnapshot snapshot;
    HardState hard_state;
    std::vector<RawNode::Message> messages;
    std::string dir;
  };

  // Call at startup with the state machine's applied index. If a crash interrupted a restore after
  // step 2, performs step 3 on `log` and adds its writes to `batch`.
  static void ResolvePendingSnapshot(GroupId group, LogIndex applied, GroupLogState* log,
                                     LogBatch* batch);

  SnapshotRestorer(std::shared_ptr<Replica> replica, Applier* applier, SnapshotDirectories* dirs)
      : group_(replica->group()), replica_(std::move(replica)), applier_(applier), dirs_(dirs) {}

  bool active() const { return restoring_.has_value(); }
  // Returns true if the snapshot being restored came from the Ready with this sequence number.
  bool IsRestoring(uint64_t number) const { return active() && restoring_->number == number; }

  // Takes ownership of the directory that holds a received snapshot's files. The directory is kept
  // while the RawNode decides whether to accept the snapshot.
  void SetIncoming(std::string dir) { incoming_dir_ = std::move(dir); }
  // Deletes the directory passed to SetIncoming, unless Begin has taken it.
  void DiscardIncoming();

  // Starts restoring the incoming snapshot, which the RawNode accepted in `ready`. `membership` is
  // the snapshot's membership, and `written` is the hard state currently stored in the log. Adds
  // the log write of step 1 to `round`, which collects the output of one event loop iteration. On
  // error, the caller must stop the Raft group.
  Status Begin(RawNode::Ready* ready, const Membership& membership, const HardState& written,
               RoundContext* round);
  // Call when the write of step 1 or 3 is durable. After step 3, ends the restore and returns it.
  // The caller must then send Restore::messages and delete Restore::dir.
  std::optional<Restore> OnPersisted();
  // Call when the state machine has restored the snapshot.
  void OnApplied(LogIndex applied, RoundContext* round);

 private:
  enum class Stage { kRecordingPending, kApplying, kInstalling };

  const GroupId group_;
  const std::shared_ptr<Replica> replica_;
  Applier* const applier_;
  SnapshotDirectories* const dirs_;

  std::string incoming_dir_;
  std::optional<Restore> restoring_;
  Stage stage_ = Stage::kRecordingPending;  // Meaningful only while active.
};

}  // namespace vectron::consensus
