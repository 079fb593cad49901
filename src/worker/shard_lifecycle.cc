#include "worker/shard_lifecycle.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/logging.h"
#include "base/retry_window.h"
#include "base/test_config.h"
#include "storage/files.h"
#include "storage/quarantine.h"
#include "worker/membership_reconciler.h"
#include "worker/witness_fallback.h"

namespace vectron::worker {
namespace {

// How long to wait before checking again whether requests still hold a removed shard.
constexpr std::chrono::milliseconds kInUseRetryDelay{20};
// Never reached in practice, because each shard has at most one queued task.
constexpr size_t kTaskCountMax = 1 << 20;
// Failed attempts before a replica is reported to the placement driver, which then replaces it.
constexpr int kFailuresBeforeReport = 3;
// A replica that reopens successfully, but stops again within this time, counts as failing too.
constexpr std::chrono::minutes kRepeatedStopWindow{10};
// Such a replica is left closed for long enough that the placement driver replaces it. It is then
// reopened, because its group may have no quorum without it.
constexpr std::chrono::seconds kRepeatedStopDelay{30};
constexpr std::chrono::milliseconds kWitnessPollPeriod{200};
// How long the replica of a dropped collection waits for its log to be truncated.
constexpr std::chrono::seconds kCloseTimeout{10};
constexpr std::chrono::milliseconds kClosePollPeriod{100};
// The minimum duration of a disk alarm. It doubles with each repeated alarm, so that a disk that
// passes the probe but fails under load gets new replicas less and less often.
constexpr std::chrono::seconds kDiskHoldOffMin{5};
constexpr std::chrono::minutes kDiskHoldOffMax{10};

// A shard passes an I/O error on as UNAVAILABLE or CORRUPTION, so only the message tells.
bool IsCausedByDiskFault(const Status& status) {
  return storage::IsDiskFault(Internal(std::string(status.message())));
}

// Returns true if retrying cannot fix the error.
bool IsPermanent(const Status& status) {
  const Reason reason = ReasonOf(status);
  return reason == Reason::kCorruption || reason == Reason::kIncompatibleFormat;
}

ReshardingRole RoleOf(const cluster::CollectionInfo& collection, ShardId shard) {
  if (collection.IsTarget(shard)) return ReshardingRole::kTarget;
  if (!collection.IsSource(shard)) return ReshardingRole::kNone;
  return collection.resharding->is_switching ? ReshardingRole::kSwitchingSource
                                             : ReshardingRole::kSource;
}

std::string NameOf(const ReplicaKey& key) {
  return fmt::format("replica {} of shard {}", key.replica.value(), key.shard.value());
}

}  // namespace

std::string TransferPath(const std::string& transfers_dir, uint64_t id) {
  return fmt::format("{}/{:016x}", transfers_dir, id);
}

std::string SeedPath(const std::string& transfers_dir, uint64_t id, const HashRange& range) {
  return fmt::format("{}/{:016x}", TransferPath(transfers_dir, id), range.first);
}

bool ShardLifecycle::Entry::HasFailed() const {
  return !failure.ok() && (IsPermanent(failure) || failure_count >= kFailuresBeforeReport);
}

ShardLifecycle::ShardLifecycle(Options options, const Environment& environment)
    : options_(std::move(options)),
      environment_(environment),
      directories_(options_.dir),
      pool_(environment.shard.runtime, {.name = "shard-open",
                                        .thread_count = options_.thread_count,
                                        .queue_length_max = kTaskCountMax}) {}

Status ShardLifecycle::Scan() {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<ReplicaKey> keys, directories_.List());
  const Status probed = directories_.Probe();
  MutexLock lock(mutex_);
  RaiseDiskAlarm(probed);
  for (const ReplicaKey& key : keys) entries_[key].exists = true;
  return OkStatus();
}

// --- desired state ---

void ShardLifecycle::Apply(const cluster::ClusterMapPtr& map) {
  MutexLock lock(mutex_);
  if (stopping_ || (map_ != nullptr && map->version <= map_->version)) return;
  for (auto& [key, entry] : entries_) {
    entry.desired.reset();
    entry.recovered_id = ReplicaId();
    entry.is_tombstoned = false;
    entry.is_shard_in_map = false;
    entry.is_dropped = false;
  }
  LoadDesiredState(*map);
  map_ = map;
  cluster_id_ = map->cluster_id;
  AdvanceRange(entries_.begin(), entries_.end());
}

void ShardLifecycle::ServeFromCachedMap(const cluster::ClusterMapPtr& map) {
  MutexLock lock(mutex_);
  if (stopping_ || map_ != nullptr || has_loaded_cached_map_) return;
  LoadDesiredState(*map);
  tombstones_.clear();
  has_loaded_cached_map_ = true;
  cluster_id_ = map->cluster_id;
  std::erase_if(entries_, [](const auto& entry) { return !entry.second.exists; });
  for (auto& [key, entry] : entries_) {
    entry.is_tombstoned = false;
    entry.recovered_id = ReplicaId();
    if (entry.desired.has_value()) Advance(key, &entry);
  }
}

bool ShardLifecycle::HasLoadedCachedMap() const {
  MutexLock lock(mutex_);
  return has_loaded_cached_map_;
}

