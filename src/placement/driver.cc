#include "placement/driver.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <functional>
#include <system_error>
#include <utility>

#include "base/check.h"
#include "base/logging.h"
#include "base/runtime.h"
#include "cluster/catalog_proto.h"
#include "consensus/membership_plan.h"
#include "placement/admin_commands.h"
#include "placement/cluster_status.h"
#include "placement/commands.h"
#include "placement/dropped_collections.h"
#include "placement/labels.h"
#include "placement/mirrors.h"

namespace vectron::placement {
namespace {

constexpr std::chrono::seconds kInitTimeout{5};
constexpr std::chrono::milliseconds kReadyRetryDelay{50};

constexpr std::chrono::milliseconds kStartupMaintenancePeriod{10};  // until this member is ready
constexpr std::chrono::milliseconds kMaintenancePeriod{250};
constexpr std::chrono::milliseconds kBusyMaintenancePeriod{50};  // during a membership change
// The scheduler runs this long after a change, so that one run handles a burst of changes.
constexpr std::chrono::milliseconds kWakeupDelay{10};
// The scheduler also runs periodically, because no event signals that a node's heartbeats stopped.
constexpr std::chrono::milliseconds kSchedulePeriod{1000};
constexpr std::chrono::seconds kUpdateTimeout{5};
// A longer gap between two leadership checks means that the process was suspended.
constexpr std::chrono::seconds kProcessPauseThreshold{2};
// How long a membership change of the placement group waits for new replicas to catch up. The wait
// is limited because those replicas may be dead, and may already have been replaced in the catalog.
constexpr std::chrono::seconds kMembershipChangeTimeout{3};
constexpr std::chrono::milliseconds kMembershipRetryDelay{200};  // backoff after a failed change
// A member that has had no leader for this long fails its pending WatchMap calls. The value is
// longer than an election takes.
constexpr std::chrono::seconds kLeaderlessTimeout{2};

constexpr std::chrono::milliseconds kRetryDelay{20};
// A new leader receives a heartbeat from every live node within this time.
constexpr std::chrono::seconds kNewLeaderGracePeriod{3};
constexpr std::chrono::minutes kLeaderTransferTimeout{1};
// A fence is the minimum cluster map version that a shard accepts in a request. This is how long a
// metadata change waits for a shard to commit a new fence. For a shard without a leader,
// PlacementOptions::fence_timeout applies instead.
constexpr std::chrono::seconds kFenceWaitMax{10};
// How long a new node may take to respond at its advertised address.
constexpr std::chrono::seconds kVerifyAddressTimeout{2};

std::string MakeClusterId(Runtime* runtime) {
  return fmt::format("{:016x}{:016x}", runtime->NewSeed(), runtime->NewSeed());
}

std::vector<consensus::Member> InitialRaftMembers(const PlacementOptions& options) {
  std::vector<consensus::Member> members;
  while (members.size() < InitialPlacementSize(options.initial_members)) {
    const NodeId node = options.initial_members[members.size()].node;
    members.push_back({ReplicaId(members.size() + 1), node, false});
  }
  return members;
}

Status ValidateRegistration(const cluster::RegisterRequest& request) {
  const cluster::NodeAddresses& addresses = request.addresses;
  for (const std::string* address : {&addresses.internal, &addresses.http, &addresses.grpc}) {
    if (address->size() <= cluster::kAddressBytesMax) continue;
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("a node's address has {} bytes, the limit is {}", address->size(),
                                 cluster::kAddressBytesMax));
  }
  return ValidateLabels(request.labels);
}

// A new leader initially presumes that workers are alive, although some may have failed together
// with the previous leader. Returns whether most of those workers have sent it a heartbeat.
bool AreMostWorkersConfirmedAlive(const ClusterView& view) {
  size_t confirmed_count = 0;
  for (const ClusterView::Node& node : view.nodes())
    confirmed_count += node.AcceptsReplicas(/*for_placement=*/false) && node.confirmed_alive;
  const size_t alive = view.CountWorkers();
  return 2 * confirmed_count > alive || alive == 0;
}

// Returns the shards that are being searched, for each node that has one of their voters.
std::map<NodeId, std::vector<ShardId>> FindSearchedShards(const ClusterView& view) {
  const auto has_searches = [](const std::vector<ClusterView::Replica>& replicas) {
    return std::any_of(replicas.begin(), replicas.end(), [](const ClusterView::Replica& replica) {
      return replica.live && replica.report != nullptr &&
             replica.report->stats.searches_per_second > 0;
    });
  };
  std::map<NodeId, std::vector<ShardId>> searched;
  for (const ClusterView::Group& group : view.groups()) {
    if (group.is_placement() ||
        !(has_searches(group.replicas) || has_searches(group.read_replicas)))
      continue;
    for (const ClusterView::Replica& replica : group.replicas)
      searched[replica.info.node].push_back(group.shard->id);
  }
  return searched;
}

void LogMembershipChanges(const ClusterView& view, const pb::UpdateReplicas& update) {
  for (const pb::ReplicaChange& change : update.changes()) {
    const auto& removed = change.remove_replicas();
    if (change.add_nodes().empty() && removed.empty()) continue;
    std::vector<uint64_t> removed_from;
    for (const ClusterView::Replica& replica : view.Find(GroupId(change.group()))->replicas) {
      if (std::count(removed.begin(), removed.end(), replica.info.replica.value()) > 0)
        removed_from.push_back(replica.info.node.value());
    }
    VECTRON_LOG_INFO("placement: group {}: adding replicas on nodes {}, removing those on nodes {}",
                     change.group(), change.add_nodes(), removed_from);
  }
}

void LogReshardings(const pb::UpdateReplicas& update) {
  for (const pb::BeginResharding& begin : update.begun()) {
    VECTRON_LOG_INFO("placement: collection '{}': replacing {} shards, from shard {} on, with {}",
                     begin.collection(), begin.sources_size(), begin.sources(0),
                     begin.ranges_size());
  }
  for (const pb::AdvanceResharding& advance : update.advanced()) {
    const auto step = static_cast<ReshardingStep>(advance.step());
    VECTRON_LOG_INFO("placement: collection '{}': {} the new shards, from shard {} on",
                     advance.collection(),
                     step == ReshardingStep::kSwitch    ? "switching to"
                     : step == ReshardingStep::kPublish ? "publishing"
                                                        : "giving up",
                     advance.first_target());
  }
}

// Returns the other node that has the request's internal address, or null.
const cluster::NodeInfo* FindAddressHolder(const cluster::RegisterRequest& request,
                                           const Catalog& catalog) {
  if (request.addresses.internal.empty()) return nullptr;
  for (const auto& [node, info] : catalog.nodes) {
    if (info.state == cluster::NodeState::kRemoved) continue;
    if (info.addresses.internal != request.addresses.internal) continue;
    if (info.store != request.store) return &info;
  }
  return nullptr;
}

}  // namespace

