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
#include "base/sha256.h"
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
  ResumeKey resume_key = {};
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

// What the steps of one restore share.
struct RestoreContext {
  const RestoreOptions& options;
  const ClusterAccess& cluster;
  Duration lease;
  Repository* repository;
  ShardCopier* copier;
  Job* job;
};

Status SendFile(const BackupFile& file, ShardTransfer* transfer, FileProgress* progress,
                const RestoreContext& context) {
  const auto relay = [&]() -> Status {
    VECTRON_ASSIGN_OR_RETURN(const auto stored, context.repository->OpenFile(file));
    uint64_t read_bytes = 0;
    ObservedSource source(stored.get(),
                          [&](uint64_t bytes) { return progress->Reach(read_bytes += bytes); });
    return ForEachChunk(&source, [&](uint64_t offset, std::string_view chunk) {
      return transfer->Write(file, offset, chunk);
    });
  };
  Status sent = context.copier->Copy(transfer, cluster::FileTransferRequest::Step::kDownload, file,
                                     progress, relay);
  if (ReasonOf(sent) != Reason::kCorruption || shard::SnapshotStore::NeedsFile(file.path))
    return sent;
  // The last bytes of a damaged file are never written. The replica therefore finds the file
  // incomplete, and rebuilds its index from the store. RocksDB never reads its OPTIONS.
  context.job->Warn(fmt::format("{}; rebuilding {}", std::string(sent.message()),
                                file.path.starts_with("index/") ? "the index" : "it"));
  return OkStatus();
}

// Counts a shard that an earlier restore has imported.
Status SkipShard(const ShardBackup& source, Job* job) {
  job->AddReused(source.size_bytes());
  job->Update([](JobInfo& info) { ++info.done_shard_count; });
  return job->AddProgress(source.size_bytes());
}

// Sends a shard's files to the only replica of `shard`, which installs them as its state.
Status ImportShard(const ShardBackup& source, const cluster::ShardInfo& shard, uint64_t map_version,
                   const RestoreContext& context) {
  Job* const job = context.job;
  ShardTransfer transfer(&context.cluster, job, shard.replicas.front().node, shard.id);
  VECTRON_ASSIGN_OR_RETURN(const cluster::FileTransferResponse begun,
                           transfer.BeginImport(source.files));
  // Only an import gives points to a staging collection.
  if (begun.point_count > 0) {
    VECTRON_RETURN_IF_ERROR(source.CheckPointCount(begun.point_count));
    return SkipShard(source, job);
  }
  std::set<std::string_view> received;
  for (const ShardFile& file : begun.files) received.insert(file.path);
  VECTRON_RETURN_IF_ERROR(context.copier->ForEachFile(
      source.files, [&](const BackupFile& file, FileProgress* progress) {
        if (!received.contains(file.path)) return SendFile(file, &transfer, progress, context);
        job->AddReused(file.size_bytes);
        return OkStatus();
      }));
  VECTRON_ASSIGN_OR_RETURN(const uint64_t point_count, transfer.Import(map_version));
  job->Update([](JobInfo& info) { ++info.done_shard_count; });
  return source.CheckPointCount(point_count);
}