Status ShardLifecycle::CheckNoStrayFiles() const {
  std::vector<std::string> paths;
  if (!options_.quarantine_dir.empty()) {
    VECTRON_ASSIGN_OR_RETURN(paths, storage::Quarantine(options_.quarantine_dir).List());
    std::erase_if(paths, [](const std::string& path) {
      return path.find("-shard-", path.rfind('/')) == std::string::npos && !path.ends_with("-raft");
    });
  }
  MutexLock lock(mutex_);
  for (const auto& [key, entry] : entries_) {
    if (entry.exists && !entry.desired.has_value() && !entry.is_tombstoned && !entry.is_dropped &&
        directories_.Exists(key)) {
      paths.push_back(directories_.PathOf(key));
    }
  }
  if (paths.empty()) return OkStatus();
  return MakeError(Reason::kUnavailable,
                   fmt::format("the node keeps the files of a former replica in {}; delete them "
                               "unless you need them for a recovery",
                               paths.front()));
}

void ShardLifecycle::LoadDesiredState(const cluster::ClusterMap& map) {
  *cluster_version_ = map.cluster_version;
  for (const auto& [name, collection] : map.collections) {
    auto config = std::make_shared<const CollectionConfig>(collection.config);
    const auto indexes = std::make_shared<const shard::DeclaredIndexes>(
        shard::DeclaredIndexes{config->vectors, collection.payload_schema, config->is_multitenant});
    for (const cluster::ShardInfo* shard : collection.AllShards()) {
      const cluster::ShardInfo& info = *shard;
      // A dropped collection must leave no files, so only replicas of existing shards are kept.
      for (auto it = entries_.lower_bound({info.id, ReplicaId()});
           it != entries_.end() && it->first.shard == info.id; ++it) {
        it->second.is_shard_in_map = true;
      }
      for (const cluster::ShardReplica& replica : info.Copies()) {
        if (replica.node != options_.node) continue;
        entries_[{info.id, replica.replica}].desired =
            DesiredState{info,
                         replica.state,
                         config,
                         replica.recovered_from,
                         indexes,
                         RoleOf(collection, info.id),
                         collection.attributes.policies.expiry(),
                         collection.is_mirror()};
        if (replica.recovered_from == ReplicaId()) continue;
        const auto old = entries_.find({info.id, replica.recovered_from});
        if (old != entries_.end()) old->second.recovered_id = replica.replica;
      }
    }
  }
  for (const cluster::DroppedCollection& dropped : map.dropped) {
    for (const cluster::ShardInfo* shard : dropped.collection.AllShards()) {
      for (auto it = entries_.lower_bound({shard->id, ReplicaId()});
           it != entries_.end() && it->first.shard == shard->id; ++it) {
        it->second.is_dropped = true;
      }
    }
  }
  tombstones_.clear();
  for (const cluster::Tombstone& tombstone : map.tombstones) {
    if (tombstone.node != options_.node || tombstone.group.value() < kFirstShardId.value())
      continue;
    tombstones_.push_back(tombstone);
    const ReplicaKey key{ShardId(tombstone.group.value()), tombstone.replica};
    // A Raft log may remain after its replica's directory was deleted. Logs are keyed by shard, so
    // the log belongs to the tombstoned replica only if this node has no other replica of that
    // shard.
    const bool has_log = !HasEntryOf(key.shard) && environment_.host->HasLog(GroupOf(key.shard));
    if (!has_log && !entries_.contains(key)) continue;
    Entry& entry = entries_[key];
    entry.is_tombstoned = true;
    entry.is_kept =
        tombstone.kept_for != CollectionId() &&
        std::any_of(map.collections.begin(), map.collections.end(),
                    [&](const auto& named) { return named.second.id == tombstone.kept_for; });
    entry.exists = true;
  }
}

bool ShardLifecycle::HasEntryOf(ShardId shard) const {
  const auto first = entries_.lower_bound({shard, ReplicaId()});
  return first != entries_.end() && first->first.shard == shard;
}

bool ShardLifecycle::HasOtherReplicaOfShard(const ReplicaKey& key) const {
  for (auto it = entries_.lower_bound({key.shard, ReplicaId()});
       it != entries_.end() && it->first.shard == key.shard; ++it) {
    if (it->first != key && it->second.exists) return true;
  }
  return false;
}

// --- reconciliation ---

void ShardLifecycle::AdvanceShard(ShardId shard) {
  AdvanceRange(entries_.lower_bound({shard, ReplicaId()}),
               entries_.lower_bound({ShardId(shard.value() + 1), ReplicaId()}));
}

void ShardLifecycle::AdvanceRange(Entries::iterator it, Entries::iterator end) {
  while (it != end) {
    Advance(it->first, &it->second);
    const Entry& entry = it->second;
    const bool is_obsolete = !entry.exists && !entry.desired.has_value() && !entry.is_tombstoned &&
                             (entry.state == State::kIdle || entry.state == State::kFailed);
    it = is_obsolete ? entries_.erase(it) : std::next(it);
  }
}

