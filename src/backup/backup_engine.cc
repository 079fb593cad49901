#include "backup/backup_engine.h"

#include <absl/time/time.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <utility>

#include "backup/clone_collection.h"
#include "backup/create_backup.h"
#include "backup/directory_store.h"
#include "backup/job_queue.h"
#include "backup/repository.h"
#include "backup/restore_backup.h"
#include "backup/retention.h"
#include "backup/snapshots.h"
#include "backup/staging_collection.h"
#include "backup/streams.h"
#include "backup/transfer_meter.h"
#include "backup/worker_targets.h"
#include "base/logging.h"
#include "base/periodic_task.h"
#include "base/sha256.h"
#include "storage/files.h"

namespace vectron::backup {
namespace {

class RepositoryImport final : public BackupImport {
 public:
  RepositoryImport(std::unique_ptr<Repository::Writer> writer, Manifest manifest,
                   CancellationCheck check)
      : writer_(std::move(writer)), manifest_(std::move(manifest)), check_(std::move(check)) {
    for (const BackupFile& file : DistinctFiles(manifest_)) files_[file.sha256] = file;
  }

  Status AddFile(const std::string& sha256, ByteSource* source) override {
    const auto file = files_.find(sha256);
    if (file == files_.end()) return InvalidArgument("a file is not listed in the manifest");
    VECTRON_ASSIGN_OR_RETURN(const bool is_stored, writer_->HasIntact(file->second, check_));
    return is_stored ? OkStatus() : writer_->Add(file->second, source);
  }
  Status Commit() override {
    for (const std::string& warning : writer_->warnings()) VECTRON_LOG_WARN("backup: {}", warning);
    return writer_->Commit(manifest_);
  }

