#include "backup/staging_collection.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/logging.h"
#include "base/runtime.h"
#include "base/sync_call.h"
#include "model/cluster_version.h"
#include "model/vector_config_codec.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::backup {
namespace {

constexpr std::chrono::milliseconds kReplicationPollPeriod{200};
// The restore fails if a required replica or worker is down for longer than this.
constexpr std::chrono::seconds kUnhealthyTimeout{15};
// A replica reports nothing while it receives or opens a shard, so that counts as progress for as
// long as it would take at this rate.
constexpr uint64_t kShardBytesPerSecondMin = 1 << 20;
// Cluster changes are idempotent, so they are retried if their outcome is unknown.
constexpr int kChangeAttemptsMax = 3;

// Returns how many more replicas must join for every shard of the collection to have `voter_count`
// voters. Returns UNAVAILABLE if a replica is down or too few workers are alive.
StatusOr<size_t> CountMissingVoters(const cluster::ClusterStatus& status, const std::string& name,
                                    size_t voter_count) {
  size_t missing_count = 0;
  bool exists = false;
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.collection() != name) continue;
    exists = true;
    size_t count = 0;
    for (const v1::GroupStatus::Replica& replica : group.replicas()) {
      if (!replica.live()) {
        return MakeError(
            Reason::kUnavailable,
            fmt::format("the replica of shard {} on node {} is unavailable: {}", group.shard_id(),
                        replica.node_id(),
                        replica.failure().empty() ? "its node is down" : replica.failure()));
      }
      count += replica.state() == v1::MEMBER_STATE_MEMBER ? 1 : 0;
    }
    missing_count += voter_count - std::min(voter_count, count);
  }
  if (!exists) return MakeError(Reason::kUnavailable, "the staging collection was dropped");
  const auto alive_count = static_cast<size_t>(
      std::count_if(status.workers().begin(), status.workers().end(), [](const auto& node) {
        return node.alive() && cluster::HasRole(node, v1::ROLE_WORKER) &&
               node.state() == v1::WORKER_STATE_UP;
      }));
  if (missing_count == 0 || alive_count >= voter_count) return missing_count;
  return MakeError(Reason::kUnavailable,
                   fmt::format("the restore needs {} workers, but only {} are alive: start the "
                               "others, or restore with a lower replication factor",
                               voter_count, alive_count));
}

// Returns how many of the collection's first replicas are not serving yet, or have no leader.
StatusOr<size_t> CountUnopenedReplicas(const cluster::ClusterStatus& status,
                                       const std::string& name) {
  VECTRON_RETURN_IF_ERROR(CountMissingVoters(status, name, /*voter_count=*/0).status());
  size_t count = 0;
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.collection() != name) continue;
    for (const v1::GroupStatus::Replica& replica : group.replicas()) {
      count += replica.state() == v1::MEMBER_STATE_MEMBER &&
               (replica.applied_index() == 0 || !group.has_leader_node_id());
    }
  }
  return count;
}

Duration SlowestShardCopyTime(const cluster::ClusterStatus& status, const std::string& name) {
  uint64_t bytes = 0;
  for (const v1::GroupStatus& group : status.groups()) {
    if (group.collection() != name) continue;
    for (const auto& replica : group.replicas()) bytes = std::max(bytes, replica.store_bytes());
  }
  return std::chrono::seconds(std::min<uint64_t>(bytes / kShardBytesPerSecondMin, INT32_MAX));
}

// Only MakeMetadata writes the metadata of a staging collection, so it need not be parsed.
bool HasMetadata(const cluster::CollectionInfo& info, std::string_view name,
                 std::string_view value) {
  return info.attributes.metadata.find(fmt::format(R"("{}":"{})", name, value)) !=
         std::string::npos;
}

}  // namespace

Status CheckNameIsFree(const std::string& name, bool replace, const cluster::ClusterMap& map) {
  VECTRON_RETURN_IF_ERROR(ValidateNewCollectionName(name));
  if (!replace && map.collections.contains(name)) {
    return MakeError(
        Reason::kCollectionExists,
        fmt::format("collection '{}' already exists: drop or replace it, or choose another name",
                    name));
  }
  for (const auto& [owner, info] : map.collections) {
    if (!std::binary_search(info.aliases.begin(), info.aliases.end(), name)) continue;
    return InvalidArgument(fmt::format("'{}' is an alias of collection '{}'", name, owner));
  }
  return OkStatus();
}