Driver::Driver(const PlacementOptions& options, const PlacementEnvironment& environment)
    : options_(options),
      environment_(environment),
      scheduler_options_{.replicas_per_worker_max = options.replicas_per_worker_max},
      executor_(std::make_shared<TimerQueue>(environment.runtime, "placement")),
      watchers_(executor_.get(), options.watcher_count_max),
      metrics_(environment.metrics),
      liveness_(options.worker_alive_timeout) {}

Status Driver::Start() {
  cluster_id_ =
      options_.cluster_id.empty() ? MakeClusterId(environment_.runtime) : options_.cluster_id;
  CatalogMachine::Options machine_options;
  machine_options.runtime = environment_.runtime;
  machine_options.dir = options_.dir;
  machine_options.on_cluster_map_change = [this, executor = executor_](const auto&) {
    executor->PostUrgent([this] { OnMapChanged(); });
  };
  std::error_code error;
  if (environment_.host->HasLog(kPlacementGroup) && !std::filesystem::exists(options_.dir, error) &&
      !error) {
    // The directory is created before the group's log and never deleted while the log exists.
    return Corruption(fmt::format(
        "{} is missing, but the raft log has entries for the catalog stored there", options_.dir));
  }
  VECTRON_ASSIGN_OR_RETURN(machine_, CatalogMachine::Open(std::move(machine_options)));
  client_ = std::make_unique<GroupClient>(GroupClient::Environment{
      environment_.runtime, environment_.host, executor_, machine_, options_.node});
  // A missing checkpoint is detected here, as a gap between the applied index and the log.
  VECTRON_RETURN_IF_ERROR(
      Annotate(environment_.host->StartGroup(
                   {kPlacementGroup, options_.self, InitialRaftMembers(options_)}, machine_),
               options_.dir));
  executor_->Post([this] {
    leader_last_seen_ = Now();
    RunMaintenance();
    AwaitReady();
  });
  return OkStatus();
}

void Driver::Stop() {
  if (!Shutdown()) return;
  const Status saved = machine_->WriteCheckpoint();
  if (!saved.ok()) VECTRON_LOG_WARN("placement: {}", saved.ToString());
}

bool Driver::Shutdown() {
  if (std::exchange(is_stopped_, true)) return false;
  executor_->Stop();  // this thread now owns the executor's state
  watchers_.Close();
  if (client_ == nullptr) return false;
  client_->Stop();
  pending_ = {};  // fails the pending calls
  const Status stopped = environment_.host->StopGroup(kPlacementGroup);
  if (!stopped.ok())
    VECTRON_LOG_WARN("placement: failed to stop the raft group: {}", stopped.ToString());
  return true;
}