// Asks a replica of `shard` how many of its points `rule` would delete at once.
StatusOr<uint64_t> CountExpiredPoints(const cluster::ShardInfo& shard, const model::Expiry& rule,
                                      const ClusterAccess& cluster, Job* job) {
  constexpr std::chrono::hours kScanTimeout{1};
  const auto member = std::find_if(
      shard.replicas.begin(), shard.replicas.end(),
      [](const auto& replica) { return replica.state != cluster::ReplicaState::kJoining; });
  cluster::WorkerApi* const worker =
      member == shard.replicas.end() ? nullptr : cluster.find_worker(member->node);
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
      std::ranges::contains(known, corrected_at_ms)) {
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

Status AnnotateWithCollection(const Status& status, const RestorePlan& plan) {
  return Annotate(status, fmt::format("collection '{}'", plan.config.name));
}

Status OpenStaging(const RestorePlan& plan, const RestoreContext& context,
                   StagedCollection* staged) {
  const CollectionBackup& source = *plan.source;
  cluster::CollectionSettings initial{plan.config};
  for (const ShardBackup& shard : source.shards) initial.initial_ranges.push_back(shard.range);
  // Import the files into a single replica. The others are added later and receive Raft snapshots.
  initial.config.replication_factor = 1;
  context.job->SetPhase(fmt::format("creating the shards of '{}'", plan.config.name));
  VECTRON_ASSIGN_OR_RETURN(staged->staging,
                           StagingCollection::Open(&context.cluster, context.job, plan.resume_key,
                                                   std::move(initial), context.lease));
  staged->point_count = source.point_count();
  // Otherwise the replicas would discard the files of these indexes.
  return staged->staging->SetPayloadIndexes(source.payload_schema);
}

// Imports the shards of all these collections, on all nodes at once.
Status ImportShards(std::span<const RestorePlan> plans, std::span<const StagedCollection> staged,
                    const RestoreContext& context) {
  context.job->SetPhase("installing the shards");
  VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, context.cluster.ReadMap(context.job));
  std::vector<std::pair<size_t, size_t>> shards;  // The positions of the collection and the shard.
  std::vector<NodeId> nodes;
  for (size_t i = 0; i < plans.size(); ++i) {
    const StagingCollection& staging = *staged[i].staging;
    const std::vector<ShardBackup>& sources = plans[i].source->shards;
    if (!staging.is_imported() && staging.info().shards.size() != sources.size())
      return Internal("a staging collection has other shards than its backup");
    for (size_t j = 0; j < sources.size(); ++j) {
      if (staging.is_imported()) {
        VECTRON_RETURN_IF_ERROR(SkipShard(sources[j], context.job));
        continue;
      }
      shards.emplace_back(i, j);
      nodes.push_back(staging.info().shards[j].replicas.front().node);
    }
  }
  return context.copier->ForEachShard(nodes, [&](size_t position) {
    const auto [i, j] = shards[position];
    return AnnotateWithCollection(
        ImportShard(plans[i].source->shards[j], staged[i].staging->info().shards[j], map->version,
                    context),
        plans[i]);
  });
}

StatusOr<uint64_t> CountAllExpiredPoints(const StagingCollection& staging,
                                         const model::Expiry& rule, const RestoreContext& context) {
  const std::string& name = staging.info().config.name;
  VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, context.cluster.ReadMap(context.job));
  if (!map->collections.contains(name)) return CollectionNotFound(name);
  uint64_t total = 0;
  for (const cluster::ShardInfo& shard : map->collections.at(name).shards) {
    VECTRON_ASSIGN_OR_RETURN(const uint64_t count,
                             CountExpiredPoints(shard, rule, context.cluster, context.job));
    total += count;
  }
  return total;
}

// Gives a staging collection whose shards have been imported its final shards and replicas.
Status CompleteStaging(const RestorePlan& plan, const RestoreContext& context,
                       StagedCollection* staged) {
  StagingCollection& staging = *staged->staging;
  VECTRON_RETURN_IF_ERROR(staging.MarkImported());
  if (plan.shard_count != 0 && plan.shard_count != plan.source->shards.size()) {
    context.job->SetPhase(fmt::format("resharding '{}'", plan.config.name));
    VECTRON_RETURN_IF_ERROR(staging.ReshardAndWait(plan.shard_count));
  }
  if (IsActive(plan.expiry))
    staged->expired_count = CountAllExpiredPoints(staging, plan.expiry, context);
  context.job->SetPhase(fmt::format("replicating '{}'", plan.config.name));
  return staging.ReplicateAndWait(plan.config.replication_factor, plan.voter_count);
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
Status StageAndPublish(std::span<const RestorePlan> plans, std::span<StagedCollection> staged,
                       const RestoreContext& context) {
  Job* const job = context.job;
  for (size_t i = 0; i < plans.size(); ++i) {
    VECTRON_RETURN_IF_ERROR(
        AnnotateWithCollection(OpenStaging(plans[i], context, &staged[i]), plans[i]));
  }
  VECTRON_RETURN_IF_ERROR(ImportShards(plans, staged, context));
  for (size_t i = 0; i < plans.size(); ++i) {
    VECTRON_RETURN_IF_ERROR(
        AnnotateWithCollection(CompleteStaging(plans[i], context, &staged[i]), plans[i]));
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
                                                         .replace = context.options.replace});
    if (!published.ok()) return AnnotateWithCollection(published, plan);
    staged[i].staging.reset();
    for (const std::string& warning : {plan.expiry_warning, expiry_warning}) {
      if (!warning.empty()) job->Warn(warning);
    }
    job->Update([&](JobInfo& info) { info.collections.push_back(plan.config.name); });
    job->RecordChange(
        fmt::format("{} collection {}", plan.replaces ? "replace" : "restore", plan.config.name));
    WarnAboutDifferences(plan, context.options, context.cluster, job);
  }
  return OkStatus();
}

// Whether the same restore is likely to succeed later, and does not need its space back for that.
bool IsWorthResuming(const Status& error, const Job& job) {
  if (!job.CheckCancelled().ok()) return job.is_interrupted();
  return absl::IsUnavailable(error) || absl::IsDeadlineExceeded(error) || IsOutcomeUnknown(error) ||
         ReasonOf(error) == Reason::kOverloaded || ReasonOf(error) == Reason::kNotLeader;
}