 private:
  const std::unique_ptr<Repository::Writer> writer_;
  const Manifest manifest_;
  const CancellationCheck check_;
  std::map<std::string, BackupFile> files_;
};

// Runs `read` under a shared lock, so that the files of the backup `name` remain even if retention
// or an operator deletes it meanwhile. A target that is read-only or full is read without the lock.
// `read` receives the key of the lock, or an empty string.
Status ReadUnderLock(const std::string& name, Repository* repository, Job* job,
                     const std::function<Status(const std::string& lock_key)>& read) {
  VECTRON_RETURN_IF_ERROR(repository->ReadManifest(name).status());
  const auto lock = repository->LockShared([job] { return job->CheckCancelled(); });
  VECTRON_RETURN_IF_ERROR(job->CheckCancelled());
  if (!lock.ok()) {
    job->Warn("reading without a lock, so do not delete the backup meanwhile: " +
              std::string(lock.status().message()));
  }
  return read(lock.ok() ? (*lock)->key() : "");
}

// Reads every file of the backup, even after finding a corrupt one.
Status VerifyBackup(const std::string& name, Repository* repository, Job* job) {
  VECTRON_ASSIGN_OR_RETURN(const Manifest manifest, repository->ReadManifest(name));
  const std::vector<BackupFile> files = DistinctFiles(manifest);
  job->SetPhase("reading the files");
  job->Update([&](JobInfo& info) {
    for (const BackupFile& file : files) info.total_bytes += file.size_bytes;
  });
  const auto advance = [job](uint64_t, std::string_view chunk) {
    return job->AddProgress(chunk.size());
  };
  Status corruption;
  size_t corrupt_count = 0;
  for (const BackupFile& file : files) {
    const auto source = repository->OpenFile(file);
    const Status status = source.ok() ? ForEachChunk(source->get(), advance) : source.status();
    if (status.ok()) continue;
    if (ReasonOf(status) != Reason::kCorruption) return status;
    corruption.Update(status);
    ++corrupt_count;
  }
  // This fails on a read-only target, which does not make the backup less intact.
  if (corruption.ok()) repository->MarkIntact(files).IgnoreError();
  return Annotate(corruption, fmt::format("backup '{}': {} of {} files are corrupt or missing",
                                          name, corrupt_count, files.size()));
}

// Returns a Unix time after which no backup or collection can have been created. If this node's
// clock is not past `newest_ms`, that clock may be the wrong one, so the target's clock decides.
int64_t LatestPossibleMs(int64_t newest_ms, const Clock& clock, Repository* repository,
                         const CancellationCheck& check) {
  const int64_t latest_ms = clock.WallTimeMs() + Repository::kClockToleranceMs;
  if (newest_ms <= latest_ms) return latest_ms;
  const auto lock = repository->LockShared(check);
  if (!lock.ok()) return latest_ms;
  return std::max(latest_ms, (*lock)->acquired_at_ms() + Repository::kClockToleranceMs);
}

// Returns the Unix time of the oldest of the collections' newest good backups. A backup is good if
// it has points, and no file that it needs is missing or known to be damaged. A collection without
// one counts with the time of its creation. Returns 0 if no collection has one, and nullopt if the
// target has no backup of the cluster at all. A time in the future would silence the alert until
// then, so such a backup is ignored, and such a collection counts with 0.
StatusOr<std::optional<int64_t>> FindBackedUpUntilMs(const cluster::ClusterMap& map,
                                                     const ClusterAccess& cluster,
                                                     Repository* repository,
                                                     const CancellationCheck& check) {
  VECTRON_ASSIGN_OR_RETURN(std::vector<BackupInfo> backups, repository->List());
  std::erase_if(backups, [&](const BackupInfo& info) {
    return info.label == kSnapshotLabel || info.label == kUploadLabel ||
           info.cluster_id != cluster.cluster_id;
  });
  if (backups.empty()) return std::optional<int64_t>();
  VECTRON_ASSIGN_OR_RETURN(const auto is_usable, repository->ListUsableFiles());
  int64_t highest_ms = 0;
  for (const BackupInfo& info : backups) highest_ms = std::max(highest_ms, info.created_at_ms);
  for (const auto& [name, info] : map.collections)
    highest_ms = std::max(highest_ms, info.created_at_ms);
  const int64_t latest_ms = LatestPossibleMs(highest_ms, *cluster.runtime, repository, check);
  std::map<CollectionId, int64_t> newest_ms;
  for (const BackupInfo& info : backups) {
    if (info.created_at_ms > latest_ms) continue;
    const StatusOr<Manifest> manifest = repository->ReadManifest(info.backup.name);
    if (ReasonOf(manifest.status()) == Reason::kBackupNotFound) continue;
    VECTRON_RETURN_IF_ERROR(manifest.status());
    for (const CollectionBackup& collection : manifest->collections) {
      const std::vector<BackupFile> needed = collection.NeededFiles();
      if (manifest->has_points() && std::all_of(needed.begin(), needed.end(), std::cref(is_usable)))
        newest_ms[collection.id] = info.created_at_ms;
    }
  }
  int64_t until_ms = INT64_MAX;
  bool has_backup = false;
  for (const auto& [name, collection] : map.collections) {
    if (IsStagingName(name)) continue;
    const auto found = newest_ms.find(collection.id);
    has_backup |= found != newest_ms.end();
    const int64_t time_ms = found != newest_ms.end() ? found->second : collection.created_at_ms;
    until_ms = std::min(until_ms, time_ms <= latest_ms ? time_ms : 0);
  }
  return std::optional(has_backup ? until_ms : 0);
}

// Deletes the files that no backup uses. A failure only adds a warning to `job`, because the job's
// main work has already ended.
void CollectGarbageAfterJob(Job* job, Repository* repository) {
  if (!job->CheckCancelled().ok()) return;  // The periodic garbage collection will clean up.
  const Status gc_status = repository->CollectGarbage([job] { return job->CheckCancelled(); });
  if (!gc_status.ok()) job->Warn("cannot delete unused files: " + std::string(gc_status.message()));
}

class BackupEngineImpl final : public BackupEngine {
 public:
  BackupEngineImpl(EngineOptions options, Repositories repositories, Runtime* runtime,
                   MetricsRegistry* metrics)
      : options_(std::move(options)),
        repositories_(std::move(repositories)),
        runtime_(*runtime),
        meter_(options_.bytes_per_second_max, runtime, metrics),
        last_success_gauges_(prometheus::BuildGauge()
                                 .Name("vectron_backup_last_success_timestamp_seconds")
                                 .Help("The oldest of the collections' newest good backups in the "
                                       "target; 0 if there is none")
                                 .Register(*metrics)),
        jobs_(runtime, metrics) {
    for (const auto& [name, url] : options_.targets) last_success_gauges_.Add({{"target", name}});
    for (const auto& [name, repository] : repositories_) {
      repository->set_meter(&meter_);
      repository->SetUrl(UrlOf(name));
    }
  }
  ~BackupEngineImpl() override { Stop(); }