void Driver::InitializeCluster() {
  if (options_.initial_members.empty() || std::exchange(in_flight_.initialization, true)) return;
  const auto member_count = static_cast<uint32_t>(InitialPlacementSize(options_.initial_members));
  client_->Propose(
      WithTimestamp(commands::InitCluster(cluster_id_, options_.initial_members, member_count)),
      Now() + kInitTimeout, [this](const StatusOr<CommandResult>& result) {
        in_flight_.initialization = false;  // allows a retry on failure
        if (!result.ok()) {
          VECTRON_LOG_WARN("placement: failed to initialize the cluster: {}",
                           result.status().ToString());
        }
      });
}

void Driver::AwaitReady() {
  ReadCatalog(kNoDeadline, [this](const StatusOr<CatalogPtr>& catalog) {
    if (catalog.ok()) return OnReady();
    // The read fails while peers are unreachable, as they are after a change of address.
    executor_->RunAfter(kReadyRetryDelay, [this] { AwaitReady(); });
  });
}

void Driver::OnReady() {
  is_ready_ = true;
  const cluster::ClusterMapPtr map = machine_->Map();
  watchers_.Publish(map);
  VECTRON_LOG_INFO("placement: cluster {}, map version {}, {} collections", map->cluster_id,
                   map->version, map->collections.size());
}

void Driver::OnMapChanged() {
  // Maps replayed at startup are older than those that watchers have already seen.
  if (is_ready_) watchers_.Publish(machine_->Map());
  CompletePending();
  WakeScheduler();
}

void Driver::RunMaintenance() {
  const StatusOr<consensus::GroupStatus> group = environment_.host->GetStatus(kPlacementGroup);
  CheckWatchers(group);
  const bool is_leader = CheckLeader().ok() && group.ok();
  bool has_desired_membership = true;
  if (is_leader && machine_->Current()->cluster_id.empty()) {
    InitializeCluster();
  } else if (is_leader) {
    has_desired_membership = ReconcileMembers(*group);
    if (Now() >= next_scheduler_run_) RunSchedulerIfCaughtUp();
    AbortAbandonedChanges();
  }
  CompletePending();
  metrics_.Update(*machine_->Current(), watchers_.count(), is_leader ? &liveness_ : nullptr, Now());
  const Duration period = !is_ready_               ? kStartupMaintenancePeriod
                          : has_desired_membership ? kMaintenancePeriod
                                                   : kBusyMaintenancePeriod;
  executor_->RunAfter(period, [this] { RunMaintenance(); });
}

void Driver::CheckWatchers(const StatusOr<consensus::GroupStatus>& group) {
  if (!group.ok() || group->is_removed) {
    return watchers_.SetError(
        MakeError(Reason::kUnavailable, "this node is no longer a member of the placement group"));
  }
  if (!group->health.ok()) return watchers_.SetError(group->health);
  if (group->is_stalled) {
    return watchers_.SetError(
        MakeError(Reason::kUnavailable, "the disk of this placement member is full or stalled"));
  }
  if (group->leader.has_value() && is_ready_) leader_last_seen_ = Now();
  const bool is_leaderless = Now() - leader_last_seen_ > kLeaderlessTimeout;
  watchers_.SetError(is_leaderless
                         ? MakeError(Reason::kUnavailable,
                                     "this placement member has no leader or has not caught up")
                         : OkStatus());
}

Status Driver::CheckLeader() {
  const StatusOr<consensus::GroupStatus> group = environment_.host->GetStatus(kPlacementGroup);
  if (!group.ok()) return group.status();
  if (!group->is_leader) {
    leadership_.reset();
    if (!group->leader.has_value()) return NotLeader(kPlacementGroup, std::nullopt);
    return NotLeader(kPlacementGroup, group->leader->node);
  }
  // RunMaintenance calls this method several times per second, so a long gap means that the process
  // was suspended.
  const Duration gap = Now() - std::exchange(last_leader_check_, Now());
  if (gap > kProcessPauseThreshold) liveness_.OnPause(gap);
  if (!leadership_.has_value() || leadership_->term != group->term) {
    leadership_ = Leadership{group->term, Now()};
    liveness_.Reset(Now());
    lags_ = {};
    timekeeper_ = {};
    pins_ = {};
    divergence_ = {};
    transfers_.clear();
    next_scheduler_run_ = Now();
  }
  return OkStatus();
}

void Driver::WakeScheduler() {
  if (std::exchange(is_wakeup_pending_, true)) return;
  executor_->RunAfter(kWakeupDelay, [this] {
    is_wakeup_pending_ = false;
    if (CheckLeader().ok()) RunSchedulerIfCaughtUp();
  });
}

void Driver::RunSchedulerIfCaughtUp() {
  if (!leadership_.has_value()) return;
  // Decisions based on a stale catalog could undo newer ones.
  if (!leadership_->has_caught_up) return CatchUp(leadership_->term);
  RunScheduler();
}

void Driver::CatchUp(Term term) {
  if (std::exchange(in_flight_.catch_up, true)) return;
  ReadCatalog(Now() + kUpdateTimeout, [this, term](const StatusOr<CatalogPtr>& catalog) {
    in_flight_.catch_up = false;
    if (!catalog.ok()) return;  // RunMaintenance will retry
    if (leadership_.has_value() && leadership_->term == term) leadership_->has_caught_up = true;
    WakeScheduler();
  });
}

