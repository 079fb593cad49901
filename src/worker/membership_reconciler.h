#pragma once

#include <map>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "cluster/placement_api.h"
#include "consensus/host.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Returns the desired membership of the shard's Raft group.
std::vector<consensus::Member> DesiredMembers(const cluster::ShardInfo& info);

// For each Raft group whose leader is on this node, changes the membership to match the cluster map
// (the cluster's metadata). Each group runs one step at a time (consensus/membership_plan.h).
// This class keeps no state that must survive a leader change, so a new leader simply continues
// from the current membership.
//
// Thread-safe.
class MembershipReconciler : public std::enable_shared_from_this<MembershipReconciler> {
 public:
  struct Options {
    // Timeout of one step, including the wait for new members to catch up. After a timeout, the
    // next step is planned from the current membership.
    std::chrono::milliseconds step_timeout{10'000};
    std::chrono::milliseconds retry_delay{200};
  };

  // `clock` and `host` must outlive this object.
  MembershipReconciler(const Options& options, const Clock* clock, consensus::Host* host)
      : options_(options), clock_(clock), host_(host) {}

  // Starts the next step, if one is needed and none is in flight. Call periodically with the
  // group's current status.
  void Reconcile(const HostedShardPtr& hosted, const consensus::GroupStatus& status);

  // Returns true if no shard had steps remaining when it was last reconciled.
  bool IsIdle() const;

  // Performs a leadership transfer requested by the placement driver, unless the leader or term has
  // changed since the request was made.
  void TransferLeadership(const cluster::LeaderTransfer& transfer);

 private:
  struct StepState {
    bool is_in_progress = false;
    TimePoint not_before;
  };

  // Called when a step completes. `step` is a description for the log message.
  void OnStepDone(ShardId shard, const char* step, const Status& status);

  const Options options_;
  const Clock* const clock_;
  consensus::Host* const host_;
  mutable Mutex mutex_;
  // Shards that have not reached their desired membership.
  std::map<ShardId, StepState> steps_ ABSL_GUARDED_BY(mutex_);
};

// Returns `info.epoch.conf_version`, the version of the desired membership, if this node leads the
// group and the group has reached that membership. Otherwise returns 0.
uint64_t ReachedConfVersion(const cluster::ShardInfo& info, const consensus::GroupStatus& status);

}  // namespace vectron::worker