void ShardLifecycle::Advance(const ReplicaKey& key, Entry* entry) {
  if (stopping_ || entry->state == State::kOpening || entry->state == State::kDestroying ||
      entry->state == State::kConverting || entry->state == State::kClosing) {
    return;
  }
  if (entry->is_tombstoned) {
    if (entry->state == State::kServing) RemoveFromTable(key);
    entry->state = State::kDestroying;
    SubmitAfterSavingMap([this, key] { Destroy(key); });
    return;
  }
  // In unsafe recovery, a surviving replica's data is taken over by a replica with a new id,
  // which becomes the only member of the Raft group.
  if (entry->recovered_id != ReplicaId()) {
    if (entry->state == State::kServing) RemoveFromTable(key);
    entry->state = State::kConverting;
    SubmitAfterSavingMap([this, key, recovered_id = entry->recovered_id] {
      ConvertToRecoveredReplica(key, recovered_id);
    });
    return;
  }
  if (entry->is_dropped) {
    if (entry->state != State::kServing) return;
    entry->state = State::kClosing;
    entry->closing = environment_.table->Find(key.shard);
    RemoveFromTable(key);
    SubmitAfterSavingMap([this, key, deadline = environment_.shard.runtime->Now() + kCloseTimeout] {
      CloseDropped(key, deadline);
    });
    return;
  }
  if (!entry->desired.has_value()) {
    if (entry->state == State::kIdle && entry->exists &&
        !std::exchange(entry->logged_unassigned, true)) {
      VECTRON_LOG_WARN("worker: {} is not in the cluster map; leaving {} untouched", NameOf(key),
                       directories_.PathOf(key));
    }
    return;
  }
  if (entry->state == State::kServing) {
    const HostedShardPtr hosted = environment_.table->Find(key.shard);
    VECTRON_CHECK(hosted != nullptr);
    const DesiredState& desired = *entry->desired;
    hosted->shard->Declare(*desired.indexes);
    if (hosted->info != desired.info || *hosted->collection != *desired.collection ||
        hosted->expiry != desired.expiry || hosted->role != desired.role ||
        hosted->is_read_only != desired.is_read_only) {
      environment_.table->Put(desired.Host(hosted->replica, hosted->shard));
    }
    return;
  }
  // Do not create a replica that is already being removed.
  const bool is_needed = entry->exists || entry->desired->state != cluster::ReplicaState::kLeaving;
  if (entry->state == State::kIdle && is_needed && !HasOtherReplicaOfShard(key)) {
    entry->state = State::kOpening;
    entry->exists = true;
    SubmitAfterSavingMap([this, key, desired = *entry->desired] { Open(key, desired); });
  }
}

void ShardLifecycle::RemoveFromTable(const ReplicaKey& key) {
  const HostedShardPtr hosted = environment_.table->Find(key.shard);
  VECTRON_CHECK(hosted != nullptr && hosted->replica == key.replica);
  removed_shards_[key] = hosted->shard->lifetime();
  environment_.table->Remove(key.shard);
}

void ShardLifecycle::Submit(std::function<void()> task) {
  // TrySubmit fails only after the pool has stopped, when the task is no longer needed.
  if (!pool_.TrySubmit(std::move(task)))
    VECTRON_LOG_DEBUG("worker: dropped a task submitted after shutdown");
}

void ShardLifecycle::SubmitAfterSavingMap(std::function<void()> task) {
  Submit([this, map = map_, task = std::move(task)] {
    if (map != nullptr && environment_.save_map) environment_.save_map(map);
    task();
  });
}

void ShardLifecycle::ScheduleAfter(Duration delay, std::function<void(ShardLifecycle*)> task) {
  environment_.timers->RunAfter(delay, [weak = weak_from_this(), task = std::move(task)] {
    if (const std::shared_ptr<ShardLifecycle> self = weak.lock()) task(self.get());
  });
}

void ShardLifecycle::Open(const ReplicaKey& key, const DesiredState& desired) {
  StatusOr<HostedShardPtr> hosted = OpenAndStart(key, desired);
  MutexLock lock(mutex_);
  Entry& entry = entries_.at(key);
  if (hosted.ok()) {
    entry.failure = OkStatus();
    entry.failure_count = 0;
    entry.state = State::kServing;
    environment_.table->Put(*std::move(hosted));
  } else {
    // One unreadable file must not keep the alarm raised for as long as its replica is retried.
    if (!IsCausedByDiskFault(entry.failure)) RaiseDiskAlarm(hosted.status());
    entry.failure = hosted.status();
    ++entry.failure_count;
    entry.state = State::kFailed;
    entry.exists = directories_.Exists(key) || environment_.host->HasLog(GroupOf(key.shard));
    VECTRON_LOG_ERROR("worker: {} of collection '{}' cannot serve: {}", NameOf(key),
                      desired.collection->name, hosted.status().ToString());
    if (!IsPermanent(entry.failure)) RetryLater(key, options_.retry_delay);
  }
  AdvanceShard(key.shard);  // the map may have changed in the meantime
}

Status ShardLifecycle::CheckLocalState(const ReplicaKey& key, const DesiredState& desired,
                                       bool has_log) const {
  const std::string local_cluster = cluster_id();
  VECTRON_ASSIGN_OR_RETURN(const std::string cluster, directories_.ReadClusterId(key));
  if (!cluster.empty() && cluster != local_cluster) {
    return Corruption(fmt::format("{} belongs to cluster {}, but this is cluster {}",
                                  directories_.PathOf(key), cluster, local_cluster));
  }
  if (has_log) return OkStatus();  // Shard::Open checks the rest
  if (!cluster.empty()) {
    return Corruption(fmt::format("{} was a member of its group, but its Raft log is missing",
                                  directories_.PathOf(key)));
  }
  const bool is_initial_member = desired.info.epoch.conf_version == 1;
  if (is_initial_member || desired.state == cluster::ReplicaState::kJoining) return OkStatus();
  return Corruption(
      fmt::format("{} is a member of its group, but this node has no data for it", NameOf(key)));
}

