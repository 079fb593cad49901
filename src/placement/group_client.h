#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "base/callback.h"
#include "base/runtime.h"
#include "base/task.h"
#include "base/timer_queue.h"
#include "consensus/host.h"
#include "placement/catalog.h"
#include "placement/catalog_machine.h"

namespace vectron::placement {

// Reads and modifies the catalog (the cluster's metadata) through this node's member of the
// placement driver's Raft group. Retries a call, at most until its deadline, if the group has no
// leader or the outcome of a proposal is unknown. Each change carries a session id and a sequence
// number, so it is applied at most once however often it is proposed.
//
// Read is thread-safe. Propose must be called on the executor, and its callback runs there. The
// owner must stop the executor and then call Stop.
class GroupClient {
 public:
  struct Environment {
    Runtime* runtime = nullptr;
    consensus::Host* host = nullptr;
    std::shared_ptr<TimerQueue> executor;
    std::shared_ptr<CatalogMachine> machine;
    NodeId self;
  };

  explicit GroupClient(const Environment& environment);

  // Linearizable read of the catalog; waits until the cluster is initialized. Fails with
  // UNAVAILABLE at the deadline. `done` runs on any thread.
  void Read(Deadline deadline, Callback<CatalogPtr> done) const;
  // The same for a coroutine on the executor, which continues there.
  Task<CatalogPtr> Read(Deadline deadline) const;

  // Proposes `command`. Errors:
  // - The error that ApplyCommand returned, if the command was committed but rejected.
  // - OUTCOME_UNKNOWN, if the command may have been applied.
  // - NOT_LEADER (with a leader hint), OVERLOADED, DISK_FULL or UNAVAILABLE, if it was not applied.
  void Propose(const Command& command, Deadline deadline, Callback<CommandResult> done);
  Task<CommandResult> Propose(Command command, Deadline deadline);

  // Fails the proposals in flight: with OUTCOME_UNKNOWN if they may have been applied, and
  // otherwise with SHUTTING_DOWN. Their callbacks run on the calling thread.
  void Stop();

 private:
  struct ProposeCall {
    std::string command;
    DiskSpaceUse space_use;
    TimePoint start;
    Deadline deadline;
    Callback<CommandResult> done;
    bool is_with_host = false;   // an attempt is in progress
    bool maybe_applied = false;  // an earlier attempt's outcome is unknown
  };

  void TryPropose(uint64_t sequence);
  void OnProposed(uint64_t sequence, const StatusOr<consensus::ProposalResult>& applied);
  void Finish(uint64_t sequence, StatusOr<CommandResult> result);

  const Environment environment_;
  const uint64_t session_;  // random, so that no proposal looks like a retry from an earlier run
  uint64_t next_sequence_ = 1;
  std::map<uint64_t, ProposeCall> proposals_;  // in flight, by sequence number
};

}  // namespace vectron::placement
