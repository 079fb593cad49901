#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <set>
#include <string>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/responder.h"
#include "base/timer_queue.h"
#include "consensus/host.h"
#include "placement/catalog.h"
#include "placement/catalog_machine.h"

namespace vectron::placement {

// Reads and modifies the catalog (the cluster's metadata) through this node's member of the
// placement driver's Raft group. Retries a call, at most until its deadline, if the group has no
// leader or the outcome of a proposal is unknown. Each change carries a session id and a sequence
// number, so it is applied at most once however often it is proposed. Thread-safe. Calls that are
// in flight on destruction fail with SHUTTING_DOWN.
class GroupClient : public std::enable_shared_from_this<GroupClient> {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    consensus::Host* host = nullptr;
    TimerQueue* timers = nullptr;
    std::shared_ptr<CatalogMachine> machine;
    NodeId self;
  };

  // `session` is a random id, unique to this run of the process.
  GroupClient(const Environment& environment, uint64_t session);

  // Linearizable read of the catalog; waits until the cluster is initialized. Fails with
  // UNAVAILABLE at the deadline.
  void Read(Deadline deadline, Callback<CatalogPtr> done);

  // Proposes `command`. Errors:
  // - The error that ApplyCommand returned, if the command was committed but rejected.
  // - OUTCOME_UNKNOWN, if the command may have been applied.
  // - NOT_LEADER (with a leader hint), OVERLOADED, DISK_FULL or UNAVAILABLE, if it was not applied.
  void Propose(const Command& command, Deadline deadline, Callback<CommandResult> done);

  // Fails calls that are waiting to retry, and all future calls, with SHUTTING_DOWN.
  void Stop() { stopped_ = true; }

 private:
  struct ReadCall;
  struct ProposeCall;

  void TryRead(const std::shared_ptr<ReadCall>& call);
  void TryPropose(const std::shared_ptr<ProposeCall>& call);
  void OnProposed(const std::shared_ptr<ProposeCall>& call,
                  const StatusOr<consensus::ProposalResult>& applied);
  // Whether a retry on this member may succeed soon.
  bool IsTransient(const Status& status) const;
  // Whether a call that began at `start` has time for another attempt on this member.
  bool HasTimeToRetry(TimePoint start, Deadline deadline) const;
  void Finish(const std::shared_ptr<ProposeCall>& call, StatusOr<CommandResult> result);

  const Environment environment_;
  const uint64_t session_;
  std::atomic<bool> stopped_{false};
  Mutex mutex_;
  uint64_t next_sequence_ ABSL_GUARDED_BY(mutex_) = 1;
  std::set<uint64_t> outstanding_ ABSL_GUARDED_BY(mutex_);  // sequence numbers in flight
};

}  // namespace vectron::placement
