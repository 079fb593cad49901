#include <algorithm>

#include "base/logging.h"
#include "consensus/membership_plan.h"
#include "placement/driver.h"

// The placement driver's background tasks.

namespace vectron::placement {
namespace {

constexpr std::chrono::milliseconds kStartPeriod{10};  // until the cluster is initialized
constexpr std::chrono::milliseconds kMaintenancePeriod{250};
constexpr std::chrono::milliseconds kBusyPeriod{50};  // during a membership change
// The wakeup delay batches changes that arrive together. The scheduler also runs periodically,
// because liveness changes with time alone.
constexpr std::chrono::milliseconds kWakeupDelay{10};
constexpr std::chrono::milliseconds kSchedulePeriod{1000};
constexpr std::chrono::seconds kUpdateTimeout{5};
constexpr std::chrono::seconds kPauseMin{2};
// Bounds how long a placement membership change waits for replicas to catch up. They may be dead,
// and the catalog may specify others by then.
constexpr std::chrono::seconds kStepTimeout{3};
constexpr std::chrono::milliseconds kStepDelay{200};  // after a failed step
// A member without a leader for this long, which exceeds an election, expects no map updates.
constexpr std::chrono::seconds kLeaderlessMax{2};

prometheus::Gauge& MakeGauge(MetricsRegistry* registry, const char* name, const char* help) {
  return prometheus::BuildGauge().Name(name).Help(help).Register(*registry).Add({});
}

}  // namespace

Driver::Gauges::Gauges(MetricsRegistry* registry)
    : is_leader(MakeGauge(registry, "vectron_placement_leader",
                          "1 if this node is the leader of the placement group")),
      map_version(MakeGauge(registry, "vectron_placement_map_version",
                            "Version of the cluster map on this node")),
      collections(
          MakeGauge(registry, "vectron_placement_collections", "Collections in the catalog")),
      workers(MakeGauge(registry, "vectron_placement_workers",
                        "Workers in the catalog, excluding removed ones")),
      workers_alive(MakeGauge(registry, "vectron_placement_workers_alive",
                              "Workers with a recent heartbeat; 0 on followers")),
      watchers(MakeGauge(registry, "vectron_placement_map_watchers",
                         "Calls waiting for a newer cluster map")),
      shards_leaderless(MakeGauge(registry, "vectron_placement_shards_without_leader",
                                  "Shards without a reported leader; 0 on followers")),
      replicas_missing(
          MakeGauge(registry, "vectron_placement_replicas_missing",
                    "Desired shard replicas that are missing or not live; 0 on followers")),
      lag_seconds(MakeGauge(registry, "vectron_placement_replica_lag_seconds",
                            "Longest time that any shard replica has been missing an entry applied "
                            "by its leader; 0 on followers")),
      changes(MakeGauge(registry, "vectron_placement_changes",
                        "Groups with a membership change in progress; 0 on followers")) {}

void Driver::ScheduleMaintenance(Duration delay) {
  timers_.RunAfter(delay, [weak = weak_from_this()] {
    const std::shared_ptr<Driver> self = weak.lock();
    if (self != nullptr) self->RunMaintenance();
  });
}

void Driver::RunMaintenance() {
  const StatusOr<consensus::GroupStatus> group = environment_.host->GetStatus(kPlacementGroup);
  CheckWatchers(group);
  const bool is_leader = CheckLeader().ok() && group.ok();
  bool is_settled = true;
  if (is_leader && machine_->Current()->cluster_id.empty()) {
    InitializeCluster();
  } else if (is_leader) {
    is_settled = ReconcileMembers(*group);
    bool is_due = false;
    {
      MutexLock lock(mutex_);
      is_due = Now() >= next_schedule_;
    }
    if (is_due) RunSchedulerIfCaughtUp();
    AbortAbandonedChanges();
  }
  CompletePending();
  UpdateGauges(is_leader);
  ScheduleMaintenance(!ready_ ? kStartPeriod : is_settled ? kMaintenancePeriod : kBusyPeriod);
}

void Driver::CheckWatchers(const StatusOr<consensus::GroupStatus>& group) {
  if (!group.ok() || group->is_removed) {
    return watchers_->SetError(
        MakeError(Reason::kUnavailable, "this node is no longer a member of the placement group"));
  }
  if (!group->health.ok()) return watchers_->SetError(group->health);
  if (group->is_stalled) {
    return watchers_->SetError(
        MakeError(Reason::kUnavailable, "the disk of this placement member is full or stalled"));
  }
  if (group->leader.has_value() && ready_) leader_last_seen_ = Now();
  const bool is_leaderless = Now() - leader_last_seen_ > kLeaderlessMax;
  watchers_->SetError(is_leaderless
                          ? MakeError(Reason::kUnavailable,
                                      "this placement member has no leader or has not caught up")
                          : OkStatus());
}

// Calls from different threads are serialized. Otherwise a stale status could be processed after a
// newer one and look like a leadership change, which would reset all liveness state.
Status Driver::CheckLeader() {
  MutexLock in_order(leadership_mutex_);
  const StatusOr<consensus::GroupStatus> group = environment_.host->GetStatus(kPlacementGroup);
  if (!group.ok()) return group.status();
  MutexLock lock(mutex_);
  if (!group->is_leader) {
    leadership_.reset();
    if (!group->leader.has_value()) return NotLeader(kPlacementGroup, std::nullopt);
    return NotLeader(kPlacementGroup, group->leader->node);
  }
  // Maintenance calls this continuously, so a long gap means that the process was suspended.
  const Duration gap = Now() - std::exchange(last_leader_check_, Now());
  if (gap > kPauseMin) liveness_.OnPause(gap);
  if (!leadership_.has_value() || leadership_->term != group->term) {
    leadership_ = Leadership{group->term, Now()};
    liveness_.Reset(Now());
    lags_ = {};
    pins_.clear();
    transfers_.clear();
    next_schedule_ = Now();
  }
  return OkStatus();
}

void Driver::WakeScheduler() {
  if (wakeup_pending_.exchange(true)) return;
  timers_.RunAfter(kWakeupDelay, [weak = weak_from_this()] {
    const std::shared_ptr<Driver> self = weak.lock();
    if (self == nullptr) return;
    self->wakeup_pending_ = false;
    if (self->CheckLeader().ok()) self->RunSchedulerIfCaughtUp();
  });
}

void Driver::RunSchedulerIfCaughtUp() {
  std::optional<Term> behind;
  {
    MutexLock lock(mutex_);
    if (!leadership_.has_value()) return;
    if (!leadership_->has_caught_up) behind = leadership_->term;
  }
  // Decisions based on a stale catalog could undo newer ones.
  if (behind.has_value()) return CatchUp(*behind);
  RunScheduler();
}

void Driver::CatchUp(Term term) {
  if (catching_up_.exchange(true)) return;
  client_->Read(Now() + kUpdateTimeout, [self = shared_from_this(),
                                         term](const StatusOr<CatalogPtr>& catalog) {
    self->catching_up_ = false;
    if (!catalog.ok()) return;  // maintenance retries
    {
      MutexLock lock(self->mutex_);
      const bool is_same_term = self->leadership_.has_value() && self->leadership_->term == term;
      if (is_same_term) self->leadership_->has_caught_up = true;
    }
    self->WakeScheduler();
  });
}

bool Driver::ReconcileMembers(const consensus::GroupStatus& group) {
  const CatalogPtr catalog = machine_->Current();
  std::vector<consensus::Member> desired;
  for (const cluster::ShardReplica& replica : catalog->placement.replicas) {
    if (replica.state == cluster::ReplicaState::kLeaving) continue;
    desired.push_back({replica.replica, replica.node, false});
  }
  const bool has_desired_members = HasMembers(group, desired);
  bool has_changed = false;
  bool is_step_due = false;
  {
    MutexLock lock(mutex_);
    if (!leadership_.has_value() || leadership_->term != group.term) return false;
    if (!leadership_->has_caught_up) return false;
    const uint64_t reached = has_desired_members ? catalog->placement.conf_version : 0;
    has_changed = std::exchange(leadership_->conf_version, reached) != reached;
    is_step_due = Now() >= leadership_->next_step;
  }
  if (has_changed) WakeScheduler();
  if (has_desired_members) return true;
  auto next = NextMembers(group, desired);
  if (next.has_value() && is_step_due)
    ProposeMembershipChange({*std::move(next), group.members_index});
  return false;
}

void Driver::ProposeMembershipChange(consensus::MembershipChange change) {
  if (changing_members_.exchange(true)) return;
  environment_.host->ChangeMembers(kPlacementGroup, std::move(change), Now() + kStepTimeout,
                                   [self = shared_from_this()](const StatusOr<LogIndex>& index) {
                                     self->changing_members_ = false;
                                     if (index.ok()) return;
                                     VECTRON_LOG_DEBUG("placement: membership change failed: {}",
                                                       index.status().ToString());
                                     MutexLock lock(self->mutex_);
                                     if (self->leadership_.has_value())
                                       self->leadership_->next_step = self->Now() + kStepDelay;
                                   });
}

ClusterView Driver::MakeView(const Catalog& catalog) const {
  PlacementLeadership leadership{options_.node, {}, 0, machine_->AppliedIndex()};
  if (leadership_.has_value()) {
    leadership.term = leadership_->term;
    leadership.conf_version = leadership_->conf_version;
  }
  return ClusterView(catalog, liveness_, Now(), leadership,
                     {.repair_after = options_.repair_after});
}

std::vector<Pin> Driver::Pins() {
  const TimePoint now = Now();
  std::erase_if(pins_, [&](const auto& entry) { return entry.second.until <= now; });
  std::vector<Pin> pins;
  for (const auto& [shard, entry] : pins_) {
    pins.push_back({shard, now < entry.leader_until ? entry.leader : NodeId()});
  }
  return pins;
}

void Driver::RunScheduler() {
  if (updating_.exchange(true)) {
    rerun_scheduler_ = true;
    return;
  }
  rerun_scheduler_ = false;
  const CatalogPtr catalog = machine_->Current();
  UpdateReplicas update;
  std::optional<ReplicaId> next_leader;
  {
    MutexLock lock(mutex_);
    next_schedule_ = Now() + kSchedulePeriod;
    const ClusterView view = MakeView(*catalog);
    Plan plan = MakePlan(view, scheduler_options_, Pins());
    transfers_.clear();
    for (const auto& [node, transfer] : plan.transfers) transfers_[node].push_back(transfer);
    lags_.Update(view, Now());
    UpdateShardGauges(view, plan, lags_.Longest(Now()));
    update = std::move(plan.update);
    next_leader = plan.placement_leader;
  }
  if (next_leader.has_value()) environment_.host->TransferLeadership(kPlacementGroup, *next_leader);
  if (update.empty()) {
    updating_ = false;
    return;
  }
  client_->Change(
      WithTimestamp(std::move(update)), Now() + kUpdateTimeout,
      [self = shared_from_this(), map_version = catalog->map_version](
          const StatusOr<CommandResult>& result) { self->OnUpdated(map_version, result); });
}

void Driver::OnUpdated(uint64_t known_version, const StatusOr<CommandResult>& result) {
  updating_ = false;
  if (!result.ok()) {
    VECTRON_LOG_DEBUG("placement: replica update failed: {}", result.status().ToString());
  }
  // An update that changed the map may unblock further changes.
  const bool has_updates = result.ok() && result->map_version > known_version;
  if (rerun_scheduler_ || has_updates) WakeScheduler();
}

void Driver::CompletePending() {
  PendingChanges::Completions completions;
  {
    MutexLock lock(mutex_);
    if (pending_.size() == 0) return;
    // Read under the lock, so that the catalog is as new as every waiting change.
    completions = pending_.Collect(*machine_->Current(), liveness_, Now());
    if (!leadership_.has_value()) {
      // Heartbeats now go to the new leader, so redirect the callers there.
      const auto failed = pending_.FailFences(NotLeader(kPlacementGroup, std::nullopt));
      completions.insert(completions.end(), failed.begin(), failed.end());
    }
  }
  for (const std::function<void()>& respond : completions) respond();
}

// Aborting a live change between two of its steps is harmless: it restarts.
void Driver::AbortAbandonedChanges() {
  AbortChanges abort;
  {
    MutexLock lock(mutex_);
    abort.fences = pending_.AbandonedFences(*machine_->Current());
  }
  if (abort.fences.empty() || aborting_.exchange(true)) return;
  client_->Change(WithTimestamp(std::move(abort)), Now() + kUpdateTimeout,
                  [self = shared_from_this()](const auto&) { self->aborting_ = false; });
}

void Driver::UpdateShardGauges(const ClusterView& view, const Plan& plan, Duration lag) {
  size_t leaderless = 0;
  size_t missing = 0;
  size_t change_count = plan.update.changes.size();
  for (const ClusterView::Group& group : view.groups()) {
    change_count += group.is_changing() ? 1 : 0;
    if (group.is_placement()) continue;
    leaderless += group.leader.has_value() ? 0 : 1;
    missing += group.size - std::min<size_t>(group.size, group.live_voter_count());
  }
  gauges_.shards_leaderless.Set(static_cast<double>(leaderless));
  gauges_.replicas_missing.Set(static_cast<double>(missing));
  gauges_.lag_seconds.Set(std::chrono::duration<double>(lag).count());
  gauges_.changes.Set(static_cast<double>(change_count));
}

void Driver::UpdateGauges(bool is_leader) {
  const CatalogPtr catalog = machine_->Current();
  gauges_.is_leader.Set(is_leader ? 1 : 0);
  gauges_.map_version.Set(static_cast<double>(catalog->map_version));
  gauges_.collections.Set(static_cast<double>(catalog->collections.size()));
  gauges_.watchers.Set(static_cast<double>(watchers_->count()));
  if (!is_leader) {
    gauges_.shards_leaderless.Set(0);
    gauges_.replicas_missing.Set(0);
    gauges_.lag_seconds.Set(0);
    gauges_.changes.Set(0);
  }
  MutexLock lock(mutex_);
  size_t workers = 0;
  size_t alive = 0;
  for (const auto& [node, info] : catalog->nodes) {
    if (!info.roles.worker || info.state == cluster::NodeState::kRemoved) continue;
    ++workers;
    if (is_leader && liveness_.IsAlive(node, Now())) ++alive;
  }
  gauges_.workers.Set(static_cast<double>(workers));
  gauges_.workers_alive.Set(static_cast<double>(alive));
}

}  // namespace vectron::placement
