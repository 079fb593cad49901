#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/answer.h"
#include "common/mutex.h"
#include "common/timer_queue.h"
#include "placement/catalog_machine.h"
#include "placement/cluster_view.h"
#include "placement/fenced_change.h"
#include "placement/group_client.h"
#include "placement/lag_meter.h"
#include "placement/liveness.h"
#include "placement/map_watchers.h"
#include "placement/pending_changes.h"
#include "placement/placement.h"
#include "placement/scheduler.h"

namespace vectron::placement {

// Placement's implementation (see there). Callbacks hold it by shared_ptr: an answer of the host
// that comes late finds it.
//
//   driver.cc           life, the cluster's birth
//   driver_duties.cc    what the leader does unasked: its own group's members, the scheduler
//   driver_requests.cc  what others ask for
class Driver : public std::enable_shared_from_this<Driver> {
 public:
  Driver(const PlacementOptions& options, const PlacementEnvironment& environment);

  Status Start();
  void Stop(bool with_checkpoint);

  void CreateCollection(rpc::CollectionSettings settings, Deadline deadline,
                        Callback<rpc::CollectionInfo> done);
  void DropCollection(std::string name, Deadline deadline, Callback<bool> done);
  void GetMap(Deadline deadline, Callback<rpc::ClusterMapPtr> done);
  void WatchMap(uint64_t known_version, Deadline deadline, Callback<rpc::ClusterMapPtr> done);
  void ChangeCluster(rpc::ClusterChange change, Deadline deadline, Callback<uint64_t> done);
  void Register(rpc::RegisterRequest request, Deadline deadline,
                Callback<rpc::RegisterResponse> done);
  void Heartbeat(const rpc::HeartbeatRequest& request, Callback<rpc::HeartbeatResponse> done);
  void GetStatus(Deadline deadline, Callback<rpc::ClusterStatus> done);

 private:
  struct CreateCall {
    rpc::CollectionSettings settings;
    Deadline deadline;
    Answer<rpc::CollectionInfo> answer;
  };
  struct ChangeCall {
    rpc::ClusterChange change;
    Deadline deadline;
    Answer<uint64_t> answer;
  };
  struct RegisterCall {
    rpc::RegisterRequest request;
    Deadline deadline;
    Answer<rpc::RegisterResponse> answer;
  };

  // Shown by /metrics.
  struct Gauges {
    explicit Gauges(MetricsRegistry* registry);

    prometheus::Gauge& is_leader;
    prometheus::Gauge& map_version;
    prometheus::Gauge& collections;
    prometheus::Gauge& workers;
    prometheus::Gauge& workers_alive;
    prometheus::Gauge& watchers;
    prometheus::Gauge& shards_leaderless;
    prometheus::Gauge& replicas_missing;
    prometheus::Gauge& lag_seconds;
    prometheus::Gauge& changes;
  };

  // This process's time as the group's leader.
  struct Leadership {
    Term term;
    TimePoint since;
    // The catalogue here has all that earlier leaders decided.
    bool has_caught_up = false;
    uint64_t conf_version = 0;  // that the group has reached
    TimePoint next_step;        // of a change of its members, at the earliest
  };

  struct PinEntry {
    NodeId leader;
    TimePoint leader_until;  // then any may lead
    TimePoint until;
  };

  TimePoint Now() const { return environment_.clock->Now(); }
  Command Timed(decltype(Command::body) body) const {
    return {environment_.clock->WallTimeMs(), std::move(body)};
  }

  // driver.cc
  void InitialiseCluster();
  void OnReady();