bool Driver::ReconcileMembers(const consensus::GroupStatus& group) {
  const CatalogPtr catalog = machine_->Current();
  std::vector<consensus::Member> desired;
  for (const cluster::ShardReplica& replica : catalog->placement.replicas) {
    if (replica.state == cluster::ReplicaState::kLeaving) continue;
    desired.push_back({replica.replica, replica.node, false});
  }
  if (!leadership_.has_value() || leadership_->term != group.term) return false;
  if (!leadership_->has_caught_up) return false;
  const bool has_desired_members = HasDesiredMembers(group, desired);
  const uint64_t reached = has_desired_members ? catalog->placement.conf_version : 0;
  if (std::exchange(leadership_->conf_version, reached) != reached) WakeScheduler();
  if (has_desired_members) return true;
  auto next = NextMembershipStep(group, desired);
  if (next.has_value() && Now() >= leadership_->next_change_time)
    ProposeMembershipChange({*std::move(next), group.membership_index});
  return false;
}

void Driver::ProposeMembershipChange(consensus::MembershipChange change) {
  if (std::exchange(in_flight_.membership_change, true)) return;
  environment_.host->ChangeMembers(
      kPlacementGroup, std::move(change), Now() + kMembershipChangeTimeout,
      PostingTo<LogIndex>(executor_, [this](const StatusOr<LogIndex>& index) {
        in_flight_.membership_change = false;
        if (index.ok()) return;
        VECTRON_LOG_DEBUG("placement: membership change failed: {}", index.status().ToString());
        if (leadership_.has_value()) leadership_->next_change_time = Now() + kMembershipRetryDelay;
      }));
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

void Driver::RunScheduler() {
  should_rerun_scheduler_ = in_flight_.replica_update;
  if (in_flight_.replica_update) return;
  next_scheduler_run_ = Now() + kSchedulePeriod;
  const CatalogPtr catalog = machine_->Current();
  const ClusterView view = MakeView(*catalog);
  Plan plan = MakePlan(view, scheduler_options_, pins_.Active(Now()));
  transfers_.clear();
  for (const auto& [node, transfer] : plan.transfers) transfers_[node].push_back(transfer);
  lags_.Update(view, Now());
  divergence_ = plan.divergence;
  searched_shards_ = FindSearchedShards(view);
  metrics_.UpdateShards(view, plan, lags_.MaxLag(Now()), divergence_);
  metrics_.UpdateExpiry(*catalog, timekeeper_.IsPaused(Now()));
  if (plan.placement_leader.has_value()) {
    environment_.host->TransferLeadership(kPlacementGroup, *plan.placement_leader);
  }
  for (const auto& [collection, reason] :
       PlanPurges(view, timekeeper_.CutoffMs(options_.dropped_retention, Now()))) {
    plan.update.add_purged(collection->id.value());
    const std::string text = fmt::format("placement: purging the dropped collection '{}' (id {})",
                                         collection->config.name, collection->id.value());
    if (reason.empty()) {
      VECTRON_LOG_INFO("{}", text);
    } else {
      VECTRON_LOG_WARN("{} early, because {}", text, reason);
    }
  }
  if (plan.update.ByteSizeLong() == 0) return;
  LogMembershipChanges(view, plan.update);
  LogReshardings(plan.update);
  in_flight_.replica_update = true;
  client_->Propose(WithTimestamp(commands::UpdateReplicas(std::move(plan.update))),
                   Now() + kUpdateTimeout,
                   [this, version = catalog->map_version](const auto& result) {
                     OnReplicasUpdated(version, result);
                   });
}

void Driver::OnReplicasUpdated(uint64_t known_version, const StatusOr<CommandResult>& result) {
  in_flight_.replica_update = false;
  if (!result.ok()) {
    VECTRON_LOG_DEBUG("placement: replica update failed: {}", result.status().ToString());
  }
  // An update that changed the map may unblock further changes.
  const bool map_changed = result.ok() && result->map_version > known_version;
  if (should_rerun_scheduler_ || map_changed) WakeScheduler();
}

void Driver::CompletePending() {
  if (pending_.size() == 0) return;
  PendingChanges::Completions completions =
      pending_.CollectFinished(*machine_->Current(), liveness_, Now());
  if (!leadership_.has_value()) {
    // Shards confirm their fences in heartbeats, which now go to the new leader. Fail the calls
    // that wait for a fence, so that they are retried there.
    const auto failed = pending_.FailFenceWaits(NotLeader(kPlacementGroup, std::nullopt));
    completions.insert(completions.end(), failed.begin(), failed.end());
  }
  for (const std::function<void()>& respond : completions) respond();
}

void Driver::CompletePendingBy(Deadline deadline) {
  executor_->RunAt(deadline, [this] { CompletePending(); });
  CompletePending();
}

// This may also abort a fenced change that is between two of its steps. That is harmless, because
// the change then restarts.
void Driver::AbortAbandonedChanges() {
  const FenceVersions fences = pending_.AbandonedFences(*machine_->Current());
  if (fences.empty() || std::exchange(in_flight_.abort, true)) return;
  client_->Propose(WithTimestamp(commands::AbortChanges(fences)), Now() + kUpdateTimeout,
                   [this](const auto&) { in_flight_.abort = false; });
}

bool Driver::IsNewLeader() const {
  return leadership_.has_value() && Now() < leadership_->since + kNewLeaderGracePeriod;
}

Status Driver::RejectIfBusy() const {
  if (pending_.size() < options_.pending_change_count_max) return OkStatus();
  return MakeError(Reason::kOverloaded,
                   fmt::format("too many cluster changes in flight ({})", pending_.size()),
                   {{"retry_after_ms", "1000"}});
}

template <typename T>
void Driver::StartOnExecutor(Task<T> task, Callback<T> done) {
  executor_->Post([task = std::move(task), respond = Responder(std::move(done))]() mutable {
    std::move(task).Start(std::move(respond));
  });
}

Task<> Driver::SleepBeforeRetry() {
  co_return co_await AwaitCall([&](auto done) {
    executor_->RunAfter(kRetryDelay, [done = std::move(done)]() mutable { done(OkStatus()); });
  });
}

void Driver::CreateCollection(cluster::CollectionSettings settings, Deadline deadline,
                              Callback<cluster::CollectionInfo> done) {
  const Status valid = ValidateCollectionConfig(settings.config);
  if (!valid.ok()) return done(valid);
  StartOnExecutor(RunCreation(std::move(settings), deadline), std::move(done));
}

Task<cluster::CollectionInfo> Driver::RunCreation(cluster::CollectionSettings settings,
                                                  Deadline deadline) {
  VECTRON_CO_RETURN_IF_ERROR(RejectIfBusy());
  StatusOr<CommandResult> result;
  while (true) {
    VECTRON_CO_ASSIGN_OR_RETURN(const CatalogPtr catalog, co_await client_->Read(deadline));
    VECTRON_CO_ASSIGN_OR_RETURN(auto command, PlanCreation(settings, *catalog, deadline));
    if (!command.has_value()) {
      VECTRON_CO_RETURN_IF_ERROR(co_await SleepBeforeRetry());
      continue;
    }
    result = co_await client_->Propose(*std::move(command), deadline);
    // STALE_EPOCH means that a chosen worker was drained or removed concurrently.
    if (ReasonOf(result.status()) != Reason::kStaleEpoch || Now() >= deadline) break;
  }
  VECTRON_CO_RETURN_IF_ERROR(result.status());
  auto info = co_await AwaitCall<cluster::CollectionInfo>([&](auto done) {
    pending_.AddCreationWait(settings.config.name, CollectionId(result->id), deadline,
                             std::move(done));
    CompletePendingBy(deadline);
  });
  if (ReasonOf(info.status()) != Reason::kShuttingDown) co_return info;
  // The collection already exists. SHUTTING_DOWN would tell the caller that the call had no effect,
  // so the caller would retry and get COLLECTION_EXISTS.
  co_return MakeError(Reason::kOutcomeUnknown,
                      "the collection was created, but the placement driver stopped before the "
                      "collection was ready");
}

StatusOr<std::optional<Command>> Driver::PlanCreation(const cluster::CollectionSettings& settings,
                                                      const Catalog& catalog, Deadline deadline) {
  const auto existing = catalog.collections.find(settings.config.name);
  if (existing != catalog.collections.end()) {
    return CollectionExistsError(settings.config, existing->second.config);
  }
  VECTRON_RETURN_IF_ERROR(CheckLeader());                        // only the leader tracks liveness
  VECTRON_RETURN_IF_ERROR(CheckRoomForCollection(catalog, {}));  // The plan checks its replicas.
  VECTRON_RETURN_IF_ERROR(RequireIndexSettings(settings, catalog));
  VECTRON_RETURN_IF_ERROR(CheckMayAddCollection(catalog, settings.config.name));
  CollectionConfig config = settings.config;
  if (config.replication_factor == 0) {
    config.replication_factor = options_.default_replication_factor;
  }
  if (config.replication_factor == 0) {
    config.replication_factor = DefaultReplicationFactor(catalog);
    config.is_replication_provisional = config.replication_factor == 1;
  }
  const ClusterView view = MakeView(catalog);
  if (Now() + kRetryDelay < deadline && IsNewLeader() && !AreMostWorkersConfirmedAlive(view)) {
    return std::nullopt;
  }
  const std::vector<HashRange>& ranges = settings.initial_ranges;
  CollectionConfig initial = config;
  if (!ranges.empty()) initial.shard_count = static_cast<uint32_t>(ranges.size());
  VECTRON_ASSIGN_OR_RETURN(const auto placements,
                           PlanCollectionPlacement(initial, view, scheduler_options_));
  return WithTimestamp(
      commands::CreateCollection({config, settings.attributes, ranges}, placements));
}

void Driver::DropCollection(std::string name, Deadline deadline, Callback<bool> done) {
  const Status valid = ValidateCollectionName(name);
  if (!valid.ok()) return done(valid);
  StartOnExecutor(RunDrop(std::move(name), deadline), std::move(done));
}

Task<bool> Driver::RunDrop(std::string name, Deadline deadline) {
  VECTRON_CO_ASSIGN_OR_RETURN(CatalogPtr catalog, co_await client_->Read(deadline));
  VECTRON_CO_RETURN_IF_ERROR(RejectIfBusy());
  if (!catalog->collections.contains(name)) co_return false;
  VECTRON_CO_RETURN_IF_ERROR(CheckLeader());  // shards confirm fences only to the leader
  Command drop = WithTimestamp(commands::DropCollection(name));
  VECTRON_CO_ASSIGN_OR_RETURN(
      const CommandResult result,
      co_await CommitFenced(std::move(drop), std::move(catalog), FenceMode::kAbort, deadline));
  co_return result.id != 0;
}

void Driver::KeepDroppedCollection(Command* command) const {
  const std::string& name = command->has_drop_collection() ? command->drop_collection().name()
                            : command->publish_collection().replace()
                                ? command->publish_collection().name()
                                : command->change_standby().drop();
  const CatalogPtr catalog = machine_->Current();
  const auto found = catalog->collections.find(name);
  if (found == catalog->collections.end() || IsStagingName(name) ||
      options_.dropped_retention == Duration::zero() ||
      !IsEnabled(kUndelete, catalog->cluster_version)) {
    return;
  }
  // The heartbeats that confirmed the fence have brought the time and the final sizes.
  const auto record = PlanKeeping(found->second, MakeView(*catalog),
                                  timekeeper_.LatestMs(Now()).value_or(command->time_ms()));
  if (record.has_value()) return ToProto(*record, command->mutable_keep_dropped());
  VECTRON_LOG_WARN(
      "placement: collection '{}' cannot be undeleted, because a node is short of disk space",
      name);
}

Status Driver::CheckRoomForCollection(const Catalog& catalog,
                                      const std::vector<NodeId>& nodes) const {
  if (catalog.collections.size() >= options_.collection_count_max) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("the cluster has reached its limit of {} collections",
                                 catalog.collections.size()));
  }
  if (nodes.empty()) return OkStatus();
  const ClusterView view = MakeView(catalog);
  for (const ClusterView::Node& node : view.nodes()) {
    const auto count = static_cast<size_t>(std::count(nodes.begin(), nodes.end(), node.info->node));
    if (count > 0 && node.replica_count + count > options_.replicas_per_worker_max)
      return TooManyShardsError(scheduler_options_);
  }
  return OkStatus();
}