bool HasStagingOfWholeBackup(const cluster::ClusterMap& map, const std::string& hash) {
  for (const auto& [name, info] : map.collections) {
    if (IsStagingName(name) && HasMetadata(info, "resume_key", hash))
      return HasMetadata(info, "scope", "backup");
  }
  return false;
}

StagingCollection::StagingCollection(const ClusterAccess* cluster, Job* job, std::string name,
                                     ResumeKey resume_key)
    : cluster_(*cluster),
      job_(*job),
      name_(std::move(name)),
      resume_key_(std::move(resume_key)),
      owner_(fmt::format("{:016x}", cluster->runtime->NewSeed())) {}

StatusOr<std::unique_ptr<StagingCollection>> StagingCollection::Open(
    const ClusterAccess* cluster, Job* job, const ResumeKey& resume_key,
    cluster::CollectionSettings settings, Duration lease) {
  VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, cluster->ReadMap(job));
  VECTRON_RETURN_IF_ERROR(RequireVectorFeatures(settings.config.vectors, map->cluster_version));
  for (const auto& [name, info] : map->collections) {
    if (!IsStagingName(name) || !HasMetadata(info, "resume_key", resume_key.hash)) continue;
    auto resumed = TakeOver(cluster, job, info, resume_key, lease);
    if (!resumed.ok() || *resumed != nullptr) return resumed;
  }
  std::unique_ptr<StagingCollection> staging(new StagingCollection(
      cluster, job, MakeStagingName(cluster->runtime->NewSeed()), resume_key));
  settings.config.name = staging->name_;
  settings.attributes.metadata = staging->MakeMetadata(map->version);
  settings.attributes.policies.clear_origin();  // A copy of a mirror is not one.
  VECTRON_ASSIGN_OR_RETURN(staging->info_, job->Await<cluster::CollectionInfo>([&](auto done) {
    cluster->placement->CreateCollection(std::move(settings), cluster->CallDeadline(),
                                         std::move(done));
  }));
  staging->HoldLease(lease);
  return staging;
}

StatusOr<std::unique_ptr<StagingCollection>> StagingCollection::TakeOver(
    const ClusterAccess* cluster, Job* job, const cluster::CollectionInfo& info,
    const ResumeKey& resume_key, Duration lease) {
  const std::string& name = info.config.name;
  std::unique_ptr<StagingCollection> staging(new StagingCollection(cluster, job, name, resume_key));
  staging->is_kept_ = true;
  staging->info_ = info;
  staging->is_imported_ = HasMetadata(info, "state", "imported");
  const cluster::CollectionSettings from{info.config, info.attributes};
  cluster::CollectionSettings to = from;
  to.attributes.metadata = staging->MakeMetadata(0);
  const Status changed = staging->ApplyChange(cluster::ChangeSettings{from, std::move(to)});
  // Its restore is still running, or it has just been dropped.
  if (ReasonOf(changed) == Reason::kStaleEpoch || ReasonOf(changed) == Reason::kCollectionNotFound)
    return nullptr;
  VECTRON_RETURN_IF_ERROR(changed);
  staging->HoldLease(lease);
  const Status opened = staging->WaitUntilOpen();
  staging->is_kept_ = job->is_interrupted();
  VECTRON_RETURN_IF_ERROR(job->CheckCancelled());
  if (opened.ok()) return staging;
  job->Warn("starting again instead of resuming an earlier restore: " +
            std::string(opened.message()));
  return nullptr;
}

StatusOr<std::unique_ptr<StagingCollection>> StagingCollection::Clone(
    const ClusterAccess* cluster, Job* job, cluster::CloneCollection change, Duration lease) {
  std::unique_ptr<StagingCollection> staging(
      new StagingCollection(cluster, job, MakeStagingName(cluster->runtime->NewSeed()), {}));
  const std::string& name = change.staging_name = staging->name_;
  VECTRON_RETURN_IF_ERROR(staging->ApplyChange(change));
  staging->HoldLease(lease);
  VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, cluster->ReadMap(job));
  if (!map->collections.contains(name)) return CollectionNotFound(name);
  staging->info_ = map->collections.at(name);
  VECTRON_RETURN_IF_ERROR(staging->WaitUntilOpen());
  return staging;
}