  // driver_duties.cc
  void ScheduleDuties(Duration delay);
  void RunDuties();
  // Whoever watches the map here hears of its changes, or is sent to another member.
  void CheckWatchers(const StatusOr<consensus::GroupStatus>& group);
  // Notices a new leadership. OK if this process leads, else NOT_LEADER.
  Status CheckLeader();
  // Something changed that the scheduler should see soon.
  void Hurry();
  void Lead();
  void CatchUp(Term term);
  // Makes the members of placement's own group those that the catalogue asks for, step by step.
  // False while it is on its way.
  bool KeepMembers(const consensus::GroupStatus& group);
  void AskForMembers(consensus::MembershipChange change);
  void RunScheduler();
  void OnUpdated(uint64_t known_version, const StatusOr<CommandResult>& result);
  void AnswerPending();
  // Clears the marks that failed changes and earlier leaders left behind.
  void AbortAbandonedChanges();
  void UpdateGauges(bool is_leader);
  void ShowShards(const ClusterView& view, const Plan& plan, Duration lag);
  ClusterView MakeView(const Catalog& catalog) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::vector<Pin> Pins() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  // driver_requests.cc
  Status RefuseIfBusy();
  // The workers may not have reported yet.
  bool IsNewLeader() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void BeginCreation(const std::shared_ptr<CreateCall>& call);
  void PlanCreation(const std::shared_ptr<CreateCall>& call, const CatalogPtr& catalog);
  void OnCreated(const std::shared_ptr<CreateCall>& call, const StatusOr<CommandResult>& result);
  // Proposes `body` once the fences that it needs, if any, are enforced.
  void CommitFenced(decltype(Command::body) body, const Catalog& catalog, FencedChange::Mode mode,
                    Deadline deadline, Callback<CommandResult> done);
  void Decide(const std::shared_ptr<ChangeCall>& call);
  // Nothing was done, for a reason that may pass before the deadline.
  void DecideLater(const std::shared_ptr<ChangeCall>& call, const Status& why);
  void CarryOut(const std::shared_ptr<ChangeCall>& call, const Catalog& catalog);
  void OnCarriedOut(const std::shared_ptr<ChangeCall>& call, std::optional<Pin> pin,
                    uint64_t map_version);
  // A new process is taken in only where others reach it: it would get replicas that stay empty.
  void CallBack(const std::shared_ptr<RegisterCall>& call);
  void Admit(const std::shared_ptr<RegisterCall>& call, const Catalog& catalog);
  // `neighbour` has the address that `command` registers.
  Status Displace(const rpc::NodeInfo& neighbour, const Catalog& catalog, RegisterNode* command);

  const PlacementOptions options_;
  const PlacementEnvironment environment_;
  const SchedulerOptions scheduler_options_;
  Gauges gauges_;
  std::string cluster_id_;  // in case there is no cluster yet

  std::shared_ptr<CatalogMachine> machine_;
  std::shared_ptr<GroupClient> client_;
  std::atomic<bool> ready_{false};  // has read the initialised catalogue once
  std::atomic<bool> initialising_{false};
  std::atomic<bool> stopped_{false};

  std::atomic<bool> in_a_hurry_{false};
  std::atomic<bool> catching_up_{false};
  std::atomic<bool> changing_members_{false};
  std::atomic<bool> aborting_{false};
  std::atomic<bool> updating_{false};    // an UpdateReplicas is on its way
  std::atomic<bool> look_again_{false};  // something changed meanwhile

  Mutex leadership_mutex_;  // of CheckLeader; before mutex_
  Mutex mutex_;
  Liveness liveness_ ABSL_GUARDED_BY(mutex_);
  LagMeter lags_ ABSL_GUARDED_BY(mutex_);
  PendingChanges pending_ ABSL_GUARDED_BY(mutex_);
  std::optional<Leadership> leadership_ ABSL_GUARDED_BY(mutex_);
  std::map<ShardId, PinEntry> pins_ ABSL_GUARDED_BY(mutex_);
  // For the next heartbeats' answers.
  std::map<NodeId, std::vector<rpc::LeaderTransfer>> transfers_ ABSL_GUARDED_BY(mutex_);
  TimePoint next_schedule_ ABSL_GUARDED_BY(mutex_);
  TimePoint last_look_ ABSL_GUARDED_BY(mutex_);  // of CheckLeader

  TimePoint last_led_;  // when the group was last seen to have a leader; of RunDuties

  TimerQueue timers_;
  std::shared_ptr<MapWatchers> watchers_;
};

}  // namespace vectron::placement