Task<CommandResult> Driver::CommitFenced(Command command, CatalogPtr catalog, FenceMode mode,
                                         Deadline deadline) {
  // Wait for fences for at most 3/4 of the remaining time, so that there is time left to commit the
  // command or to report the failure.
  const Deadline latest = Now() + (deadline - Now()) / 4 * 3;
  const Duration wait_max = mode == FenceMode::kForce ? options_.fence_timeout : kFenceWaitMax;
  auto await_fences = [this, mode, latest, wait_max](FenceScopes scopes,
                                                     Callback<FenceVersions> enforced) {
    const Deadline until = std::min<Deadline>(latest, Now() + wait_max);
    pending_.AddFenceWait(std::move(scopes), mode, Now() + options_.fence_timeout, until,
                          std::move(enforced));
    CompletePendingBy(until);
  };
  return CommitFencedChange({environment_.runtime, client_.get(), std::move(await_fences),
                             std::bind_front(&Driver::KeepDroppedCollection, this)},
                            std::move(command), std::move(catalog), deadline);
}

void Driver::GetMap(Deadline deadline, Callback<cluster::ClusterMapPtr> done) {
  client_->Read(deadline, [machine = machine_,
                           done = std::move(done)](const StatusOr<CatalogPtr>& catalog) mutable {
    if (!catalog.ok()) return done(catalog.status());
    done(machine->Map());  // at least as new as `catalog`
  });
}

