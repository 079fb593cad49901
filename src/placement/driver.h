#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/responder.h"
#include "base/timer_queue.h"
#include "placement/catalog_machine.h"
#include "placement/cluster_view.h"
#include "placement/fenced_change.h"
#include "placement/group_client.h"
#include "placement/lag_meter.h"
#include "placement/liveness.h"
#include "placement/map_watchers.h"
#include "placement/pending_changes.h"
#include "placement/pin_table.h"
#include "placement/placement.h"
#include "placement/placement_metrics.h"
#include "placement/scheduler.h"

namespace vectron::placement {

// The placement driver. Implements the Placement class; see placement.h for the contract. Callbacks
// hold the Driver by shared_ptr, so a late response from the Raft host is safe.
class Driver : public std::enable_shared_from_this<Driver> {
 public:
  Driver(const PlacementOptions& options, const PlacementEnvironment& environment);

  Status Start();
  void Stop(bool with_checkpoint);

  void CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                        Callback<cluster::CollectionInfo> done);
  void DropCollection(std::string name, Deadline deadline, Callback<bool> done);
  void GetMap(Deadline deadline, Callback<cluster::ClusterMapPtr> done);
  void WatchMap(uint64_t known_version, Deadline deadline, Callback<cluster::ClusterMapPtr> done);
  void ChangeCluster(cluster::ClusterChange change, Deadline deadline, Callback<uint64_t> done);
  void Register(cluster::RegisterRequest request, Deadline deadline,
                Callback<cluster::RegisterResponse> done);
  void Heartbeat(const cluster::HeartbeatRequest& request,
                 Callback<cluster::HeartbeatResponse> done);
  void GetStatus(Deadline deadline, Callback<cluster::ClusterStatus> done);

 private:
  struct CreateCall {
    cluster::CollectionSettings settings;
    Deadline deadline;
    Responder<cluster::CollectionInfo> respond;
  };
  struct AdminCommandCall {
    cluster::ClusterChange change;
    Deadline deadline;
    Responder<uint64_t> respond;
  };
  struct RegisterCall {
    cluster::RegisterRequest request;
    Deadline deadline;
    Responder<cluster::RegisterResponse> respond;
  };

  // State of this node's current term as the placement leader.
  struct Leadership {
    Term term;
    TimePoint since;
    // Whether the local catalog includes everything that earlier leaders committed.
    bool has_caught_up = false;
    // The version of the placement group's desired membership in the catalog, or 0 while the actual
    // Raft membership differs from it.
    uint64_t conf_version = 0;
    TimePoint next_change_time;  // earliest time for the next membership change
  };

  TimePoint Now() const { return environment_.clock->Now(); }
  Command WithTimestamp(decltype(Command::body) body) const {
    return {environment_.clock->WallTimeMs(), std::move(body)};
  }

  // Startup.
  void InitializeCluster();
  // Retries a linearizable read of the catalog until it succeeds. No cluster map is published to
  // watchers before that.
  void AwaitReady();
  void OnReady();