StatusOr<std::shared_ptr<shard::Shard>> ShardLifecycle::OpenShard(
    const shard::ShardOptions& options) const {
  shard::ShardEnvironment environment = environment_.shard;
  environment.cluster_version = cluster_version_;
  return shard::Shard::Open(options, environment);
}

StatusOr<HostedShardPtr> ShardLifecycle::OpenAndStart(const ReplicaKey& key,
                                                      const DesiredState& desired) {
  const bool is_initial_member = desired.info.epoch.conf_version == 1;
  shard::ShardOptions options;
  options.shard = key.shard;
  options.dir = directories_.PathOf(key);
  options.descriptor = {desired.collection->vectors, desired.info.range,
                        desired.info.epoch.version};
  options.is_joining = !is_initial_member;
  options.start_index = desired.info.start_index;
  if (is_initial_member && desired.info.seed_id != 0)
    options.seed_dir = SeedPath(options_.transfers_dir, desired.info.seed_id, desired.info.range);
  options.opens_on_demand = true;
  options.unindexed_scan_max = options_.unindexed_scan_max;
  if (const TestConfig* const test = ActiveTestConfig()) {
    options.checkpoint_interval = options.checkpoint_wait_max = test->checkpoint_interval;
    options.large_index_bytes = test->large_index_bytes;
    options.checkpoint_changed_min = test->checkpoint_changed_min;
    options.checkpoint_changed_fraction = test->checkpoint_changed_fraction;
  }
  // If the Raft log exists, the shard's files must exist too, because they are created before the
  // log. Only a tombstoned replica can have a log without files, and it is never opened.
  options.must_exist = environment_.host->HasLog(GroupOf(key.shard));
  options.truncated_index = environment_.host->TruncatedIndex(GroupOf(key.shard));
  VECTRON_RETURN_IF_ERROR(CheckLocalState(key, desired, options.must_exist));
  // Creating a shard requires free disk space.
  if (!options.must_exist) {
    VECTRON_RETURN_IF_ERROR(Annotate(environment_.check_disk_space(), "cannot create a new shard"));
  }
  VECTRON_ASSIGN_OR_RETURN(std::shared_ptr<shard::Shard> shard, OpenShard(options));
  consensus::GroupOptions group;
  group.group = GroupOf(key.shard);
  group.self = key.replica;
  group.scheduling_key = SchedulingKeyOf(desired.collection->name);
  group.recovered_from = desired.recovered_from;
  // A replica that was added later learns the members from its leader.
  if (is_initial_member) {
    group.initial_members = DesiredMembers(desired.info);
    group.start_index = desired.info.start_index;
  }
  VECTRON_RETURN_IF_ERROR(
      environment_.host->StartGroup(group, std::make_shared<WitnessFallback>(shard)));
  // If this fails, it is retried at the next startup.
  const Status recorded = directories_.WriteClusterId(key, cluster_id());
  if (!recorded.ok()) VECTRON_LOG_WARN("worker: {}", recorded.ToString());
  return desired.Host(key.replica, std::move(shard));
}

Status ShardLifecycle::Import(ShardId shard, const std::string& dir,
                              const std::function<Status()>& on_progress) {
  HostedShardPtr hosted;
  {
    MutexLock lock(mutex_);
    hosted = environment_.table->Find(shard);
    // The import replaces the shard's Raft log. That is safe only if the shard never had another
    // replica, because such a replica would still hold entries of the old log.
    if (hosted == nullptr || !IsStagingName(hosted->collection->name) ||
        hosted->info.epoch.conf_version != 1 || hosted->info.replicas.size() != 1) {
      return MakeError(Reason::kUnavailable, "the shard was moved or dropped during the restore");
    }
    // A restore that was resumed has been faster, and the shard may be about to take writes.
    if (hosted->shard->Stats().point_count > 0) return OkStatus();
    entries_.at({shard, hosted->replica}).state = State::kOpening;
    RemoveFromTable({shard, hosted->replica});
  }
  bool is_group_intact = true;
  const auto destroy_group = [&] {
    is_group_intact = false;
    return environment_.host->DestroyGroup(hosted->group());
  };
  Status status = hosted->shard->Import(dir, {on_progress, destroy_group});
  if (status.ok()) status = StartImportedGroup(*hosted);
  MutexLock lock(mutex_);
  Entry& entry = entries_.at({shard, hosted->replica});
  const bool is_serving = status.ok() || is_group_intact;
  entry.state = is_serving ? State::kServing : State::kFailed;
  entry.failure = is_serving ? OkStatus() : status;
  if (is_serving) environment_.table->Put(hosted);
  AdvanceShard(shard);  // the map may have changed in the meantime
  return status;
}

uint64_t ShardLifecycle::MapVersion() const {
  MutexLock lock(mutex_);
  return map_ != nullptr ? map_->version : 0;
}