void Driver::WatchMap(uint64_t known_version, Deadline deadline,
                      Callback<cluster::ClusterMapPtr> done) {
  watchers_.Watch(known_version, deadline, std::move(done));
}

void Driver::ChangeCluster(cluster::ClusterChange change, Deadline deadline,
                           Callback<uint64_t> done) {
  StartOnExecutor(RunAdminCommand(std::move(change), deadline), std::move(done));
}

Task<uint64_t> Driver::RunAdminCommand(cluster::ClusterChange change, Deadline deadline) {
  VECTRON_CO_RETURN_IF_ERROR(RejectIfBusy());
  const bool is_forced = std::holds_alternative<cluster::ForceDropCollection>(change) ||
                         std::holds_alternative<cluster::ForceChangeAliases>(change);
  const FenceMode mode = is_forced ? FenceMode::kForce : FenceMode::kAbort;
  Status retry_cause;
  while (true) {
    if (!retry_cause.ok()) {
      if (Now() + kRetryDelay >= deadline) co_return retry_cause;
      VECTRON_CO_RETURN_IF_ERROR(co_await SleepBeforeRetry());
    }
    VECTRON_CO_ASSIGN_OR_RETURN(CatalogPtr catalog, co_await client_->Read(deadline));
    VECTRON_CO_RETURN_IF_ERROR(CheckLeader());
    const auto* const request = std::get_if<v1::ChangeClusterRequest>(&change);
    if (request != nullptr && request->has_resume_expiry()) {
      retry_cause = timekeeper_.Resume(request->resume_expiry(), Now());
      if (ReasonOf(retry_cause) == Reason::kUnavailable) continue;
      VECTRON_CO_RETURN_IF_ERROR(retry_cause);
      co_return catalog->map_version;
    }
    StatusOr<AdminPlan> plan = PlanAdminCommand(change, MakeView(*catalog));
    if (ReasonOf(plan.status()) == Reason::kUnavailable && IsNewLeader()) {
      retry_cause = plan.status();  // The workers may not have reported to the new leader yet.
      continue;
    }
    VECTRON_CO_RETURN_IF_ERROR(plan.status());
    if (!plan->command.has_value())
      co_return co_await FinishAdminCommand(plan->pin, catalog->map_version, deadline);

    if (!plan->added_replicas.empty())
      VECTRON_CO_RETURN_IF_ERROR(CheckRoomForCollection(*catalog, plan->added_replicas));
    // If one of these commands has no effect (result id 0), the catalog changed after it was
    // planned.
    const pb::UpdateReplicas& update = plan->command->update_replicas();
    const bool retry_if_noop = !update.changes().empty() || !update.purged().empty() ||
                               plan->command->has_drop_collection();
    Command command = WithTimestamp(*std::move(plan->command));
    const StatusOr<CommandResult> result =
        co_await CommitFenced(std::move(command), std::move(catalog), mode, deadline);
    if (ReasonOf(result.status()) == Reason::kStaleEpoch ||
        (result.ok() && (plan->is_partial || (retry_if_noop && result->id == 0)))) {
      retry_cause =
          MakeError(Reason::kUnavailable, "the command conflicted with concurrent cluster changes");
      continue;
    }
    VECTRON_CO_RETURN_IF_ERROR(result.status());
    co_return co_await FinishAdminCommand(plan->pin, result->map_version, deadline);
  }
}