  cluster::TargetAccess* target_access() override { return &worker_targets_; }

  void Start(ClusterAccess cluster) override {
    cluster_ = std::move(cluster);
    // A restore holds a lease on the temporary (staging) collection that it fills. The reaper drops
    // staging collections whose lease has expired.
    reaper_task_.emplace(
        &runtime_, PeriodicTask::Options{"restore-reaper", options_.lease / 6},
        [reaper = StagingReaper(&cluster_, options_.lease)]() mutable { reaper.Run(); });
    gc_task_.emplace(&runtime_, PeriodicTask::Options{"backup-gc", options_.gc_period},
                     [this] { CollectAllGarbage(); });
    state_ = State::kServing;
    metrics_task_.emplace(
        &runtime_,
        PeriodicTask::Options{
            .name = "backup-metrics", .period = options_.gc_period, .runs_at_start = true},
        [this] {
          for (const auto& [name, repository] : repositories_) UpdateLastSuccess(name);
        });
  }

  void Stop() override {
    state_ = State::kStopped;
    jobs_.Stop();
    metrics_task_.reset();
    gc_task_.reset();
    reaper_task_.reset();
  }

  std::vector<std::string> Targets() const override {
    std::vector<std::string> names;
    for (const auto& [name, repository] : repositories_) names.push_back(name);
    return names;
  }

  StatusOr<JobInfo> Create(CreateOptions options, Callback<JobInfo> done) override {
    if (options.backup.name.empty()) options.backup.name = GenerateBackupName();
    VECTRON_ASSIGN_OR_RETURN(const auto repository, Resolve(&options.backup));
    if (!options.label.empty()) VECTRON_RETURN_IF_ERROR(ValidateBackupName(options.label));
    if (options.keep_count > 0 && options.label.empty()) {
      return InvalidArgument("'keep' needs a label that selects which backups may be deleted");
    }
    for (const std::string& name : options.collections) {
      VECTRON_RETURN_IF_ERROR(ValidateCollectionName(name));
    }
    const auto run = [this, options, repository](Job* job) {
      Status status = CreateBackup(options, cluster_, CopyOptionsOf(options.backup.target),
                                   repository.get(), job);
      if (status.ok() && options.keep_count > 0) {
        const Status retention =
            ApplyRetention(options.backup.name, options.keep_count, repository.get(), job);
        if (!retention.ok()) {
          job->Warn("cannot delete old backups: " + std::string(retention.message()));
        }
      }
      CollectGarbageAfterJob(job, repository.get());
      UpdateLastSuccess(options.backup.target);
      return status;
    };
    return jobs_.Submit(JobKind::kCreate, options.backup, options.api_keys ? " with API keys" : "",
                        run, std::move(done));
  }