Status ShardLifecycle::StartImportedGroup(const HostedShard& hosted) {
  consensus::GroupOptions group;
  group.group = hosted.group();
  group.self = hosted.replica;
  group.scheduling_key = SchedulingKeyOf(hosted.collection->name);
  group.initial_members = DesiredMembers(hosted.info);
  group.start_index = hosted.shard->AppliedIndex();
  return environment_.host->StartGroup(group, std::make_shared<WitnessFallback>(hosted.shard));
}

void ShardLifecycle::Fail(ShardId shard, const Status& error) {
  MutexLock lock(mutex_);
  const HostedShardPtr hosted = environment_.table->Find(shard);
  if (stopping_ || hosted == nullptr) return;
  const ReplicaKey key{shard, hosted->replica};
  VECTRON_LOG_ERROR("worker: {} of collection '{}' stopped serving: {}", NameOf(key),
                    hosted->collection->name, error.ToString());
  Entry& entry = entries_.at(key);
  entry.state = State::kFailed;
  entry.failure = error;
  RaiseDiskAlarm(error);
  const TimePoint now = environment_.shard.runtime->Now();
  const bool is_repeat = now < std::exchange(entry.last_stop, now) + kRepeatedStopWindow;
  entry.stop_count = is_repeat ? entry.stop_count + 1 : 1;
  entry.failure_count = entry.stop_count;
  RemoveFromTable(key);
  const StatusOr<consensus::GroupStatus> group = environment_.host->GetStatus(hosted->group());
  entry.is_witness = ReasonOf(error) == Reason::kCorruption && group.ok() && group->health.ok() &&
                     group->members.size() > 1;
  if (entry.is_witness) return Submit([this, key] { KeepWitnessFromLeading(key); });
  const bool can_be_replaced = entry.HasFailed() && hosted->info.replicas.size() > 1;
  const Duration delay = can_be_replaced ? Duration(kRepeatedStopDelay) : options_.retry_delay;
  Submit([this, key, delay, hosted, is_permanent = IsPermanent(error)] {
    const Status stopped = environment_.host->StopGroup(GroupOf(key.shard));
    if (!stopped.ok()) VECTRON_LOG_WARN("worker: stopping a group: {}", stopped.ToString());
    if (!is_permanent) return RetryLater(key, delay);
    // If only the log has failed, the shard may hold writes that its group has lost. Flush them, so
    // that they are in the quarantined files.
    if (stopped.ok()) hosted->shard->Close().IgnoreError();
  });
}

void ShardLifecycle::FailAsDiverged(const cluster::DivergedReplica& diverged) {
  HostedShardPtr hosted;
  {
    MutexLock lock(mutex_);
    hosted = environment_.table->Find(diverged.shard);
    if (hosted == nullptr || hosted->replica != diverged.replica) return;
    entries_.at({diverged.shard, diverged.replica}).has_diverged = true;
  }
  const Status error =
      Corruption(fmt::format("shard {}: this replica's data differs from the majority's at log "
                             "index {}",
                             diverged.shard.value(), diverged.index.value()));
  hosted->shard->MarkCorrupt(error);  // It must not send snapshots either.
  Fail(diverged.shard, error);
}

void ShardLifecycle::KeepWitnessFromLeading(const ReplicaKey& key) {
  const StatusOr<consensus::GroupStatus> group = environment_.host->GetStatus(GroupOf(key.shard));
  if (!group.ok() || group->self != key.replica) return;
  if (group->is_leader) environment_.host->TransferLeadership(GroupOf(key.shard), ReplicaId());
  ScheduleAfter(kWitnessPollPeriod,
                [key](ShardLifecycle* self) { self->KeepWitnessFromLeading(key); });
}

void ShardLifecycle::RetryLater(const ReplicaKey& key, Duration delay) {
  ScheduleAfter(delay, [key](ShardLifecycle* self) {
    MutexLock lock(self->mutex_);
    const auto entry = self->entries_.find(key);
    if (entry == self->entries_.end() || entry->second.state != State::kFailed) return;
    entry->second.state = State::kIdle;
    self->Advance(key, &entry->second);
  });
}

void ShardLifecycle::RaiseDiskAlarm(const Status& error) {
  if (!disk_alarm_.ok() || !IsCausedByDiskFault(error)) return;
  disk_alarm_ = Annotate(error, "the disk is failing, so this node takes no new replicas");
  VECTRON_LOG_ERROR("worker: {}", std::string(disk_alarm_.message()));
  const bool is_repeat = environment_.shard.runtime->Now() < disk_probation_end_;
  disk_hold_off_ = std::clamp<Duration>(is_repeat ? 2 * disk_hold_off_ : Duration::zero(),
                                        kDiskHoldOffMin, kDiskHoldOffMax);
  ProbeDiskAfter(disk_hold_off_);
}

void ShardLifecycle::ProbeDiskAfter(Duration delay) {
  ScheduleAfter(delay, [](ShardLifecycle* self) {
    self->Submit([self] {
      if (IsCausedByDiskFault(self->directories_.Probe())) {
        return self->ProbeDiskAfter(self->options_.retry_delay);
      }
      VECTRON_LOG_INFO("worker: the disk has passed a test write, and takes new replicas again");
      MutexLock lock(self->mutex_);
      self->disk_alarm_ = OkStatus();
      self->disk_probation_end_ = self->environment_.shard.runtime->Now() + kDiskHoldOffMax;
    });
  });
}

