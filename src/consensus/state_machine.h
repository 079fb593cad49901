#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"

namespace vectron::consensus {

// A committed Raft log entry. `command` is valid only during the call that receives the entry.
struct CommittedEntry {
  LogIndex index;
  Term term;
  // The client session and sequence number of the write. To apply a retried write only once, a
  // state machine records each write's result in a SessionTable, which is part of its saved state.
  WriteSession session;
  std::string_view command;
};

// The result of applying one entry, returned to its proposer. An application error such as "already
// exists" is a non-OK status, and the entry still counts as applied.
using ApplyResult = StatusOr<std::string>;

// The replicated state of one Raft group. The Host, which runs all Raft groups of a node, calls the
// state machine. The state machine never calls the Host.
//
// Thread safety: Apply and RestoreSnapshot are never called concurrently with themselves or each
// other. The other methods may be called from any thread at any time.
class StateMachine {
 public:
  virtual ~StateMachine() = default;

  // Returns the index up to which all entries are applied. At startup, the host replays from the
  // next entry. A state machine may consist of parts that are saved separately and so have
  // different applied indexes. It must then return the lowest index, and Apply must not apply an
  // entry again to a part that already contains it.
  virtual LogIndex AppliedIndex() const = 0;

  // Returns the index up to which the state survives a crash. Log compaction never passes it.
  virtual LogIndex DurableIndex() const = 0;

  // Applies `entries` in order and returns one result per entry. Must be deterministic. The first
  // entry's index is at most AppliedIndex() + 1. Entries without a command, such as a new leader's
  // no-op, are passed with an empty command so that the applied index advances. Errors:
  // - DISK_FULL: only the entries up to AppliedIndex() were applied. The host retries with the same
  //   entries until space is available.
  // - DEADLINE_EXCEEDED: not a failure. The state machine stopped early so that other groups can
  //   use the thread. The host calls Apply again with the same entries, and the state machine must
  //   skip those that it has already applied.
  // - Any other error, such as a disk failure: the host stops the group, reports the error and
  //   applies nothing more.
  virtual StatusOr<std::vector<ApplyResult>> Apply(std::span<const CommittedEntry> entries) = 0;

  // Requests a background flush that advances DurableIndex() to the current applied index. Called
  // when the log exceeds its byte or entry limit.
  virtual void RequestFlush() = 0;

  // Writes a snapshot into the new directory `dir` and returns the snapshot's last included index,
  // which is at least AppliedIndex() at the time of the call. Runs concurrently with Apply.
  virtual StatusOr<LogIndex> SaveSnapshot(const std::string& dir) = 0;

  // Replaces the entire state with the snapshot in `dir`. Must be crash-atomic. The caller keeps
  // ownership of `dir`.
  virtual Status RestoreSnapshot(const std::string& dir) = 0;
};

}  // namespace vectron::consensus
