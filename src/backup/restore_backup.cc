#include "backup/restore_backup.h"

#include <absl/algorithm/container.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "backup/staging_collection.h"
#include "backup/streams.h"
#include "shard/recovery/snapshot_store.h"

namespace vectron::backup {
namespace {

// The maximum number of collections restored in one batch. Each is restored into a temporary
// StagingCollection, which holds a lease until it is published under its final name. Renewing a
// lease takes one thread and periodic writes to the cluster metadata, hence the limit.
constexpr size_t kStagedCollectionsMax = 32;

// The configuration with which one collection is restored.
struct RestorePlan {
  const CollectionBackup* source = nullptr;
  CollectionConfig config;
  // The number of voting replicas that each shard must have before the collection is published. It
  // is less than the replication factor if there are too few workers.
  size_t voter_count = 0;
  bool replaces = false;     // Whether a collection with that name exists.
  uint32_t shard_count = 0;  // To which the backup's shards are split or merged, unless it is 0.
  model::Expiry expiry;
  std::string expiry_warning = {};
};

Status CheckSameVectors(const CollectionConfig& restored, const CollectionConfig& existing) {
  const auto is_restored = [&](const VectorConfig& field) {
    const VectorConfig* const other = FindVectorField(restored.vectors, field.name);
    return other != nullptr && IsSameVectorSpace(field, *other);
  };
  if (restored.vectors.size() == existing.vectors.size() &&
      std::all_of(existing.vectors.begin(), existing.vectors.end(), is_restored)) {
    return OkStatus();
  }
  return InvalidArgument(
      fmt::format("the snapshot's vector fields differ from those of collection '{}' in name, "
                  "size, distance or type; drop the collection first, or choose another name",
                  existing.name));
}

// Returns the name of the collection that has the alias `name`, or else `name`.
std::string ResolveAlias(const std::string& name, const cluster::ClusterMap& map) {
  for (const auto& [owner, info] : map.collections) {
    if (absl::c_linear_search(info.aliases, name)) return owner;
  }
  return name;
}

// Returns the name in the backup that RestoreOptions::collection selects. An alias may have moved
// since the backup, and then selects the data that it stood for at that time.
std::string ResolveSourceName(const std::string& name, const Manifest& manifest,
                              const cluster::ClusterMap& map) {
  for (const CollectionBackup& source : manifest.collections) {
    const std::string& owner = source.settings.config.name;
    if (owner == name || absl::c_linear_search(source.aliases, name)) return owner;
  }
  return ResolveAlias(name, map);
}

// Returns the name to restore `source` under. The name in the request leads to it afterwards.
std::string ResolveDestinationName(const CollectionBackup& source, const RestoreOptions& options,
                                   const cluster::ClusterMap& map) {
  if (!options.new_name.empty()) return ResolveAlias(options.new_name, map);
  std::string present = ResolveAlias(options.collection, map);
  if (map.collections.contains(present)) return present;
  return ResolveAlias(source.settings.config.name, map);
}

StatusOr<RestorePlan> PlanRestore(const CollectionBackup& source, const RestoreOptions& options,
                                  const cluster::ClusterMap& map) {
  const auto is_worker = [](const cluster::NodeInfo& node) {
    return node.roles.worker && node.state == cluster::NodeState::kUp;
  };
  const auto worker_count =
      std::max<uint32_t>(1, std::count_if(map.nodes.begin(), map.nodes.end(), is_worker));
  CollectionConfig config = source.settings.config;
  config.name = ResolveDestinationName(source, options, map);
  if (options.shard_count != 0) config.shard_count = options.shard_count;
  if (options.replication_factor != 0) config.is_replication_provisional = false;
  config.replication_factor = options.replication_factor != 0
                                  ? options.replication_factor
                                  : std::min(config.replication_factor, worker_count);
  VECTRON_RETURN_IF_ERROR(ValidateCollectionConfig(config));
  VECTRON_RETURN_IF_ERROR(CheckNameIsFree(config.name, options.replace, map));
  const auto existing = map.collections.find(config.name);
  const bool replaces = existing != map.collections.end();
  if (replaces && options.requires_same_vectors) {
    VECTRON_RETURN_IF_ERROR(CheckSameVectors(config, existing->second.config));
  }
  // With too few workers, the placement driver uses the largest odd number of replicas that fits.
  const size_t voter_count = config.replication_factor <= worker_count
                                 ? config.replication_factor
                                 : worker_count - 1 + worker_count % 2;
  model::Expiry expiry = source.settings.attributes.policies.expiry();
  if (options.pauses_expiry && HasRule(expiry)) expiry.set_paused(true);
  return RestorePlan{&source,  std::move(config),   voter_count,
                     replaces, options.shard_count, std::move(expiry)};
}

Status SendFile(const BackupFile& file, Repository* repository, ShardTransfer* transfer, Job* job) {
  VECTRON_ASSIGN_OR_RETURN(const std::unique_ptr<ByteSource> bytes, repository->OpenFile(file));
  return ForEachChunk(bytes.get(), [&](uint64_t offset, std::string_view chunk) -> Status {
    VECTRON_RETURN_IF_ERROR(transfer->Write(file.path, offset, chunk));
    return job->AddProgress(chunk.size());
  });
}

// Sends a shard's files to the only replica of `shard`, which installs them as its state.
Status ImportShard(const ShardBackup& source, const cluster::ShardInfo& shard,
                   const ClusterAccess& cluster, Repository* repository, Job* job) {
  ShardTransfer transfer(&cluster, job, shard.replicas.front().node, shard.id);
  VECTRON_RETURN_IF_ERROR(transfer.BeginImport());
  for (const BackupFile& file : source.files) {
    const Status sent = SendFile(file, repository, &transfer, job);
    // The last bytes of a damaged file are never sent. The replica therefore finds its index
    // checkpoint incomplete, and rebuilds the index from its store. RocksDB never reads its
    // OPTIONS.
    if (ReasonOf(sent) == Reason::kCorruption && !shard::SnapshotStore::NeedsFile(file.path)) {
      job->Warn(fmt::format("{}; rebuilding {}", std::string(sent.message()),
                            file.path.starts_with("index/") ? "the index" : "it"));
    } else {
      VECTRON_RETURN_IF_ERROR(sent);
    }
  }
  VECTRON_ASSIGN_OR_RETURN(const uint64_t point_count, transfer.Import());
  job->Update([](JobInfo& info) { ++info.done_shard_count; });
  return source.CheckPointCount(point_count);
}

// Asks the only replica of `shard` how many of its points `rule` would delete at once.
StatusOr<uint64_t> CountExpiredPoints(const cluster::ShardInfo& shard, const model::Expiry& rule,
                                      const ClusterAccess& cluster, Job* job) {
  constexpr std::chrono::hours kScanTimeout{1};
  cluster::WorkerApi* const worker = cluster.find_worker(shard.replicas.front().node);
  if (worker == nullptr) return MakeError(Reason::kUnavailable, "the shard's node is unknown");
  const TransferBackoff backoff(cluster.runtime, job);
  while (true) {
    const auto counted = job->Await<cluster::CountResponse>([&](auto done) {
      worker->Count({.route = {shard.id, shard.epoch.version},
                     .read = {.min_index = {},
                              .deadline = cluster.runtime->Now() + kScanTimeout,
                              .cancelled = job->cancelled()},
                     .expired_by = rule},
                    std::move(done));
    });
    if (counted.ok()) return counted->stats.point_count;
    VECTRON_RETURN_IF_ERROR(backoff.BackOffOrFail(counted.status()));
  }
}

// Pauses a time to live that would count a correction of the clock as time that has passed, because
// this cluster does not know of that correction.
void PauseIfStampsAreWrong(const Manifest& manifest, const ClusterAccess& cluster,
                           RestorePlan* plan) {
  const int64_t corrected_at_ms = manifest.clock_corrected_at_ms;
  const std::vector<int64_t> known = cluster.ClockCorrectionsMs();
  if (corrected_at_ms <= 0 || !IsActive(plan->expiry) || !plan->expiry.field().empty() ||
      std::find(known.begin(), known.end(), corrected_at_ms) != known.end()) {
    return;
  }
  const auto ttl_s =
      static_cast<int64_t>(std::min<uint64_t>(plan->expiry.ttl_seconds(), UINT32_MAX));
  const int64_t remaining_s = corrected_at_ms / 1000 + ttl_s - cluster.runtime->WallTimeMs() / 1000;
  if (remaining_s <= 0) return;
  plan->expiry.set_paused(true);
  plan->expiry_warning = fmt::format(
      "points of collection '{0}' may look older than they are, because a slow clock was corrected "
      "before the backup, so its expiry is paused: after {1} more hours, run `vectron admin "
      "resume-expiry --collection {0}`",
      plan->config.name, remaining_s / 3600 + 1);
}

struct StagedCollection {
  std::unique_ptr<StagingCollection> staging;
  uint64_t point_count = 0;
  StatusOr<uint64_t> expired_count = uint64_t{0};  // 0 if expiry is not going to run.
};

// Pauses `rule` if it would undo most of the restore. Returns a warning, or an empty string.
std::string PauseIfMostlyExpired(const StagedCollection& staged, const std::string& name,
                                 model::Expiry* rule) {
  const StatusOr<uint64_t>& count = staged.expired_count;
  if (count.ok() && *count == 0) return {};
  const std::string finding =
      count.ok() ? fmt::format("{} of the {} points of collection '{}' have expired", *count,
                               staged.point_count, name)
                 : fmt::format("the expired points of collection '{}' cannot be counted ({})", name,
                               std::string(count.status().message()));
  if (count.ok() && !NeedsConfirmation(*count, staged.point_count))
    return finding + ", and will be deleted: to keep them, restore with --pause-expiry";
  rule->set_paused(true);
  return fmt::format(
      "{}, so its expiry is paused: to resume it, run `vectron admin resume-expiry --collection "
      "{}`",
      finding, name);
}

// Returns a staging collection that has all its data and replicas.
StatusOr<StagedCollection> StageCollection(const RestorePlan& plan, const ClusterAccess& cluster,
                                           Duration lease, Repository* repository, Job* job) {
  const CollectionBackup& source = *plan.source;
  const std::string& name = plan.config.name;
  cluster::CollectionSettings initial{plan.config};
  for (const ShardBackup& shard : source.shards) initial.initial_ranges.push_back(shard.range);
  // Import the files into a single replica. The others are added later and receive Raft snapshots.
  initial.config.replication_factor = 1;
  job->SetPhase(fmt::format("creating the shards of '{}'", name));
  VECTRON_ASSIGN_OR_RETURN(std::unique_ptr<StagingCollection> staging,
                           StagingCollection::Create(&cluster, job, std::move(initial), lease));
  const cluster::CollectionInfo& info = staging->info();
  StagedCollection staged;
  for (size_t i = 0; i < source.shards.size(); ++i) {
    job->SetPhase(
        fmt::format("installing shard {} of {} of '{}'", i + 1, info.shards.size(), name));
    VECTRON_RETURN_IF_ERROR(
        ImportShard(source.shards[i], info.shards[i], cluster, repository, job));
    staged.point_count += source.shards[i].point_count;
    if (IsActive(plan.expiry) && staged.expired_count.ok()) {
      const StatusOr<uint64_t> count =
          CountExpiredPoints(info.shards[i], plan.expiry, cluster, job);
      staged.expired_count =
          count.ok() ? StatusOr<uint64_t>(*staged.expired_count + *count) : count;
    }
  }
  if (plan.shard_count != 0 && plan.shard_count != source.shards.size()) {
    job->SetPhase(fmt::format("resharding '{}'", name));
    VECTRON_RETURN_IF_ERROR(staging->ReshardAndWait(plan.shard_count));
  }
  job->SetPhase(fmt::format("replicating '{}'", name));
  VECTRON_RETURN_IF_ERROR(staging->SetPayloadIndexes(source.payload_schema));
  VECTRON_RETURN_IF_ERROR(
      staging->ReplicateAndWait(plan.config.replication_factor, plan.voter_count));
  staged.staging = std::move(staging);
  return staged;
}

void WarnAboutDifferences(const RestorePlan& plan, const RestoreOptions& options,
                          const ClusterAccess& cluster, Job* job) {
  const std::string& name = plan.config.name;
  const uint32_t original_factor = plan.source->settings.config.replication_factor;
  if (options.replication_factor == 0 && plan.config.replication_factor < original_factor) {
    job->Warn(
        fmt::format("the replication factor of collection '{}' was lowered from {} to {}, the "
                    "number of workers: raise it when more have joined",
                    name, original_factor, plan.config.replication_factor));
  }
  if (plan.voter_count < plan.config.replication_factor) {
    job->Warn(fmt::format("collection '{}' has {} of {} replicas until more workers join", name,
                          plan.voter_count, plan.config.replication_factor));
  }
  const StatusOr<cluster::ClusterMapPtr> map = cluster.ReadMap(job);
  if (!map.ok() || !(*map)->collections.contains(name)) return;
  const std::vector<std::string>& aliases = (*map)->collections.at(name).aliases;
  for (const std::string& alias : plan.source->aliases) {
    if (alias == name || std::binary_search(aliases.begin(), aliases.end(), alias)) continue;
    job->Warn(fmt::format("alias '{}' is in use, so it was not restored for '{}'", alias, name));
  }
}

// Stages all collections of the batch before publishing any of them. If staging fails, for example
// on a corrupt file or a node failure, nothing in the batch is published, so it can be retried.
Status RestoreBatch(std::span<const RestorePlan> plans, const RestoreOptions& options,
                    const ClusterAccess& cluster, Duration lease, Repository* repository,
                    Job* job) {
  const auto annotate_with_collection = [](const Status& status, const RestorePlan& plan) {
    return Annotate(status, fmt::format("collection '{}'", plan.config.name));
  };
  std::vector<StagedCollection> staged;
  for (const RestorePlan& plan : plans) {
    auto staging = StageCollection(plan, cluster, lease, repository, job);
    if (!staging.ok()) return annotate_with_collection(staging.status(), plan);
    staged.push_back(*std::move(staging));
  }
  for (size_t i = 0; i < plans.size(); ++i) {
    const RestorePlan& plan = plans[i];
    job->SetPhase(fmt::format("publishing '{}'", plan.config.name));
    cluster::CollectionAttributes attributes = plan.source->settings.attributes;
    model::Expiry expiry = plan.expiry;
    const std::string expiry_warning = PauseIfMostlyExpired(staged[i], plan.config.name, &expiry);
    if (HasRule(expiry)) *attributes.policies.mutable_expiry() = std::move(expiry);
    const Status published = staged[i].staging->Publish({.name = plan.config.name,
                                                         .attributes = std::move(attributes),
                                                         .aliases = plan.source->aliases,
                                                         .replace = options.replace});
    if (!published.ok()) return annotate_with_collection(published, plan);
    staged[i].staging.reset();
    for (const std::string& warning : {plan.expiry_warning, expiry_warning}) {
      if (!warning.empty()) job->Warn(warning);
    }
    job->Update([&](JobInfo& info) { info.collections.push_back(plan.config.name); });
    job->RecordChange(
        fmt::format("{} collection {}", plan.replaces ? "replace" : "restore", plan.config.name));
    WarnAboutDifferences(plan, options, cluster, job);
  }
  return OkStatus();
}

Status RestoreApiKeys(const std::vector<ApiKey>& keys, const ClusterAccess& cluster, Job* job) {
  job->SetPhase("restoring the API keys");
  for (const ApiKey& key : keys) {
    const StatusOr<uint64_t> version = job->Await<uint64_t>([&](auto done) {
      cluster.placement->ChangeCluster(cluster::CreateApiKey{key}, cluster.CallDeadline(),
                                       std::move(done));
    });
    if (ReasonOf(version.status()) == Reason::kInvalidArgument) {
      job->Warn(fmt::format("API key '{}' was not restored: {}", key.name,
                            std::string(version.status().message())));
      continue;
    }
    VECTRON_RETURN_IF_ERROR(version.status());
    job->RecordChange("restore API key " + key.name);
  }
  return OkStatus();
}

}  // namespace

Status RestoreBackup(const RestoreOptions& options, const ClusterAccess& cluster, Duration lease,
                     Repository* repository, Job* job) {
  VECTRON_ASSIGN_OR_RETURN(const Manifest manifest, repository->ReadManifest(options.backup.name));
  if (options.api_keys && manifest.api_keys.empty()) {
    return InvalidArgument(fmt::format("backup '{}' has no API keys", options.backup.name));
  }
  if (options.collection.empty() &&
      (manifest.collections.empty() || !manifest.missing_collections.empty())) {
    job->Warn(manifest.collections.empty()
                  ? "the backup has no collections"
                  : fmt::format("the backup lacks these collections: {}",
                                fmt::join(manifest.missing_collections, ", ")));
  }
  if (!options.new_name.empty() && options.collection.empty() && manifest.collections.size() != 1) {
    return InvalidArgument(
        fmt::format("backup '{}' has {} collections: select the one that gets the new name",
                    options.backup.name, manifest.collections.size()));
  }
  VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, cluster.ReadMap(job));
  const std::string selected = ResolveSourceName(options.collection, manifest, *map);
  std::set<std::string> destinations;
  std::vector<RestorePlan> plans;
  for (const CollectionBackup& source : manifest.collections) {
    if (!selected.empty() && selected != source.settings.config.name) continue;
    VECTRON_ASSIGN_OR_RETURN(plans.emplace_back(), PlanRestore(source, options, *map));
    if (const std::string& name = plans.back().config.name; !destinations.insert(name).second) {
      return InvalidArgument(
          fmt::format("two collections of the backup would replace '{}', because the name of one "
                      "is now an alias: restore them one at a time",
                      name));
    }
    PauseIfStampsAreWrong(manifest, cluster, &plans.back());
    job->Update([&](JobInfo& info) {
      info.total_shard_count += static_cast<uint32_t>(source.shards.size());
      for (const ShardBackup& shard : source.shards) info.total_bytes += shard.size_bytes();
    });
  }
  if (plans.empty() && !options.collection.empty()) {
    return MakeError(
        Reason::kCollectionNotFound,
        fmt::format("backup '{}' has no collection '{}'", options.backup.name, options.collection));
  }
  for (std::span<const RestorePlan> rest = plans; !rest.empty();) {
    const auto batch = rest.first(std::min(rest.size(), kStagedCollectionsMax));
    VECTRON_RETURN_IF_ERROR(RestoreBatch(batch, options, cluster, lease, repository, job));
    rest = rest.subspan(batch.size());
  }
  return options.api_keys ? RestoreApiKeys(manifest.api_keys, cluster, job) : OkStatus();
}

}  // namespace vectron::backup