void ShardLifecycle::CloseDropped(const ReplicaKey& key, Deadline deadline) {
  HostedShardPtr hosted;
  bool is_kept = false;
  {
    MutexLock lock(mutex_);
    Entry& entry = entries_.at(key);
    is_kept = entry.is_dropped && !entry.is_tombstoned;
    if (entry.desired.has_value()) {  // It was undeleted.
      entry.state = State::kServing;
      removed_shards_.erase(key);
      environment_.table->Put(entry.desired->Host(key.replica, entry.closing->shard));
      entry.closing = nullptr;
      return AdvanceShard(key.shard);
    }
    hosted = entry.closing;
  }
  // Nothing truncates the log of a stopped group, and every start of the node would read it.
  const LogIndex applied = hosted->shard->AppliedIndex();
  if (is_kept && environment_.shard.runtime->Now() < deadline &&
      hosted->shard->CorruptionStatus().ok() &&
      ReasonOf(environment_.host->RequestLogTruncation(hosted->group(), applied)) ==
          Reason::kUnavailable) {
    if (hosted->shard->DurableIndex() < applied) hosted->shard->RequestFlush();
    return ScheduleAfter(kClosePollPeriod, [key, deadline](ShardLifecycle* self) {
      self->Submit([self, key, deadline] { self->CloseDropped(key, deadline); });
    });
  }
  Status status = environment_.host->StopGroup(hosted->group());
  if (status.ok() && is_kept) status = hosted->shard->Close();
  if (!status.ok()) VECTRON_LOG_WARN("worker: closing {}: {}", NameOf(key), status.ToString());
  {
    MutexLock lock(mutex_);
    entries_.at(key).closing = nullptr;
  }
  hosted = nullptr;  // Closing the store takes time, and must end before the replica is reopened.
  MutexLock lock(mutex_);
  entries_.at(key).state = State::kIdle;
  AdvanceShard(key.shard);
}

void ShardLifecycle::Destroy(const ReplicaKey& key) {
  // StopGroup fails if the group is not running or the host is stopping. Both are harmless here.
  environment_.host->StopGroup(GroupOf(key.shard)).IgnoreError();
  DeleteFiles(key);
}

void ShardLifecycle::DeleteFiles(const ReplicaKey& key) {
  bool in_use = false;
  {
    MutexLock lock(mutex_);
    in_use = IsInUse(key);
  }
  // No lock is needed: nothing else touches the files of a shard that is being destroyed.
  Status status;
  if (!in_use) {
    const StatusOr<std::string> cluster = directories_.ReadClusterId(key);
    if (cluster.ok() && !cluster->empty() && *cluster != cluster_id()) {
      VECTRON_LOG_WARN("worker: not deleting {}: it belongs to another cluster",
                       directories_.PathOf(key));
    } else {
      status = RemoveDirectory(key);
    }
  }
  if (!status.ok()) VECTRON_LOG_WARN("worker: deleting {}: {}", NameOf(key), status.ToString());
  if (in_use || !status.ok()) {
    const Duration delay = in_use ? kInUseRetryDelay : options_.retry_delay;
    return ScheduleAfter(delay, [key](ShardLifecycle* self) {
      self->Submit([self, key] { self->DeleteFiles(key); });
    });
  }
  // Deleting the log requires a write, which blocks while the disk is full. Queue it as a separate
  // task, so that the tasks that free space by deleting other replicas' files run first.
  Submit([this, key] { DeleteLog(key); });
}

Status ShardLifecycle::RemoveDirectory(const ReplicaKey& key) const {
  if (options_.quarantine_dir.empty() || !directories_.Exists(key)) return directories_.Remove(key);
  const storage::Quarantine quarantine(options_.quarantine_dir);
  Status failure;
  bool may_be_best = false;
  {
    MutexLock lock(mutex_);
    const Entry& entry = entries_.at(key);
    if (entry.is_shard_in_map) failure = entry.failure;
    may_be_best = entry.is_kept || (entry.has_diverged && entry.is_shard_in_map);
  }
  if (may_be_best) {
    Status applied = ApplyRestOfLog(key);
    // The log is deleted next, so wait for as long as a later attempt can work.
    const Reason reason = ReasonOf(applied);
    if (reason == Reason::kShuttingDown || reason == Reason::kDiskFull ||
        reason == Reason::kMemoryFull || reason == Reason::kOverloaded) {
      return applied;
    }
    if (!applied.ok()) {
      VECTRON_LOG_WARN("worker: keeping the log of {} with its files: {}", NameOf(key),
                       applied.ToString());
      const std::string dir = directories_.PathOf(key) + "/raft";
      VECTRON_RETURN_IF_ERROR(storage::RemoveTree(dir));
      VECTRON_RETURN_IF_ERROR(
          environment_.host->CopyLog(GroupOf(key.shard), {key.replica, options_.node}, dir));
    }
    return quarantine.Keep(
        directories_.PathOf(key),
        Corruption("it may have points that the shard lacks, which `vectron export --data-dir` can "
                   "read from there"));
  }
  // A replica that failed only because its log is gone has nothing wrong with its own files.
  const bool is_damaged =
      (ReasonOf(failure) == Reason::kCorruption || storage::IsDiskFault(failure)) &&
      environment_.host->HasLog(GroupOf(key.shard));
  // If the group has all writes, the files must not take the space that a new replica needs.
  if (is_damaged && directories_.HasSpaceForTwoCopies(key))
    return quarantine.Keep(directories_.PathOf(key), failure);
  return directories_.Remove(key);
}

