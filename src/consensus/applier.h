#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/fair_executor.h"
#include "consensus/log/log_store.h"
#include "consensus/replica.h"

namespace vectron::consensus {

// A committed membership change entry, which must also be applied to the Raft core.
struct AppliedChange {
  LogIndex index;
  Term term;
  std::string data;
};

// One replica's progress in applying entries. Reported to the step worker, which is the thread that
// drives the replica's Raft group.
struct ApplyProgress {
  std::shared_ptr<Replica> replica;
  // Index of the last entry applied to the state machine.
  LogIndex applied;
  // The membership changes among the applied entries.
  std::vector<AppliedChange> changes;
  // True if this reports a snapshot restore.
  bool is_restore = false;
  // If not OK, the state machine failed and receives no more entries.
  Status status;
};

// Applies committed entries from the replicas' apply queues to their state machines and responds to
// the proposers. Each replica's entries are applied in order by one thread at a time. Different
// replicas run in parallel. Thread-safe.
class Applier {
 public:
  using Report = std::function<void(ApplyProgress)>;

  // `report` is called from the executor's threads.
  Applier(FairExecutor* executor, const LogStore* log, Report report)
      : executor_(executor), log_(log), report_(std::move(report)) {}

  void Push(const std::shared_ptr<Replica>& replica, ApplyTask task);
  // Retries tasks that failed with DISK_FULL, if any. Call about once a second.
  void Resume(const std::shared_ptr<Replica>& replica);

 private:
  void Run(const std::shared_ptr<Replica>& replica);
  Status ApplyTasks(const std::shared_ptr<Replica>& replica, const std::vector<ApplyTask>& tasks);
  Status ApplyFromLog(const std::shared_ptr<Replica>& replica, const ApplyTask& task);
  // Each block is a sequence of encoded log entries, paired with the index of its first entry.
  Status ApplyBlocks(const std::shared_ptr<Replica>& replica,
                     const std::vector<std::pair<LogIndex, std::string_view>>& blocks,
                     const std::vector<AppendedProposal>& proposals);
  Status Restore(const std::shared_ptr<Replica>& replica, const ApplyTask& task);

  FairExecutor* const executor_;
  const LogStore* const log_;
  const Report report_;
};

// Encodes a proposal's client session, which is stored in the context field of its Raft log entry.
std::string EncodeSession(const WriteSession& session);
WriteSession DecodeSession(std::string_view context);

}  // namespace vectron::consensus