Status StagingCollection::WaitUntilOpen() {
  return WaitFor([this](const cluster::ClusterStatus& status) {
    return CountUnopenedReplicas(status, name_);
  });
}

std::string StagingCollection::MakeMetadata(uint64_t map_version) const {
  if (resume_key_.hash.empty()) return fmt::format(R"({{"renewed_at_version":{}}})", map_version);
  return fmt::format(R"({{"renewed_at_version":{},"resume_key":"{}","owner":"{}","state":"{}",)"
                     R"("scope":"{}"}})",
                     map_version, resume_key_.hash, owner_, is_imported_ ? "imported" : "importing",
                     resume_key_.is_whole_backup ? "backup" : "collection");
}

bool StagingCollection::IsTakenOver(const cluster::ClusterMap& map) const {
  const auto found = map.collections.find(name_);
  return !resume_key_.hash.empty() && found != map.collections.end() &&
         !HasMetadata(found->second, "owner", owner_);
}

Status StagingCollection::MarkImported() {
  if (is_imported_.exchange(true)) return OkStatus();
  // A renewal may change the metadata at the same time.
  for (int attempt = 1;; ++attempt) {
    Status renewed = RenewLease();
    if (ReasonOf(renewed) != Reason::kStaleEpoch || attempt == kChangeAttemptsMax) return renewed;
  }
}

void StagingCollection::HoldLease(Duration lease) {
  renewal_.emplace(cluster_.runtime, PeriodicTask::Options{"restore-lease", lease / 6}, [this] {
    const Status renewed = RenewLease();
    if (!renewed.ok()) VECTRON_LOG_DEBUG("backup: cannot renew a lease: {}", renewed.ToString());
  });
}

StagingCollection::~StagingCollection() {
  renewal_.reset();
  const cluster::ClusterMapPtr map = cluster_.cached_map();
  if (is_kept_ || (map != nullptr && IsTakenOver(*map))) return;
  // If this fails, a StagingReaper drops the collection after the lease expires.
  cluster_.placement->DropCollection(name_, cluster_.CallDeadline(), [](const auto&) {});
}

Status StagingCollection::RenewLease() {
  VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, cluster_.ReadMap(&job_));
  const auto found = map->collections.find(name_);
  if (found == map->collections.end()) return CollectionNotFound(name_);
  if (IsTakenOver(*map)) {
    job_.Warn("the same restore was started again, and that job has taken over");
    job_.Cancel();
    return job_.CheckCancelled();
  }
  const cluster::CollectionSettings from{found->second.config, found->second.attributes};
  cluster::CollectionSettings to = from;
  to.attributes.metadata = MakeMetadata(map->version);
  return ApplyChange(cluster::ChangeSettings{from, std::move(to)});
}

Status StagingCollection::ApplyChange(const cluster::ClusterChange& change) {
  for (int attempt = 1;; ++attempt) {
    const StatusOr<uint64_t> version = job_.Await<uint64_t>([&](auto done) {
      cluster_.placement->ChangeCluster(change, cluster_.CallDeadline(), std::move(done));
    });
    if (!IsOutcomeUnknown(version.status()) || attempt == kChangeAttemptsMax)
      return version.status();
  }
}

Status StagingCollection::SetPayloadIndexes(const PayloadSchema& schema) {
  for (const auto& [field, index] : schema) {
    VECTRON_RETURN_IF_ERROR(ApplyChange(cluster::SetPayloadIndex{name_, field, index}));
  }
  return OkStatus();
}

Status StagingCollection::ReplicateAndWait(uint32_t replication_factor, size_t voter_count) {
  v1::ChangeClusterRequest request;
  request.mutable_set_replication_factor()->set_collection(name_);
  request.mutable_set_replication_factor()->set_replication_factor(replication_factor);
  VECTRON_RETURN_IF_ERROR(ApplyChange(request));
  return WaitFor([&](const cluster::ClusterStatus& status) {
    return CountMissingVoters(status, name_, voter_count);
  });
}

Status StagingCollection::ReshardAndWait(uint32_t shard_count) {
  v1::ChangeClusterRequest request;
  request.mutable_reshard()->set_collection(name_);
  request.mutable_reshard()->set_shard_count(shard_count);
  VECTRON_RETURN_IF_ERROR(ApplyChange(request));
  return WaitFor([&](const cluster::ClusterStatus& status) -> StatusOr<size_t> {
    for (const v1::ReshardingStatus& resharding : status.reshardings()) {
      if (resharding.collection() != name_) continue;
      if (resharding.blocked_reason().empty())
        return 1 + resharding.point_count() - resharding.copied_point_count();
      return MakeError(Reason::kUnavailable, resharding.blocked_reason());
    }
    return size_t{0};
  });
}