  StatusOr<JobInfo> Restore(RestoreOptions options, Callback<JobInfo> done) override {
    VECTRON_ASSIGN_OR_RETURN(const auto repository, Resolve(&options.backup));
    for (const std::string* name : {&options.collection, &options.new_name}) {
      if (!name->empty()) VECTRON_RETURN_IF_ERROR(ValidateNewCollectionName(*name));
    }
    const auto run = [this, options, repository](Job* job) {
      return ReadUnderLock(options.backup.name, repository.get(), job,
                           [&](const std::string& lock_key) {
                             CopyOptions copy_options = CopyOptionsOf(options.backup.target);
                             copy_options.target.lock_key = lock_key;
                             return RestoreBackup(options, cluster_, std::move(copy_options),
                                                  options_.lease, repository.get(), job);
                           });
    };
    std::string details;
    if (!options.collection.empty()) details += ", collection " + options.collection;
    if (!options.new_name.empty()) details += ", as " + options.new_name;
    if (options.replace) details += ", replacing what exists";
    return jobs_.Submit(JobKind::kRestore, options.backup, details, run, std::move(done));
  }

  StatusOr<JobInfo> Verify(BackupRef backup, Callback<JobInfo> done) override {
    VECTRON_ASSIGN_OR_RETURN(const auto repository, Resolve(&backup));
    const auto run = [this, backup, repository](Job* job) {
      Status status = ReadUnderLock(backup.name, repository.get(), job, [&](const std::string&) {
        return VerifyBackup(backup.name, repository.get(), job);
      });
      UpdateLastSuccess(backup.target);
      return status;
    };
    return jobs_.Submit(JobKind::kVerify, backup, "", run, std::move(done));
  }

  StatusOr<JobInfo> Delete(BackupRef backup, Callback<JobInfo> done) override {
    VECTRON_ASSIGN_OR_RETURN(const auto repository, Resolve(&backup));
    const auto run = [this, backup, repository](Job* job) -> Status {
      job->SetPhase("deleting the backup");
      VECTRON_RETURN_IF_ERROR(repository->Delete(backup.name));
      CollectGarbageAfterJob(job, repository.get());
      UpdateLastSuccess(backup.target);
      return OkStatus();
    };
    return jobs_.Submit(JobKind::kDelete, backup, "", run, std::move(done));
  }

  StatusOr<JobInfo> Clone(CloneOptions options, Callback<JobInfo> done) override {
    VECTRON_RETURN_IF_ERROR(CheckServing());
    VECTRON_RETURN_IF_ERROR(ValidateNewCollectionName(options.collection));
    VECTRON_RETURN_IF_ERROR(Annotate(ValidateNewCollectionName(options.new_name), "the new name"));
    const auto run = [this, options](Job* job) {
      return CloneCollection(options, cluster_, options_.lease, job);
    };
    return jobs_.Submit(JobKind::kClone, {},
                        fmt::format(" collection {} as {}", options.collection, options.new_name),
                        run, std::move(done));
  }

  std::vector<JobInfo> Jobs() const override { return jobs_.All(); }

  std::optional<JobInfo> FindJob(const std::string& id) const override {
    const std::shared_ptr<Job> job = jobs_.Find(id);
    return job == nullptr ? std::nullopt : std::optional(job->info());
  }

  bool Cancel(const std::string& id) override {
    const std::shared_ptr<Job> job = jobs_.Find(id);
    if (job != nullptr) job->Cancel();
    return job != nullptr;
  }

  StatusOr<std::vector<BackupInfo>> List(const std::string& target) override {
    VECTRON_ASSIGN_OR_RETURN(const auto repository, FindTarget(target));
    return repository->List();
  }

  StatusOr<BackupInfo> Describe(const BackupRef& backup) override {
    VECTRON_ASSIGN_OR_RETURN(const auto repository, FindTargetOf(backup));
    return repository->Describe(backup.name);
  }

  StatusOr<Manifest> ReadManifest(const BackupRef& backup) override {
    VECTRON_ASSIGN_OR_RETURN(const auto repository, FindTargetOf(backup));
    return repository->ReadManifest(backup.name);
  }