// An unsafe recovery commits the whole log, and cuts the replica off from its former group.
Status ShardLifecycle::ApplyRestOfLog(const ReplicaKey& key) const {
  constexpr ReplicaId kUnusedReplicaId{uint64_t{1} << 62};
  consensus::Host& host = *environment_.host;
  const GroupId id = GroupOf(key.shard);
  if (!host.HasLog(id)) return OkStatus();
  shard::ShardOptions options;
  options.shard = key.shard;
  options.dir = directories_.PathOf(key);
  options.is_joining = options.must_exist = true;
  options.truncated_index = host.TruncatedIndex(id);
  VECTRON_ASSIGN_OR_RETURN(const std::shared_ptr<shard::Shard> shard, OpenShard(options));
  consensus::GroupOptions group;
  group.group = id;
  group.self = kUnusedReplicaId;
  group.recovered_from = key.replica;
  VECTRON_RETURN_IF_ERROR(host.StartGroup(group, shard));
  Status status = AwaitEndOfLog(id);
  status.Update(host.StopGroup(id));
  status.Update(shard->Close());
  return status;
}

Status ShardLifecycle::AwaitEndOfLog(GroupId id) const {
  constexpr std::chrono::seconds kStallTimeout{30};
  Runtime& runtime = *environment_.shard.runtime;
  LogIndex applied;
  for (Deadline deadline = runtime.Now() + kStallTimeout; runtime.Now() < deadline;) {
    VECTRON_ASSIGN_OR_RETURN(const consensus::GroupStatus group, environment_.host->GetStatus(id));
    VECTRON_RETURN_IF_ERROR(group.health);
    if (group.last_index != LogIndex() && group.applied >= group.last_index) return OkStatus();
    if (std::exchange(applied, group.applied) != group.applied)
      deadline = runtime.Now() + kStallTimeout;
    runtime.SleepFor(kInUseRetryDelay);
    MutexLock lock(mutex_);
    if (stopping_) return MakeError(Reason::kShuttingDown, "the worker is shutting down");
  }
  return MakeError(Reason::kOverloaded, "its log cannot be applied now");
}

void ShardLifecycle::DeleteLog(const ReplicaKey& key) {
  const Status status = environment_.host->DestroyGroup(GroupOf(key.shard));
  // SHARD_NOT_FOUND means that the group has no log.
  if (!status.ok() && ReasonOf(status) != Reason::kShardNotFound) {
    VECTRON_LOG_WARN("worker: destroying {}: {}", NameOf(key), status.ToString());
    return ScheduleAfter(options_.retry_delay, [key](ShardLifecycle* self) {
      self->Submit([self, key] { self->DeleteLog(key); });
    });
  }
  MutexLock lock(mutex_);
  entries_.erase(key);
  AdvanceShard(key.shard);  // another replica of the shard may be waiting
}

bool ShardLifecycle::IsInUse(const ReplicaKey& key) {
  const auto removed = removed_shards_.find(key);
  if (removed != removed_shards_.end() && !removed->second.expired()) return true;
  removed_shards_.erase(key);
  return false;
}

void ShardLifecycle::ConvertToRecoveredReplica(const ReplicaKey& key, ReplicaId recovered_id) {
  Status status = environment_.host->StopGroup(GroupOf(key.shard));
  // SHARD_NOT_FOUND means that the group was not running, or that this is a retry.
  if (ReasonOf(status) == Reason::kShardNotFound) status = OkStatus();
  bool in_use = false;
  {
    MutexLock lock(mutex_);
    in_use = IsInUse(key);
  }
  if (status.ok() && !in_use)
    status = directories_.RenameFrom({key.shard, recovered_id}, key.replica);
  if (!status.ok()) {
    VECTRON_LOG_WARN("worker: cannot convert {} into replica {}: {}", NameOf(key),
                     recovered_id.value(), status.ToString());
  }
  if (in_use || !status.ok()) {
    return ScheduleAfter(in_use ? kInUseRetryDelay : options_.retry_delay,
                         [key, recovered_id](ShardLifecycle* self) {
                           self->Submit([self, key, recovered_id] {
                             self->ConvertToRecoveredReplica(key, recovered_id);
                           });
                         });
  }
  VECTRON_LOG_WARN("worker: unsafe recovery: {} continues as replica {}, the shard's only member",
                   NameOf(key), recovered_id.value());
  MutexLock lock(mutex_);
  Entry& entry = entries_[{key.shard, recovered_id}];
  entry.exists = true;
  // The collection may have been dropped in the meantime.
  entry.is_tombstoned |= entries_.at(key).is_tombstoned;
  entries_.erase(key);
  AdvanceShard(key.shard);
}

// --- status ---

std::string ShardLifecycle::cluster_id() const {
  MutexLock lock(mutex_);
  return cluster_id_;
}

uint64_t ShardLifecycle::map_version() const {
  MutexLock lock(mutex_);
  return map_ == nullptr ? 0 : map_->version;
}