Status StagingCollection::WaitFor(
    const std::function<StatusOr<size_t>(const cluster::ClusterStatus&)>& count_left) {
  TimePoint last_healthy_at = cluster_.runtime->Now();
  TimePoint last_progress_at = last_healthy_at;
  size_t last_missing = SIZE_MAX;
  while (true) {
    const auto status = job_.Await<cluster::ClusterStatus>([this](auto done) {
      cluster_.placement->GetStatus(cluster_.CallDeadline(), std::move(done));
    });
    const StatusOr<size_t> missing = status.ok() ? count_left(*status) : status.status();
    const TimePoint now = cluster_.runtime->Now();
    if (missing.ok()) {
      if (*missing == 0) return OkStatus();
      last_healthy_at = now;
      if (*missing < std::exchange(last_missing, *missing)) last_progress_at = now;
    }
    if (now > last_healthy_at + kUnhealthyTimeout) return missing.status();
    if (status.ok() &&
        now > last_progress_at + cluster_.stall_timeout + SlowestShardCopyTime(*status, name_)) {
      return MakeError(Reason::kUnavailable,
                       fmt::format("there was no progress for {} seconds: check the workers' free "
                                   "disk and memory",
                                   (now - last_progress_at) / std::chrono::seconds(1)));
    }
    VECTRON_RETURN_IF_ERROR(job_.Sleep(kReplicationPollPeriod));
  }
}

Status StagingCollection::Publish(cluster::PublishCollection change) {
  VECTRON_RETURN_IF_ERROR(job_.CheckCancelled());
  change.staging_name = name_;
  change.id = info_.id;
  Status unknown_outcome;  // The error of the last attempt that may have taken effect.
  for (int attempt = 0; attempt < kChangeAttemptsMax; ++attempt) {
    const StatusOr<uint64_t> version = SyncCall<uint64_t>(
        [&](auto done) {
          cluster_.placement->ChangeCluster(change, cluster_.CallDeadline(), std::move(done));
        },
        2 * ClusterAccess::kCallTimeout);
    is_kept_ = version.ok();
    if (is_kept_) return OkStatus();
    // A later failure does not prove that an earlier attempt had no effect.
    if (IsOutcomeUnknown(version.status())) unknown_outcome = version.status();
    if (unknown_outcome.ok()) return version.status();
    if (!job_.CheckCancelled().ok()) break;
  }
  return Annotate(unknown_outcome, "the collection may or may not have been restored");
}

void StagingReaper::Run() {
  const cluster::ClusterMapPtr cached = cluster_.cached_map();
  if (cached == nullptr) return;
  std::erase_if(observed_,
                [&](const auto& entry) { return !cached->collections.contains(entry.first); });
  const TimePoint now = cluster_.runtime->Now();
  for (const auto& [name, info] : cached->collections) {
    // A standby's copy lasts as long as the cluster follows its primary.
    if (!IsStagingName(name) || (info.is_mirror() && cached->standby.is_standby())) continue;
    const Observation current{info.attributes.metadata, now};
    Observation& seen = observed_.try_emplace(name, current).first->second;
    if (seen.metadata != current.metadata) seen = current;
    const bool is_resumable = HasMetadata(info, "resume_key", "");
    if (now < seen.since + (is_resumable ? StagingCollection::kResumeWindow : lease_)) continue;
    // The cached map may be stale, so confirm the expiry with a fresh map before dropping.
    cluster_.placement->GetMap(
        cluster_.CallDeadline(),
        [placement = cluster_.placement, deadline = cluster_.CallDeadline(), expired = name,
         metadata = seen.metadata](const StatusOr<cluster::ClusterMapPtr>& map) {
          if (!map.ok()) return;
          const auto found = (*map)->collections.find(expired);
          if (found == (*map)->collections.end() || found->second.attributes.metadata != metadata) {
            return;
          }
          VECTRON_LOG_WARN("backup: dropping '{}', left by an interrupted restore or clone",
                           expired);
          placement->DropCollection(expired, deadline, [](const auto&) {});
        });
  }
}

}  // namespace vectron::backup