  StatusOr<std::unique_ptr<ByteSource>> OpenFile(const std::string& target,
                                                 const BackupFile& file) override {
    VECTRON_ASSIGN_OR_RETURN(Repository* const repository, FindNamedTarget(target));
    if (!IsSha256Hex(file.sha256)) return InvalidArgument("the file's hash is malformed");
    return repository->OpenFile(file);
  }

  StatusOr<std::unique_ptr<BackupImport>> BeginImport(const BackupRef& backup,
                                                      Manifest manifest) override {
    VECTRON_RETURN_IF_ERROR(ValidateBackupName(backup.name));
    VECTRON_ASSIGN_OR_RETURN(Repository* const repository, FindNamedTarget(backup.target));
    const CancellationCheck check = [this] { return CheckServing(); };
    VECTRON_ASSIGN_OR_RETURN(std::unique_ptr<Repository::Writer> writer,
                             repository->BeginWrite(backup.name, check));
    return std::make_unique<RepositoryImport>(std::move(writer), std::move(manifest), check);
  }

 private:
  enum class State { kStarting, kServing, kStopped };

  Status CheckServing() const {
    const State state = state_;
    if (state == State::kServing) return OkStatus();
    return state == State::kStarting
               ? MakeError(Reason::kStarting, "the node is starting")
               : MakeError(Reason::kShuttingDown, "the node is shutting down");
  }

  StatusOr<std::shared_ptr<Repository>> FindTarget(const std::string& target) const {
    VECTRON_RETURN_IF_ERROR(CheckServing());
    const std::string name = target.empty() ? kDefaultTarget : target;
    const auto found = repositories_.find(name);
    if (found != repositories_.end()) return found->second;
    if (options_.allows_urls && !IsPortableFileName(name)) {
      // It is opened anew for each request, so it has no metric and no periodic garbage collection.
      VECTRON_ASSIGN_OR_RETURN(auto store, OpenObjectStore(&runtime_, name, ""));
      auto repository =
          std::make_shared<Repository>(name, std::move(store), &runtime_, options_.lease);
      repository->set_meter(&meter_);
      return repository;
    }
    return InvalidArgument(fmt::format(
        "this node has no backup target {}; the configured targets (--backup-target) are [{}]",
        IsPortableFileName(name) ? "'" + name + "'" : "of that name", fmt::join(Targets(), ", ")));
  }

  // For a result that outlives the call, which needs a repository that lives as long as the engine.
  StatusOr<Repository*> FindNamedTarget(const std::string& target) const {
    if (!target.empty() && !IsPortableFileName(target))
      return InvalidArgument("the target must be given by its name");
    VECTRON_ASSIGN_OR_RETURN(const auto repository, FindTarget(target));
    return repository.get();
  }

  StatusOr<std::shared_ptr<Repository>> FindTargetOf(const BackupRef& backup) const {
    VECTRON_RETURN_IF_ERROR(ValidateBackupName(backup.name));
    return FindTarget(backup.target);
  }

  // Like FindTargetOf, but also fills in the default target.
  StatusOr<std::shared_ptr<Repository>> Resolve(BackupRef* backup) const {
    if (backup->target.empty()) backup->target = kDefaultTarget;
    return FindTargetOf(*backup);
  }

  const std::string& UrlOf(const std::string& target) const {
    const auto found = options_.targets.find(target);
    return found != options_.targets.end() ? found->second : options_.default_dir;
  }

  CopyOptions CopyOptionsOf(const std::string& target) const {
    // Workers do not get a URL that a client has sent.
    if (!repositories_.contains(target)) return {.relay_count_max = options_.stream_count};
    return {.target = {target, repositories_.at(target)->fingerprint(), ""},
            .is_target_shared = UrlOf(target).starts_with("s3://"),
            .relay_count_max = options_.stream_count};
  }