Task<uint64_t> Driver::FinishAdminCommand(std::optional<Pin> pin, uint64_t map_version,
                                          Deadline deadline) {
  const bool is_transfer = pin.has_value() && pin->leader != NodeId();
  const Deadline until = std::min(deadline, Now() + kLeaderTransferTimeout);
  if (pin.has_value()) pins_.Add(*pin, until, Now());
  WakeScheduler();
  if (!is_transfer) co_return map_version;
  co_return co_await AwaitCall<uint64_t>([&](auto done) {
    pending_.AddLeaderTransferWait(pin->shard, pin->leader, until, std::move(done));
    CompletePendingBy(until);
  });
}

void Driver::Register(cluster::RegisterRequest request, Deadline deadline,
                      Callback<cluster::RegisterResponse> done) {
  const Status status = ValidateRegistration(request);
  if (!status.ok()) return done(status);
  StartOnExecutor(RunRegistration(std::move(request), deadline), std::move(done));
}

Task<cluster::RegisterResponse> Driver::RunRegistration(cluster::RegisterRequest request,
                                                        Deadline deadline) {
  VECTRON_CO_ASSIGN_OR_RETURN(CatalogPtr catalog, co_await client_->Read(deadline));
  const bool is_new = request.node == NodeId() && !request.addresses.internal.empty();
  if (is_new && environment_.fetch_store_id && CheckLeader().ok()) {
    const Status verified = co_await VerifyAddress(request, deadline);
    catalog = machine_->Current();
    // If the address is taken, the code below produces a more specific error.
    if (!verified.ok() && FindAddressHolder(request, *catalog) == nullptr) co_return verified;
  }
  VECTRON_CO_RETURN_IF_ERROR(CheckLeader());
  Command command = WithTimestamp(commands::RegisterNode(request));
  if (const cluster::NodeInfo* holder = FindAddressHolder(request, *catalog)) {
    VECTRON_CO_RETURN_IF_ERROR(TakeOverAddress(*holder, *catalog, command.mutable_register_node()));
  }
  VECTRON_CO_ASSIGN_OR_RETURN(const CommandResult result,
                              co_await client_->Propose(std::move(command), deadline));
  const NodeId node(result.id);
  if (CheckLeader().ok()) liveness_.OnRegister(node, Now());
  co_return cluster::RegisterResponse{node, machine_->Current()->cluster_id};
}