Status ShardLifecycle::NotServingError(ShardId shard) const {
  MutexLock lock(mutex_);
  if (stopping_) return MakeError(Reason::kShuttingDown, "the worker is shutting down");
  const Entry* entry = nullptr;
  for (auto it = entries_.lower_bound({shard, ReplicaId()});
       it != entries_.end() && it->first.shard == shard; ++it) {
    if (it->second.desired.has_value()) entry = &it->second;
  }
  if (entry == nullptr) {
    // Before the first map, the shard's location is unknown, so return a retryable error.
    if (map_ == nullptr) {
      return RecoveringError("the worker has not seen the cluster map yet");
    }
    return MakeError(Reason::kShardNotFound,
                     fmt::format("shard {} is not on this worker", shard.value()));
  }
  if (entry->state != State::kFailed) {
    return RecoveringError(fmt::format("shard {} is being opened", shard.value()));
  }
  const std::string context = fmt::format("shard {} cannot serve", shard.value());
  if (IsPermanent(entry->failure)) return Annotate(entry->failure, context);
  return MakeError(Reason::kUnavailable,
                   fmt::format("{}: {}", context, std::string(entry->failure.message())));
}

Status ShardLifecycle::Ready() const { return CheckAllServing(/*ignore_blocked=*/false); }

Status ShardLifecycle::StartupComplete() const { return CheckAllServing(/*ignore_blocked=*/true); }

Status ShardLifecycle::CheckAllServing(bool ignore_blocked) const {
  MutexLock lock(mutex_);
  if (map_ == nullptr && !has_loaded_cached_map_) {
    return MakeError(Reason::kUnavailable, "the worker has not seen the cluster map yet");
  }
  for (const auto& [key, entry] : entries_) {
    if (!entry.desired.has_value() || entry.state == State::kServing) continue;
    if (IsStagingName(entry.desired->collection->name)) continue;
    if (!entry.failure.ok()) {
      const Status error =
          Annotate(entry.failure, fmt::format("shard {} cannot serve", key.shard.value()));
      if (!ignore_blocked) return error;
      if (entry.HasFailed() || ReasonOf(error) == Reason::kDiskFull) continue;
      return MakeError(Reason::kUnavailable, std::string(error.message()));
    }
    if (!entry.exists && entry.desired->state == cluster::ReplicaState::kLeaving) continue;
    return MakeError(Reason::kUnavailable,
                     fmt::format("shard {} is being opened", key.shard.value()));
  }
  return OkStatus();
}

std::vector<ShardLifecycle::Failure> ShardLifecycle::Failures() const {
  MutexLock lock(mutex_);
  std::vector<Failure> failures;
  for (const auto& [key, entry] : entries_) {
    if (entry.HasFailed() && entry.desired.has_value()) failures.push_back({key, entry.failure});
  }
  return failures;
}

Status ShardLifecycle::DiskAlarm() const {
  MutexLock lock(mutex_);
  return disk_alarm_;
}

std::vector<cluster::Tombstone> ShardLifecycle::DestroyedReplicas() const {
  MutexLock lock(mutex_);
  std::vector<cluster::Tombstone> destroyed;
  for (const cluster::Tombstone& tombstone : tombstones_) {
    if (entries_.contains({ShardId(tombstone.group.value()), tombstone.replica})) continue;
    destroyed.push_back(tombstone);
  }
  return destroyed;
}

ShardLifecycle::Counts ShardLifecycle::CountByState() const {
  MutexLock lock(mutex_);
  Counts counts;
  for (const auto& [key, entry] : entries_) {
    counts.opening += entry.state == State::kOpening ? 1 : 0;
    counts.failed += entry.state == State::kFailed ? 1 : 0;
    counts.destroying += entry.state == State::kDestroying ? 1 : 0;
  }
  return counts;
}

void ShardLifecycle::Stop(StopMode mode) {
  {
    MutexLock lock(mutex_);
    if (std::exchange(stopping_, true)) return;
  }
  const auto warn = [](const HostedShard& hosted, const Status& status) {
    if (status.ok()) return;
    VECTRON_LOG_WARN("worker: closing shard {}: {}", hosted.info.id.value(), status.ToString());
  };
  const auto stop = [&](const HostedShardPtr& hosted) {
    environment_.table->Remove(hosted->info.id);
    const Status status = environment_.host->StopGroup(hosted->group());
    warn(*hosted, status);
    return status.ok() && mode == StopMode::kMakeDurable;
  };
  // Closing a store is slow, so stop all groups first to let other nodes take over leadership.
  for (const HostedShardPtr& hosted : environment_.table->All()) {
    if (stop(hosted)) Submit([warn, hosted] { warn(*hosted, hosted->shard->Close()); });
  }
  // This runs the queued tasks, which may open more shards. The loop below stops those shards.
  // Tasks that are waiting on a timer are dropped, and their work is redone after the next startup.
  pool_.Stop();
  for (const HostedShardPtr& hosted : environment_.table->All()) {
    if (stop(hosted)) warn(*hosted, hosted->shard->Close());
  }
  std::vector<GroupId> witnesses;
  std::vector<HostedShardPtr> closing;
  {
    MutexLock lock(mutex_);
    for (auto& [key, entry] : entries_) {
      if (entry.is_witness) witnesses.push_back(GroupOf(key.shard));
      if (entry.closing != nullptr) closing.push_back(std::move(entry.closing));
    }
  }
  for (const HostedShardPtr& hosted : closing) {
    if (stop(hosted)) warn(*hosted, hosted->shard->Close());
  }
  for (const GroupId group : witnesses) environment_.host->StopGroup(group).IgnoreError();
}

}  // namespace vectron::worker