  std::string GenerateBackupName() const {
    const absl::Time now = absl::FromUnixMillis(runtime_.WallTimeMs());
    return fmt::format("{}-{:08x}", absl::FormatTime("%Y%m%d-%H%M%S", now, absl::UTCTimeZone()),
                       static_cast<uint32_t>(runtime_.NewSeed()));
  }

  void CollectAllGarbage() {
    for (const auto& [name, repository] : repositories_) {
      if (!CheckServing().ok()) return;
      const Status gc_status = repository->CollectGarbage([this] { return CheckServing(); });
      if (gc_status.ok()) continue;
      VECTRON_LOG_WARN("backup: cannot delete unused files: {}", gc_status.ToString());
    }
  }

  // The time comes from the target, so that it survives restarts and is the same on all nodes.
  void UpdateLastSuccess(const std::string& target) {
    if (!CheckServing().ok() || !repositories_.contains(target)) return;
    const uint64_t listing = ++listing_count_;
    const cluster::ClusterMapPtr map = cluster_.cached_map();
    if (map == nullptr) return;
    Repository* const repository = repositories_.at(target).get();
    const auto until_ms =
        FindBackedUpUntilMs(*map, cluster_, repository, [this] { return CheckServing(); });
    MutexLock lock(mutex_);
    if (listing < newest_listings_[target]) return;
    newest_listings_[target] = listing;
    if (!until_ms.ok()) {
      VECTRON_LOG_WARN("backup: {}", std::string(until_ms.status().message()));
      return;
    }
    // A node on which nobody has set up backups must not raise an alert.
    const bool is_used = until_ms->has_value() || options_.targets.contains(target);
    prometheus::Gauge& gauge = last_success_gauges_.Add({{"target", target}});
    gauge.Set(static_cast<double>(until_ms->value_or(0)) / 1000);
    if (!is_used) last_success_gauges_.Remove(&gauge);
  }

  const EngineOptions options_;
  const Repositories repositories_;
  Runtime& runtime_;
  mutable TransferMeter meter_;
  WorkerTargets worker_targets_{&repositories_, options_.stream_count};
  std::atomic<State> state_{State::kStarting};
  ClusterAccess cluster_;  // Constant once the state is kServing.
  prometheus::Family<prometheus::Gauge>& last_success_gauges_;
  // UpdateLastSuccess numbers its listings, so that a slow one cannot overwrite a later one.
  std::atomic<uint64_t> listing_count_{0};
  Mutex mutex_;
  std::map<std::string, uint64_t> newest_listings_ ABSL_GUARDED_BY(mutex_);  // By target.
  JobQueue jobs_;
  std::optional<PeriodicTask> reaper_task_;
  std::optional<PeriodicTask> gc_task_;
  std::optional<PeriodicTask> metrics_task_;
};

}  // namespace

StatusOr<std::unique_ptr<BackupEngine>> BackupEngine::Open(const EngineOptions& options,
                                                           Runtime* runtime,
                                                           MetricsRegistry* metrics) {
  Repositories repositories;
  for (const auto& [name, url] : options.targets) {
    const std::string record_path =
        options.default_dir.empty() ? "" : options.default_dir + "/known-targets/" + Sha256Hex(url);
    StatusOr<std::unique_ptr<ObjectStore>> store = OpenObjectStore(runtime, url, record_path);
    if (!store.ok()) return Annotate(store.status(), fmt::format("backup target '{}'", name));
    repositories[name] =
        std::make_unique<Repository>(name, *std::move(store), runtime, options.lease);
  }
  if (!options.default_dir.empty() && !repositories.contains(kDefaultTarget)) {
    repositories[kDefaultTarget] = std::make_unique<Repository>(
        kDefaultTarget,
        MakeDirectoryStore(
            runtime, options.default_dir,
            {.reserve_bytes = options.default_dir_reserve_bytes, .is_in_data_dir = true}),
        runtime, options.lease);
  }
  return std::make_unique<BackupEngineImpl>(options, std::move(repositories), runtime, metrics);
}

}  // namespace vectron::backup
