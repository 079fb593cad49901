#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/responder.h"
#include "base/task.h"
#include "base/timer_queue.h"
#include "placement/catalog_machine.h"
#include "placement/cluster_view.h"
#include "placement/divergence.h"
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
#include "placement/timekeeper.h"

namespace vectron::placement {

// The placement driver. See placement.h for the contract.
//
// Threading: one serial executor owns all mutable state. The public methods post their work to it,
// and so do the callbacks of the Raft host. Planning can take long, so heartbeats and new maps are
// urgent tasks, which wait only for the task that is running. GetMap and WatchMap need no state of
// the executor and run on the caller's thread.
//
// Stop drops the queued tasks and all later ones, so a task may refer to `this`. The Responder in a
// dropped task fails its call.
class Driver final : public Placement {
 public:
  Driver(const PlacementOptions& options, const PlacementEnvironment& environment);
  ~Driver() override { Shutdown(); }

  Status Start();
  void Stop() override;

  void CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                        Callback<cluster::CollectionInfo> done) override;
  void DropCollection(std::string name, Deadline deadline, Callback<bool> done) override;
  void GetMap(Deadline deadline, Callback<cluster::ClusterMapPtr> done) override;
  void WatchMap(uint64_t known_version, Deadline deadline,
                Callback<cluster::ClusterMapPtr> done) override;
  void ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                     Callback<uint64_t> done) override;
  void Register(cluster::RegisterRequest request, Deadline deadline,
                Callback<cluster::RegisterResponse> done) override;
  void Heartbeat(cluster::HeartbeatRequest request,
                 Callback<cluster::HeartbeatResponse> done) override;
  void GetStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) override;

 private:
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

  TimePoint Now() const { return environment_.runtime->Now(); }
  Command WithTimestamp(Command command) const {
    command.set_time_ms(environment_.runtime->WallTimeMs());
    return command;
  }

  // A linearizable read whose callback runs on the executor. Thread-safe.
  void ReadCatalog(Deadline deadline, Callback<CatalogPtr> done) const {
    client_->Read(deadline, PostingTo(executor_, std::move(done)));
  }

  // Startup and shutdown.
  // Stops the executor and the Raft group. Returns false if the group was not running.
  bool Shutdown();
  void InitializeCluster();
  // Retries a linearizable read of the catalog until it succeeds. No cluster map is published to
  // watchers before that.
  void AwaitReady();
  void OnReady();
  void OnMapChanged();

  // Background tasks: placement group membership and scheduling.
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
  // Calls CompletePending now and at `deadline`.
  void CompletePendingBy(Deadline deadline);
  // Clears a collection's "change pending" flag (`pending_change_scope`) if the change has failed
  // or was started by an earlier leader.
  void AbortAbandonedChanges();
  ClusterView MakeView(const Catalog& catalog) const;

  // Requests from gateways, workers and operators.
  Status RejectIfBusy() const;
  // Whether leadership is so recent that workers may not have reported yet.
  bool IsNewLeader() const;
  // Runs `task` on the executor. `done` receives SHUTTING_DOWN if the executor stops first.
  template <typename T>
  void StartOnExecutor(Task<T> task, Callback<T> done);
  Task<> SleepBeforeRetry();
  Task<cluster::CollectionInfo> RunCreation(cluster::CollectionSettings settings,
                                            Deadline deadline);
  // Returns nullopt if the workers need more time to report to a new leader.
  StatusOr<std::optional<Command>> PlanCreation(const cluster::CollectionSettings& settings,
                                                const Catalog& catalog, Deadline deadline);
  Task<bool> RunDrop(std::string name, Deadline deadline);
  // If `command` drops or replaces a collection, has it kept so that it can be undeleted.
  void KeepDroppedCollection(Command* command) const;
  // Checks the limits for another collection, which has a replica on each of `nodes`.
  Status CheckRoomForCollection(const Catalog& catalog, const std::vector<NodeId>& nodes) const;
  // Proposes `command`. If it needs fences, first waits until the affected shards reject requests
  // based on an older cluster map (see CommitFencedChange).
  Task<CommandResult> CommitFenced(Command command, CatalogPtr catalog, FenceMode mode,
                                   Deadline deadline);
  Task<uint64_t> RunAdminCommand(cluster::ClusterChange change, Deadline deadline);
  // Sets the pin of a command that was applied, and waits for its leadership transfer, if any.
  Task<uint64_t> FinishAdminCommand(std::optional<Pin> pin, uint64_t map_version,
                                    Deadline deadline);
  Task<cluster::RegisterResponse> RunRegistration(cluster::RegisterRequest request,
                                                  Deadline deadline);
  // A new node is admitted only if it is reachable at its advertised address. Otherwise it would be
  // assigned replicas that can never receive their data.
  Task<> VerifyAddress(const cluster::RegisterRequest& request, Deadline deadline);
  // Updates `command` so that the registering node takes over the address of `holder`. Fails if
  // `holder` is alive.
  Status TakeOverAddress(const cluster::NodeInfo& holder, const Catalog& catalog,
                         pb::RegisterNode* command) const;
  StatusOr<cluster::HeartbeatResponse> RecordHeartbeat(const cluster::HeartbeatRequest& request);

  const PlacementOptions options_;
  const PlacementEnvironment environment_;
  const SchedulerOptions scheduler_options_;
  // Shared with the callbacks of the Raft host, which may run after the driver is destroyed.
  const std::shared_ptr<TimerQueue> executor_;
  MapWatchers watchers_;
  bool is_stopped_ = false;  // accessed only by the thread that stops the driver

  // Constant after Start.
  std::string cluster_id_;  // used if this node initializes the cluster
  std::shared_ptr<CatalogMachine> machine_;
  std::unique_ptr<GroupClient> client_;

  // Accessed only by the executor.
  PlacementMetrics metrics_;
  bool is_ready_ = false;  // has read the initialized catalog at least once
  // At most one background operation of each kind is in flight.
  struct {
    bool initialization = false;
    bool catch_up = false;
    bool membership_change = false;
    bool replica_update = false;
    bool abort = false;
  } in_flight_;
  bool is_wakeup_pending_ = false;
  bool should_rerun_scheduler_ = false;  // a run was requested during the replica update
  Liveness liveness_;
  LagMeter lags_;  // replication lag
  Timekeeper timekeeper_;
  PendingChanges pending_;
  std::optional<Leadership> leadership_;
  // Shards that are exempt from rebalancing because an operator recently moved them.
  PinTable pins_;
  // Leadership transfers to send in the next heartbeat responses.
  std::map<NodeId, std::vector<cluster::LeaderTransfer>> transfers_;
  // These two are as of the last scheduler run.
  Divergence divergence_;
  std::map<NodeId, std::vector<ShardId>> searched_shards_;
  TimePoint next_scheduler_run_;
  TimePoint last_leader_check_;  // when CheckLeader last ran
  TimePoint leader_last_seen_;
};

}  // namespace vectron::placement