Task<> Driver::VerifyAddress(const cluster::RegisterRequest& request, Deadline deadline) {
  const StatusOr<StoreId> store = co_await AwaitCall<StoreId>([&](auto done) {
    environment_.fetch_store_id(request.addresses.internal,
                                std::min(deadline, Now() + kVerifyAddressTimeout),
                                PostingTo(executor_, std::move(done)));
  });
  if (store.ok() && *store == request.store) co_return OkStatus();
  std::string cause = "a different node responds at that address";
  if (!store.ok()) cause = std::string(store.status().message());
  // Not retryable, because other placement members would get the same result.
  co_return Internal(
      fmt::format("the placement driver (node {}) cannot reach this node at {}: {}. "
                  "Set --advertise to an address that the other nodes can reach",
                  options_.node.value(), request.addresses.internal, cause));
}

Status Driver::TakeOverAddress(const cluster::NodeInfo& holder, const Catalog& catalog,
                               pb::RegisterNode* command) const {
  if (holder.node == options_.node || liveness_.IsAlive(holder.node, Now())) {
    const auto timeout = std::chrono::ceil<std::chrono::seconds>(options_.worker_alive_timeout);
    return MakeError(Reason::kUnavailable,
                     fmt::format("address {} is in use by live node {}: use a different address, "
                                 "or stop that node and retry after {} s",
                                 holder.addresses.internal, holder.node.value(), timeout.count()));
  }
  command->set_displaced_node(holder.node.value());
  // The registering node may be `holder` itself, restarted with the wrong data directory by
  // mistake. So do not remove `holder` from the cluster if its data is still needed.
  const bool is_new = command->node() == 0;
  command->set_remove_displaced(is_new && CheckSafeToRemove(MakeView(catalog), holder.node).ok());
  return OkStatus();
}

void Driver::Heartbeat(cluster::HeartbeatRequest request,
                       Callback<cluster::HeartbeatResponse> done) {
  executor_->PostUrgent(
      [this, request = std::move(request), respond = Responder(std::move(done))]() mutable {
        respond(RecordHeartbeat(request));
      });
}

StatusOr<cluster::HeartbeatResponse> Driver::RecordHeartbeat(
    const cluster::HeartbeatRequest& request) {
  VECTRON_RETURN_IF_ERROR(CheckLeader());
  const CatalogPtr catalog = machine_->Current();
  const auto node = catalog->nodes.find(request.node);
  if (node == catalog->nodes.end()) {
    if (!is_ready_) {
      return MakeError(Reason::kUnavailable, "this placement member has not caught up yet");
    }
    return InvalidArgument(fmt::format("node {} is not registered", request.node.value()));
  }
  if (node->second.state == cluster::NodeState::kRemoved) {
    return InvalidArgument(
        fmt::format("node {} was permanently removed from this cluster", request.node.value()));
  }
  VECTRON_RETURN_IF_ERROR(CheckClusterVersionSupported(
      "this node", request.versions, catalog->cluster_version, Reason::kInvalidArgument));
  if (liveness_.OnHeartbeat(request, Now())) WakeScheduler();
  cluster::HeartbeatResponse response{catalog->map_version};
  const bool is_alone =
      std::all_of(catalog->nodes.begin(), catalog->nodes.end(), [&](const auto& other) {
        return other.first == request.node || other.second.state == cluster::NodeState::kRemoved;
      });
  timekeeper_.OnHeartbeat(request, is_alone, Now(), &response);
  const auto transfers = transfers_.find(request.node);
  if (transfers != transfers_.end()) response.transfers = transfers->second;
  const auto outvoted = divergence_.outvoted.find(request.node);
  if (outvoted != divergence_.outvoted.end()) response.diverged = outvoted->second;
  const auto searched = searched_shards_.find(request.node);
  if (searched != searched_shards_.end()) response.searched_shards = searched->second;
  CompletePending();
  return response;
}

void Driver::GetStatus(Deadline deadline, Callback<cluster::ClusterStatus> done) {
  ReadCatalog(deadline, [this, respond = Responder(std::move(done))](
                            const StatusOr<CatalogPtr>& catalog) mutable {
    if (!catalog.ok()) return respond(catalog.status());
    const Status leader = CheckLeader();
    if (!leader.ok()) return respond(leader);
    const ClusterView view = MakeView(**catalog);
    const Plan plan = MakePlan(view, scheduler_options_, pins_.Active(Now()));
    cluster::ClusterStatus status = DescribeCluster(view, plan, liveness_, lags_, Now());
    AddExpiryAdvice(view, timekeeper_.Describe(Now()), &status);
    ListDropped(**catalog, options_.dropped_retention, &status);
    respond(std::move(status));
  });
}

}  // namespace vectron::placement