  // Background tasks: placement group membership and scheduling.
  void ScheduleMaintenance(Duration delay);
  void RunMaintenance();
  // Fails the pending WatchMap calls if this member no longer receives catalog updates, so that the
  // callers switch to another member.
  void CheckWatchers(const StatusOr<consensus::GroupStatus>& group);
  // Returns OK if this node is the leader and NOT_LEADER otherwise. Resets the leader state when a
  // new term begins.
  Status CheckLeader();
  // Runs the scheduler after a short delay. Called when the cluster state changes.
  void WakeScheduler();
  void RunSchedulerIfCaughtUp();
  // Performs a linearizable read, so that the local catalog includes all earlier commits.
  void CatchUp(Term term);
  // Takes one step toward the placement group membership that the catalog specifies. Returns true
  // if the group already has that membership.
  bool ReconcileMembers(const consensus::GroupStatus& group);
  void ProposeMembershipChange(consensus::MembershipChange change);
  void RunScheduler();
  void OnReplicasUpdated(uint64_t known_version, const StatusOr<CommandResult>& result);
  // Responds to the calls in `pending_` that have completed or timed out.
  void CompletePending();
  // Clears a collection's "change pending" flag (`pending_change_scope`) if the change has failed
  // or was started by an earlier leader.
  void AbortAbandonedChanges();
  void UpdateMetrics(bool is_leader);
  ClusterView MakeView(const Catalog& catalog) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  // Requests from gateways, workers and operators.
  Status RejectIfBusy();
  // Whether leadership is so recent that workers may not have reported yet.
  bool IsNewLeader() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void BeginCreation(const std::shared_ptr<CreateCall>& call);
  void PlanCreation(const std::shared_ptr<CreateCall>& call, const CatalogPtr& catalog);
  void OnCreated(const std::shared_ptr<CreateCall>& call, const StatusOr<CommandResult>& result);
  // Proposes `body`. If the command needs fences, first waits until the affected shards reject
  // requests based on an older cluster map (see FencedChange).
  void CommitFenced(decltype(Command::body) body, const Catalog& catalog, FenceMode mode,
                    Deadline deadline, Callback<CommandResult> done);
  void StartAdminCommand(const std::shared_ptr<AdminCommandCall>& call);
  // Starts the command again after a short delay. If the deadline is too close for that, responds
  // with `error`.
  void RetryAdminCommand(const std::shared_ptr<AdminCommandCall>& call, const Status& error);
  void ExecuteAdminCommand(const std::shared_ptr<AdminCommandCall>& call, const Catalog& catalog);
  void OnAdminCommandApplied(const std::shared_ptr<AdminCommandCall>& call, std::optional<Pin> pin,
                             uint64_t map_version);
  // Admits a new node only if it is reachable at its advertised address. Otherwise it would be
  // assigned replicas that can never receive their data.
  void VerifyAddress(const std::shared_ptr<RegisterCall>& call);
  void CommitRegistration(const std::shared_ptr<RegisterCall>& call, const Catalog& catalog);
  // Updates `command` so that the registering node takes over the address of `holder`. Fails if
  // `holder` is alive.
  Status TakeOverAddress(const cluster::NodeInfo& holder, const Catalog& catalog,
                         RegisterNode* command);

  const PlacementOptions options_;
  const PlacementEnvironment environment_;
  const SchedulerOptions scheduler_options_;
  PlacementMetrics metrics_;
  std::string cluster_id_;  // used if this node initializes the cluster

  std::shared_ptr<CatalogMachine> machine_;
  std::shared_ptr<GroupClient> client_;
  std::atomic<bool> ready_{false};  // has read the initialized catalog at least once
  std::atomic<bool> initializing_{false};
  std::atomic<bool> stopped_{false};

  std::atomic<bool> wakeup_pending_{false};
  std::atomic<bool> catching_up_{false};
  std::atomic<bool> changing_members_{false};
  std::atomic<bool> abort_in_flight_{false};
  std::atomic<bool> update_in_flight_{false};  // an UpdateReplicas is in flight
  std::atomic<bool> rerun_scheduler_{false};   // a scheduler run was requested during that update

  Mutex leadership_mutex_;  // serializes CheckLeader; acquired before mutex_
  Mutex mutex_;
  Liveness liveness_ ABSL_GUARDED_BY(mutex_);
  LagMeter lags_ ABSL_GUARDED_BY(mutex_);  // replication lag
  PendingChanges pending_ ABSL_GUARDED_BY(mutex_);
  std::optional<Leadership> leadership_ ABSL_GUARDED_BY(mutex_);
  // Shards that are exempt from rebalancing because an operator recently moved them.
  PinTable pins_ ABSL_GUARDED_BY(mutex_);
  // Leadership transfers to send in the next heartbeat responses.
  std::map<NodeId, std::vector<cluster::LeaderTransfer>> transfers_ ABSL_GUARDED_BY(mutex_);
  TimePoint next_scheduler_run_ ABSL_GUARDED_BY(mutex_);
  TimePoint last_leader_check_ ABSL_GUARDED_BY(mutex_);  // when CheckLeader last ran

  TimePoint leader_last_seen_;  // accessed only by RunMaintenance

  TimerQueue timers_;
  std::shared_ptr<MapWatchers> watchers_;
};

}  // namespace vectron::placement
