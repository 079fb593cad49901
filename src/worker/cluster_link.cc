#include "worker/cluster_link.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/logging.h"
#include "shard/apply/command.h"

namespace vectron::worker {
namespace {

constexpr std::chrono::seconds kCallTimeout{5};
constexpr std::chrono::seconds kWatchTimeout{30};
constexpr std::chrono::milliseconds kRetryBackoffMin{20};
constexpr std::chrono::milliseconds kRetryBackoffMax{1000};
// The worker changes a shard's Raft membership only if the placement driver has confirmed, within
// this many heartbeat intervals, that the worker's cluster map is current.
constexpr int kMapFreshnessHeartbeats = 3;
// Polling all local replicas is expensive. So while nothing changes, the worker polls less often,
// at an interval that is proportional to the number of replicas, within these bounds.
constexpr std::chrono::milliseconds kIdlePollMin{200};
constexpr std::chrono::milliseconds kIdlePollMax{1000};
constexpr std::chrono::milliseconds kIdlePollPerReplica{2};

}  // namespace

ClusterLink::ClusterLink(Options options, const Environment& environment)
    : options_(std::move(options)),
      environment_(environment),
      cluster_id_(options_.self.cluster_id),
      registration_status_(MakeError(Reason::kUnavailable, "the worker is not registered yet")) {}

void ClusterLink::ScheduleAfter(Duration delay, void (ClusterLink::*step)()) {
  environment_.timers->RunAfter(delay, [weak = weak_from_this(), step] {
    const std::shared_ptr<ClusterLink> self = weak.lock();
    if (self != nullptr && !self->stopped_) ((*self).*step)();
  });
}

template <typename Handler>
auto ClusterLink::OnTimerThread(Handler handler) {
  return [weak = weak_from_this(), handler](const auto& response) {
    const std::shared_ptr<ClusterLink> self = weak.lock();
    if (self == nullptr) return;
    self->environment_.timers->RunAfter(Duration::zero(), [self, handler, response] {
      if (!self->stopped_) handler(*self, response);
    });
  };
}

void ClusterLink::Start() {
  ScheduleAfter(Duration::zero(), &ClusterLink::Register);
  ScheduleAfter(Duration::zero(), &ClusterLink::Poll);
}

cluster::StoreGeneration ClusterLink::Generation() const {
  return environment_.generation ? environment_.generation() : cluster::StoreGeneration();
}

void ClusterLink::Register() {
  if (std::exchange(is_registering_, true)) return;
  cluster::RegisterRequest request = options_.self;
  request.cluster_id = cluster_id_;
  request.generation = Generation();
  const cluster::StoreGeneration sent_generation = request.generation;
  environment_.placement->Register(
      std::move(request), environment_.clock->Now() + kCallTimeout,
      OnTimerThread([sent_generation](ClusterLink& self, const auto& response) {
        self.OnRegistered(response, sent_generation);
      }));
}

void ClusterLink::OnRegistered(const StatusOr<cluster::RegisterResponse>& response,
                               const cluster::StoreGeneration& sent_generation) {
  is_registering_ = false;
  Status status = response.status();
  if (response.ok() && response->node != options_.self.node) {
    status = Internal(fmt::format("registered as node {}, but this is node {}",
                                  response->node.value(), options_.self.node.value()));
  } else if (response.ok() && !cluster_id_.empty() && response->cluster_id != cluster_id_) {
    status = Internal(fmt::format("registered with cluster {}, but this node belongs to cluster {}",
                                  response->cluster_id, cluster_id_));
  }
  const Status before = RegistrationStatus();
  // A temporary outage of the placement driver does not undo an earlier registration.
  if (status.ok() || !before.ok() || ReasonOf(status) == Reason::kInvalidArgument) {
    MutexLock lock(mutex_);
    registration_status_ = status;
  }
  if (!status.ok()) {
    if (status != before) VECTRON_LOG_WARN("worker: registering: {}", status.ToString());
    retry_delay_ = std::clamp(2 * retry_delay_, kRetryBackoffMin, kRetryBackoffMax);
    return ScheduleAfter(retry_delay_, &ClusterLink::Register);
  }
  retry_delay_ = {};
  cluster_id_ = response->cluster_id;
  acked_generation_ = sent_generation.number;
  if (environment_.on_generation_acknowledged)
    environment_.on_generation_acknowledged(sent_generation);
  // Fetch the map only on the first registration. On later ones, WatchMap is already running.
  if (environment_.lifecycle->map_version() == 0) FetchMap();
}

Status ClusterLink::RegistrationStatus() const {
  MutexLock lock(mutex_);
  return registration_status_;
}

// Read the first map linearizably. A stale map might list replicas that have since been destroyed
// on this node, and they would be recreated.
void ClusterLink::FetchMap() {
  environment_.placement->GetMap(environment_.clock->Now() + kCallTimeout,
                                 OnTimerThread([](ClusterLink& self, const auto& map) {
                                   if (self.ApplyMap(map)) return self.WatchMap();
                                   self.ScheduleAfter(kRetryBackoffMin, &ClusterLink::FetchMap);
                                 }));
}

void ClusterLink::WatchMap() {
  environment_.placement->WatchMap(
      environment_.lifecycle->map_version(), environment_.clock->Now() + kWatchTimeout,
      OnTimerThread([](ClusterLink& self, const auto& map) {
        // Back off after an error, because a watch that fails immediately would cause a busy loop.
        // An unchanged map needs no backoff, because the watch returns it only at the deadline.
        const Duration delay =
            self.ApplyMap(map) || map.ok() ? Duration::zero() : kRetryBackoffMax / 4;
        self.ScheduleAfter(delay, &ClusterLink::WatchMap);
      }));
}

void ClusterLink::FetchMissedMap() {
  environment_.placement->GetMap(
      environment_.clock->Now() + kCallTimeout,
      OnTimerThread([](ClusterLink& self, const auto& map) { self.ApplyMap(map); }));
}

bool ClusterLink::ApplyMap(const StatusOr<cluster::ClusterMapPtr>& map) {
  if (!map.ok()) {
    VECTRON_LOG_DEBUG("worker: cannot get the cluster map: {}", map.status().ToString());
    return false;
  }
  if ((*map)->cluster_id != cluster_id_) {
    VECTRON_LOG_ERROR("worker: received the map of cluster {}, but this node belongs to cluster {}",
                      (*map)->cluster_id, cluster_id_);
    return false;
  }
  if ((*map)->version <= environment_.lifecycle->map_version()) return false;
  environment_.lifecycle->Apply(*map);
  environment_.resharder->SetMap(*map);
  if (environment_.on_cluster_map_change) environment_.on_cluster_map_change(*map);
  ScheduleReplicaCheck();
  return true;
}

void ClusterLink::Poll() { ScheduleAfter(CheckReplicas(), &ClusterLink::Poll); }

void ClusterLink::ScheduleReplicaCheck() {
  if (std::exchange(is_check_queued_, true)) return;
  environment_.timers->RunAfter(Duration::zero(), [self = shared_from_this()] {
    self->is_check_queued_ = false;
    if (!self->stopped_) self->CheckReplicas();
  });
}

// A shard's fence is the minimum cluster map version that the shard accepts in a request.
void ClusterLink::CommitFence(const HostedShard& hosted) {
  const shard::AppliedState state = hosted.shard->applied();
  // A new mirror has the right fence but not yet the right role.
  const bool has_role = state.resharding.is_read_only() == hosted.is_read_only;
  if (state.fence.version() >= hosted.info.fence.version() + (has_role ? 0 : 1)) return;
  const shard::ShardDescriptorPtr& descriptor = state.descriptor;
  if (descriptor == nullptr || !fences_in_flight_.insert(hosted.info.id).second) return;
  // Adding or removing a vector field raises the fence, so the fence command also carries the
  // collection's vector fields. They are sent even if the shard already has the same fields,
  // because the Raft log may hold a change to the fields that this replica has not applied yet.
  environment_.host->Propose(
      hosted.group(),
      {{},
       shard::EncodeFenceCommand(hosted.info.fence, *descriptor, &hosted.collection->vectors,
                                 hosted.is_read_only),
       DiskSpaceUse::kEssential},
      environment_.clock->Now() + kCallTimeout,
      OnTimerThread([shard = hosted.info.id](ClusterLink& self, const auto& applied) {
        self.fences_in_flight_.erase(shard);
        if (applied.ok()) self.ScheduleReplicaCheck();  // otherwise the next poll retries
      }));
}

Duration ClusterLink::CheckReplicas() {
  std::map<ShardId, ReplicaSummary> summary;
  bool all_have_leader = true;
  bool is_resharding = false;
  for (const HostedShardPtr& hosted : environment_.table->All()) {
    const auto status = environment_.host->GetStatus(hosted->group());
    ReplicaSummary& current = summary[hosted->info.id];
    all_have_leader &= status.ok() && status->leader.has_value();
    if (!status.ok()) continue;
    current = SummaryOf(*hosted, *status);
    if (status->is_leader) CommitFence(*hosted);
    is_resharding |= hosted->is_resharding();
    if (status->is_leader) {
      const internal::ReshardingState state = hosted->shard->applied().resharding;
      if (hosted->is_resharding() || state.feed_start() != 0 || state.is_filling())
        environment_.resharder->Wake(hosted->info.id);
    }
    if (environment_.clock->Now() < map_is_fresh_until_)
      environment_.reconciler->Reconcile(hosted, *status);
  }
  const size_t replica_count = summary.size();
  const bool has_changes = summary != reported_replicas_ ||
                           environment_.lifecycle->map_version() != reported_map_version_ ||
                           DestroyedReplicas() != reported_destroyed_;
  const bool is_due = environment_.clock->Now() >= next_heartbeat_;
  has_unreported_changes_ = has_changes && heartbeat_in_flight_;
  if (RegistrationStatus().ok() && (has_changes || is_due) &&
      !heartbeat_in_flight_.exchange(true)) {
    SendHeartbeat(std::move(summary));
  }
  if (RegistrationStatus().ok() && Generation().number != acked_generation_) Register();
  const ShardLifecycle::Counts counts = environment_.lifecycle->CountByState();
  const bool is_idle = all_have_leader && !has_changes && !is_resharding && counts.opening == 0 &&
                       counts.destroying == 0 && environment_.reconciler->IsIdle();
  const auto idle_poll =
      std::clamp(static_cast<int>(replica_count) * kIdlePollPerReplica, kIdlePollMin, kIdlePollMax);
  return is_idle ? std::max(options_.poll_interval, idle_poll) : options_.poll_interval;
}

std::vector<cluster::Tombstone> ClusterLink::DestroyedReplicas() const {
  std::vector<cluster::Tombstone> destroyed = environment_.lifecycle->DestroyedReplicas();
  if (!environment_.destroyed_placement_replicas) return destroyed;
  const std::vector<cluster::Tombstone> others = environment_.destroyed_placement_replicas();
  destroyed.insert(destroyed.end(), others.begin(), others.end());
  return destroyed;
}

ClusterLink::ReplicaSummary ClusterLink::SummaryOf(const HostedShard& hosted,
                                                   const consensus::GroupStatus& status) const {
  const shard::AppliedState state = hosted.shard->applied();
  // A new or recovered replica has the earlier points once it has applied the entry that added it.
  const bool is_member =
      status.applied >= status.membership_index &&
      std::any_of(status.members.begin(), status.members.end(),
                  [&](const consensus::Member& member) { return member.replica == status.self; });
  return {.is_leader = status.is_leader,
          .term = status.term,
          .conf_version = ReachedConfVersion(hosted.info, status),
          .is_stalled = status.is_stalled,
          .fence_version = state.fence.version(),
          .is_warm = is_member && state.descriptor != nullptr && hosted.shard->usage().is_warm,
          .is_filled = state.resharding.is_filled() && state.is_fill_durable,
          .is_sealed = state.resharding.handover().is_sealed(),
          .has_caught_up = environment_.resharder->ReportOf(hosted.info.id).has_caught_up};
}

cluster::ReplicaReport ClusterLink::ReportOf(const HostedShard& hosted,
                                             const ReplicaSummary& summary) const {
  return {.shard = hosted.info.id,
          .replica = hosted.replica,
          .is_leader = summary.is_leader,
          .term = summary.term,
          .conf_version = summary.conf_version,
          .stats = hosted.shard->Stats(),
          .fence_version = summary.fence_version,
          .is_warm = summary.is_warm,
          .is_filled = summary.is_filled,
          .is_sealed = summary.is_sealed,
          .feed = environment_.resharder->ReportOf(hosted.info.id),
          .hash_quantiles =
              summary.is_leader ? hosted.shard->HashQuantiles() : std::vector<uint64_t>()};
}

std::vector<cluster::ReplicaReport> ClusterLink::Replicas() const {
  std::vector<cluster::ReplicaReport> reports;
  for (const HostedShardPtr& hosted : environment_.table->All()) {
    const auto status = environment_.host->GetStatus(hosted->group());
    if (status.ok()) reports.push_back(ReportOf(*hosted, SummaryOf(*hosted, *status)));
  }
  return reports;
}

void ClusterLink::SendHeartbeat(std::map<ShardId, ReplicaSummary> summary) {
  cluster::HeartbeatRequest request;
  request.node = options_.self.node;
  request.versions = options_.self.versions;
  request.resources = environment_.resources();
  request.has_resource_alarm = environment_.is_full() || !environment_.lifecycle->DiskAlarm().ok();
  // Read the map version before the shard table, so that the heartbeat does not report replicas
  // that this version of the map marks as removed.
  request.map_version = environment_.lifecycle->map_version();
  for (const HostedShardPtr& hosted : environment_.table->All()) {
    const auto previous = summary.find(hosted->info.id);
    if (previous == summary.end()) continue;  // just added; reported in the next heartbeat
    request.replicas.push_back(ReportOf(*hosted, previous->second));
    request.replicas.back().unreadable_time_count =
        environment_.unreadable_time_count(hosted->info.id);
    environment_.hashes->AddHashes(*hosted, &request.replicas.back());
    request.has_resource_alarm |= previous->second.is_stalled;
  }
  for (const ShardLifecycle::Failure& failure : environment_.lifecycle->Failures()) {
    cluster::ReplicaReport& report = request.replicas.emplace_back();
    report.shard = failure.key.shard;
    report.replica = failure.key.replica;
    report.failure = std::string(failure.error.message());
  }
  if (environment_.failed_placement_replica) {
    if (auto report = environment_.failed_placement_replica()) request.replicas.push_back(*report);
  }
  request.destroyed = DestroyedReplicas();
  reported_destroyed_ = request.destroyed;
  reported_replicas_ = std::move(summary);
  reported_map_version_ = request.map_version;
  heartbeat_sent_at_ = environment_.clock->Now();
  request.wall_time_ms = environment_.clock->WallTimeMs();
  request.time_record = environment_.time->Record();
  if (environment_.saved_time_revision)
    request.saved_time_revision = environment_.saved_time_revision();
  next_heartbeat_ = heartbeat_sent_at_ + options_.heartbeat_interval;
  environment_.placement->Heartbeat(std::move(request),
                                    [weak = weak_from_this()](const auto& response) {
                                      if (const auto self = weak.lock())
                                        self->OnHeartbeat(response);
                                    });
}

void ClusterLink::OnHeartbeat(const StatusOr<cluster::HeartbeatResponse>& response) {
  environment_.timers->RunAfter(Duration::zero(), [self = shared_from_this(), response] {
    self->heartbeat_in_flight_ = false;
    if (self->stopped_) return;
    if (response.ok()) {
      self->environment_.time->Update(*response, self->heartbeat_sent_at_);
      self->environment_.admission->SetSearchedShards(response->searched_shards);
      if (self->has_unreported_changes_) self->ScheduleReplicaCheck();
      const uint64_t local_version = self->environment_.lifecycle->map_version();
      const uint64_t previous_newest_version =
          std::exchange(self->newest_map_version_, response->map_version);
      if (response->map_version <= local_version) {
        self->map_is_fresh_until_ =
            self->heartbeat_sent_at_ + kMapFreshnessHeartbeats * self->options_.heartbeat_interval;
      } else if (local_version != 0 && local_version < previous_newest_version) {
        // The watch still has not delivered the version that the previous heartbeat response
        // reported. The node that serves the watch may have been removed from the placement group.
        self->FetchMissedMap();
      }
      for (const cluster::LeaderTransfer& transfer : response->transfers) {
        self->environment_.reconciler->TransferLeadership(transfer);
      }
      for (const cluster::DivergedReplica& diverged : response->diverged) {
        self->environment_.lifecycle->FailAsDiverged(diverged);
      }
      return;
    }
    const Status& status = response.status();
    VECTRON_LOG_DEBUG("worker: heartbeat: {}", status.ToString());
    // The heartbeat may have been lost, so force another one soon.
    self->reported_map_version_ = 0;
    if (ReasonOf(status) == Reason::kInvalidArgument) self->Register();
  });
}

}  // namespace vectron::worker
