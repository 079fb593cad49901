#include "placement/driver.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "base/check.h"
#include "base/logging.h"
#include "base/random.h"

namespace vectron::placement {
namespace {

constexpr std::chrono::seconds kInitTimeout{5};
constexpr std::chrono::milliseconds kReadyRetryDelay{50};

std::string MakeClusterId(Random* random) {
  return fmt::format("{:016x}{:016x}", random->Next(), random->Next());
}

std::vector<consensus::Member> InitialRaftMembers(const PlacementOptions& options) {
  std::vector<consensus::Member> members;
  while (members.size() < InitialPlacementSize(options.initial_members)) {
    const NodeId node = options.initial_members[members.size()].node;
    members.push_back({ReplicaId(members.size() + 1), node, false});
  }
  return members;
}

}  // namespace

Driver::Driver(const PlacementOptions& options, const PlacementEnvironment& environment)
    : options_(options),
      environment_(environment),
      scheduler_options_{.replicas_per_worker_max = options.replicas_per_worker_max},
      gauges_(environment.metrics),
      liveness_(options.worker_alive_timeout),
      timers_("placement", *environment.clock),
      watchers_(std::make_shared<MapWatchers>(&timers_, options.watcher_count_max)) {}

Status Driver::Start() {
  Random random(options_.seed);
  cluster_id_ = options_.cluster_id.empty() ? MakeClusterId(&random) : options_.cluster_id;
  CatalogMachine::Options machine_options;
  machine_options.dir = options_.dir;
  machine_options.on_map = [weak = weak_from_this()](const cluster::ClusterMapPtr& map) {
    const std::shared_ptr<Driver> self = weak.lock();
    if (self == nullptr) return;
    // Maps replayed at startup are older than those that watchers have already seen.
    if (self->ready_) self->watchers_->Publish(map);
    // Deferred because a pending change may call into the host, which must not happen inside Apply.
    self->timers_.RunAfter(Duration::zero(), [self] { self->CompletePending(); });
    self->WakeScheduler();
  };
  std::error_code error;
  if (environment_.host->HasLog(kPlacementGroup) && !std::filesystem::exists(options_.dir, error) &&
      !error) {
    // The directory is created before the group's log and never deleted while the log exists.
    return Corruption(fmt::format(
        "{} is missing, but the raft log has entries for the catalog that it held", options_.dir));
  }
  VECTRON_ASSIGN_OR_RETURN(machine_, CatalogMachine::Open(std::move(machine_options)));
  client_ =
      std::make_shared<GroupClient>(GroupClient::Environment{environment_.clock, environment_.host,
                                                             &timers_, machine_, options_.node},
                                    random.Next() | 1);
  // A missing checkpoint is detected here, as a gap between the applied index and the log.
  VECTRON_RETURN_IF_ERROR(
      Annotate(environment_.host->StartGroup(
                   {kPlacementGroup, options_.self, InitialRaftMembers(options_)}, machine_),
               options_.dir));
  leader_last_seen_ = Now();
  ScheduleMaintenance(Duration::zero());
  AwaitReady();
  return OkStatus();
}

void Driver::AwaitReady() {
  client_->Read(kNoDeadline, [weak = weak_from_this()](const StatusOr<CatalogPtr>& catalog) {
    const std::shared_ptr<Driver> self = weak.lock();
    if (self == nullptr) return;
    if (catalog.ok()) return self->OnReady();
    // The read gives up while peers are unreachable, as they are after a change of address.
    self->timers_.RunAfter(kReadyRetryDelay, [weak] {
      if (const std::shared_ptr<Driver> driver = weak.lock()) driver->AwaitReady();
    });
  });
}

void Driver::Stop(bool with_checkpoint) {
  if (stopped_.exchange(true)) return;
  if (client_ != nullptr) client_->Stop();
  timers_.Stop();
  watchers_->Close();
  PendingChanges dropped;  // its destructor fails the calls, outside the lock
  {
    MutexLock lock(mutex_);
    std::swap(dropped, pending_);
  }
  if (client_ == nullptr) return;
  const Status stopped = environment_.host->StopGroup(kPlacementGroup);
  if (!stopped.ok())
    VECTRON_LOG_WARN("placement: failed to stop the raft group: {}", stopped.ToString());
  if (!with_checkpoint) return;
  const Status saved = machine_->WriteCheckpoint();
  if (!saved.ok()) VECTRON_LOG_WARN("placement: {}", saved.ToString());
}

void Driver::InitializeCluster() {
  if (options_.initial_members.empty() || initializing_.exchange(true)) return;
  const size_t member_count = InitialPlacementSize(options_.initial_members);
  InitCluster init_command{cluster_id_, options_.initial_members,
                           static_cast<uint32_t>(member_count)};
  client_->Change(WithTimestamp(std::move(init_command)), Now() + kInitTimeout,
                  [self = shared_from_this()](const StatusOr<CommandResult>& result) {
                    self->initializing_ = false;  // allows a retry on failure
                    if (!result.ok()) {
                      VECTRON_LOG_WARN("placement: failed to initialize the cluster: {}",
                                       result.status().ToString());
                    }
                  });
}

void Driver::OnReady() {
  ready_ = true;
  const cluster::ClusterMapPtr map = machine_->Map();
  watchers_->Publish(map);
  VECTRON_LOG_INFO("placement: cluster {}, map version {}, {} collections", map->cluster_id,
                   map->version, map->collections.size());
}

}  // namespace vectron::placement