Status RestoreBatch(std::span<const RestorePlan> plans, const RestoreContext& context) {
  std::vector<StagedCollection> staged(plans.size());
  Status status = StageAndPublish(plans, staged, context);
  if (status.ok() || !IsWorthResuming(status, *context.job)) return status;
  for (size_t i = 0; i < plans.size(); ++i) {
    if (staged[i].staging == nullptr) continue;
    staged[i].staging->Keep();
    context.job->Warn(fmt::format(
        "run the restore again within {} hours to resume '{}', or drop the hidden collection '{}' "
        "to free its space",
        StagingCollection::kResumeWindow.count(), plans[i].config.name,
        staged[i].staging->info().config.name));
  }
  return status;
}

ResumeKey ResumeKeyOf(const CollectionBackup& source, const std::string& manifest_hash,
                      const RestoreOptions& options) {
  const CollectionConfig& config = source.settings.config;
  const bool is_provisional = config.is_replication_provisional && options.replication_factor == 0;
  return {Sha256Hex(fmt::format("{}/{}/{}/{}/{}", manifest_hash, config.name, options.new_name,
                                options.shard_count, is_provisional)),
          options.collection.empty()};
}

// Returns how many of the backup's first collections an interrupted restore has published. It
// stages a batch only after it has published all earlier ones.
size_t CountPublished(const Manifest& manifest, const std::string& manifest_hash,
                      const RestoreOptions& options, const cluster::ClusterMap& map) {
  if (!options.collection.empty()) return 0;
  for (size_t i = manifest.collections.size(); i-- > kStagedCollectionsMax;) {
    if (HasStagingOfWholeBackup(map,
                                ResumeKeyOf(manifest.collections[i], manifest_hash, options).hash))
      return i - i % kStagedCollectionsMax;
  }
  return 0;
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

Status RestoreBackup(const RestoreOptions& options, const ClusterAccess& cluster,
                     CopyOptions copy_options, Duration lease, Repository* repository, Job* job) {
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
  const std::string manifest_hash = Sha256Hex(EncodeManifest(manifest));
  const size_t published_count = CountPublished(manifest, manifest_hash, options, *map);
  size_t skipped_count = 0;
  std::vector<RestorePlan> plans;
  for (size_t i = 0; i < manifest.collections.size(); ++i) {
    const CollectionBackup& source = manifest.collections[i];
    if (i < published_count && map->collections.contains(source.settings.config.name)) {
      ++skipped_count;
      continue;
    }
    if (!selected.empty() && selected != source.settings.config.name) continue;
    VECTRON_ASSIGN_OR_RETURN(plans.emplace_back(), PlanRestore(source, options, *map));
    if (const std::string& name = plans.back().config.name; !destinations.insert(name).second) {
      return InvalidArgument(
          fmt::format("two collections of the backup would replace '{}', because the name of one "
                      "is now an alias: restore them one at a time",
                      name));
    }
    PauseIfStampsAreWrong(manifest, cluster, &plans.back());
    plans.back().resume_key = ResumeKeyOf(source, manifest_hash, options);
    job->Update([&](JobInfo& info) {
      info.total_shard_count += static_cast<uint32_t>(source.shards.size());
      for (const ShardBackup& shard : source.shards) info.total_bytes += shard.size_bytes();
    });
  }
  if (skipped_count > 0) {
    job->Warn(fmt::format("skipping {} collections that the interrupted restore has completed",
                          skipped_count));
  }
  if (plans.empty() && !options.collection.empty()) {
    return MakeError(
        Reason::kCollectionNotFound,
        fmt::format("backup '{}' has no collection '{}'", options.backup.name, options.collection));
  }
  ShardCopier copier(&cluster, job, std::move(copy_options));
  const RestoreContext context{options, cluster, lease, repository, &copier, job};
  // CountPublished relies on batches that depend only on the positions in the backup.
  const auto batch_of = [&manifest](const RestorePlan& plan) {
    return static_cast<size_t>(plan.source - manifest.collections.data()) / kStagedCollectionsMax;
  };
  for (std::span<const RestorePlan> rest = plans; !rest.empty();) {
    size_t count = 1;
    while (count < rest.size() && batch_of(rest[count]) == batch_of(rest[0])) ++count;
    VECTRON_RETURN_IF_ERROR(RestoreBatch(rest.first(count), context));
    rest = rest.subspan(count);
  }
  return options.api_keys ? RestoreApiKeys(manifest.api_keys, cluster, job) : OkStatus();
}

}  // namespace vectron::backup
