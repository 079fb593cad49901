#include "worker/shard_lifecycle.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/check.h"
#include "common/logging.h"
#include "common/payload/filter_analysis.h"
#include "common/retry_window.h"
#include "worker/membership_keeper.h"

namespace vectron::worker {
namespace {

constexpr std::chrono::milliseconds kInUseDelay{20};
constexpr size_t kTaskCountMax = 1 << 20;  // at most one per shard
// Failed attempts before a replica is reported to placement, which will then replace it.
constexpr int kFailuresToTell = 3;

// Returns true if retrying cannot fix the error.
bool IsPermanent(const Status& status) {
  const Reason reason = ReasonOf(status);
  return reason == Reason::kCorruption || reason == Reason::kIncompatibleFormat;
}

std::string NameOf(const ReplicaKey& key) {
  return fmt::format("replica {} of shard {}", key.replica.value(), key.shard.value());
}

}  // namespace

ShardLifecycle::ShardLifecycle(Options options, const Environment& environment)
    : options_(std::move(options)),
      environment_(environment),
      folders_(options_.dir),
      pool_({.name = "shard-open",
             .thread_count = options_.thread_count,
             .queue_count_max = kTaskCountMax}) {}

Status ShardLifecycle::Scan() {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<ReplicaKey> keys, folders_.List());
  MutexLock lock(mutex_);
  for (const ReplicaKey& key : keys) entries_[key].exists = true;
  return OkStatus();
}

// --- desired state ---

void ShardLifecycle::Apply(const rpc::ClusterMapPtr& map) {
  MutexLock lock(mutex_);
  if (stopping_ || map->version <= map_version_) return;
  for (auto& [key, entry] : entries_) {
    entry.wanted.reset();
    entry.heir = ReplicaId();
    entry.is_doomed = false;
  }
  Take(*map);
  map_version_ = map->version;
  cluster_id_ = map->cluster_id;
  AdvanceRange(entries_.begin(), entries_.end());
}

void ShardLifecycle::Resume(const rpc::ClusterMapPtr& map) {
  MutexLock lock(mutex_);
  if (stopping_ || map_version_ != 0 || has_resumed_) return;
  Take(*map);
  tombstones_.clear();
  has_resumed_ = true;
  cluster_id_ = map->cluster_id;
  std::erase_if(entries_, [](const auto& entry) { return !entry.second.exists; });
  for (auto& [key, entry] : entries_) {
    entry.is_doomed = false;
    entry.heir = ReplicaId();
    if (entry.wanted.has_value()) Advance(key, &entry);
  }
}

bool ShardLifecycle::HasResumed() const {
  MutexLock lock(mutex_);
  return has_resumed_;
}

void ShardLifecycle::Take(const rpc::ClusterMap& map) {
  is_alone_ = std::none_of(map.nodes.begin(), map.nodes.end(), [&](const rpc::NodeInfo& info) {
    return info.node != options_.node && info.state != rpc::NodeState::kRemoved;
  });
  for (const auto& [name, collection] : map.collections) {
    auto config = std::make_shared<const CollectionConfig>(collection.config);
    auto index_filter =
        std::make_shared<const std::string>(FilterOverIndexes(collection.payload_schema));
    for (const rpc::ShardInfo& info : collection.shards) {
      for (const rpc::ShardReplica& replica : info.replicas) {
        if (replica.node != options_.node) continue;
        EntryOf({info.id, replica.replica}).wanted =
            Wanted{info, replica.state, config, replica.successor_of, index_filter};
        if (replica.successor_of == ReplicaId()) continue;
        const auto old = entries_.find({info.id, replica.successor_of});
        if (old != entries_.end()) old->second.heir = replica.replica;
      }
    }
  }
  tombstones_.clear();
  for (const rpc::Tombstone& tombstone : map.tombstones) {
    if (tombstone.node != options_.node || tombstone.group.value() < kFirstShardId.value())
      continue;
    tombstones_.push_back(tombstone);
    const ReplicaKey key{ShardId(tombstone.group.value()), tombstone.replica};
    // A log may exist without a directory. It belongs to this replica if the shard has no other
    // here.
    const bool has_log = !HasEntryOf(key.shard) && environment_.host->HasLog(GroupOf(key.shard));
    if (!has_log && !entries_.contains(key) && !entries_.contains({key.shard, ReplicaId()})) {
      continue;
    }
    Entry& entry = EntryOf(key);
    entry.is_doomed = true;
    entry.exists = true;
  }
}

ShardLifecycle::Entry& ShardLifecycle::EntryOf(const ReplicaKey& key) {
  auto unnamed = entries_.extract(ReplicaKey{key.shard, ReplicaId()});
  if (!unnamed.empty() && !entries_.contains(key)) {
    unnamed.key() = key;
    entries_.insert(std::move(unnamed));
  }
  return entries_[key];
}

bool ShardLifecycle::HasEntryOf(ShardId shard) const {
  const auto first = entries_.lower_bound({shard, ReplicaId()});
  return first != entries_.end() && first->first.shard == shard;
}

bool ShardLifecycle::HasOther(const ReplicaKey& key) const {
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
    const bool is_over = !entry.exists && !entry.wanted.has_value() && !entry.is_doomed &&
                         (entry.state == State::kIdle || entry.state == State::kFailed);
    it = is_over ? entries_.erase(it) : std::next(it);
  }
}

void ShardLifecycle::Advance(const ReplicaKey& key, Entry* entry) {
  if (stopping_ || entry->state == State::kOpening || entry->state == State::kDestroying ||
      entry->state == State::kHandingOver) {
    return;
  }
  if (entry->is_doomed) {
    if (entry->state == State::kServing) LeaveTable(key);
    entry->state = State::kDestroying;
    Submit([this, key] { Destroy(key); });
    return;
  }
  if (entry->heir != ReplicaId()) {
    if (entry->state == State::kServing) LeaveTable(key);
    entry->state = State::kHandingOver;
    Submit([this, key, heir = entry->heir] { HandOver(key, heir); });
    return;
  }
  if (!entry->wanted.has_value()) {
    if (entry->state == State::kIdle && entry->exists && !std::exchange(entry->is_stray, true)) {
      VECTRON_LOG_WARN("worker: {} is in no map; {} is left as it is", NameOf(key),
                       folders_.PathOf(key));
    }
    return;
  }
  if (entry->state == State::kServing) {
    const HostedShardPtr now = environment_.table->Find(key.shard);
    VECTRON_CHECK(now != nullptr);
    const Wanted& wanted = *entry->wanted;
    if (now->info != wanted.info || *now->collection != *wanted.collection ||
        *now->index_filter != *wanted.index_filter) {
      environment_.table->Put(std::make_shared<const HostedShard>(HostedShard{
          wanted.info, now->replica, wanted.collection, now->shard, wanted.index_filter}));
    }
    return;
  }
  // Do not create a replica that is already being removed.
  const bool is_needed = entry->exists || entry->wanted->state != rpc::ReplicaState::kLeaving;
  if (entry->state == State::kIdle && is_needed && !HasOther(key)) {
    entry->state = State::kOpening;
    entry->exists = true;
    Submit([this, key, wanted = *entry->wanted] { Open(key, wanted); });
  }
}

void ShardLifecycle::LeaveTable(const ReplicaKey& key) {
  const HostedShardPtr hosted = environment_.table->Find(key.shard);
  VECTRON_CHECK(hosted != nullptr && hosted->replica == key.replica);
  leaving_[key] = hosted->shard;
  environment_.table->Remove(key.shard);
}

void ShardLifecycle::Submit(std::function<void()> task) {
  // This fails only after the pool has stopped, when the task is no longer needed.
  if (!pool_.TrySubmit(std::move(task))) VECTRON_LOG_DEBUG("worker: a task came after the end");
}

void ShardLifecycle::Later(Duration delay, std::function<void(ShardLifecycle*)> task) {
  environment_.timers->RunAfter(delay, [weak = weak_from_this(), task = std::move(task)] {
    if (const std::shared_ptr<ShardLifecycle> self = weak.lock()) task(self.get());
  });
}

void ShardLifecycle::Open(const ReplicaKey& key, const Wanted& wanted) {
  StatusOr<HostedShardPtr> hosted = OpenAndStart(key, wanted);
  MutexLock lock(mutex_);
  Entry& entry = entries_.at(key);
  if (hosted.ok()) {
    entry.failure = OkStatus();
    entry.failure_count = 0;
    entry.state = State::kServing;
    environment_.table->Put(*std::move(hosted));
  } else {
    entry.failure = hosted.status();
    ++entry.failure_count;
    entry.state = State::kFailed;
    entry.exists = folders_.Exists(key) || environment_.host->HasLog(GroupOf(key.shard));
    VECTRON_LOG_ERROR("worker: {} of collection '{}' cannot serve: {}", NameOf(key),
                      wanted.collection->name, hosted.status().ToString());
    if (!IsPermanent(entry.failure)) RetryLater(key);
  }
  AdvanceShard(key.shard);  // the map may have changed in the meantime
}

Status ShardLifecycle::CheckTraces(const ReplicaKey& key, const Wanted& wanted,
                                   bool has_log) const {
  const std::string here = cluster_id();
  VECTRON_ASSIGN_OR_RETURN(const std::string cluster, folders_.ClusterOf(key));
  if (!cluster.empty() && cluster != here) {
    return Corruption(fmt::format("{} belongs to cluster {}, this is cluster {}",
                                  folders_.PathOf(key), cluster, here));
  }
  if (has_log) return OkStatus();  // Shard::Open checks the rest
  if (!cluster.empty()) {
    return Corruption(fmt::format("{} was a part of its group, but the raft log has nothing of it",
                                  folders_.PathOf(key)));
  }
  const bool is_first = wanted.info.epoch.conf_version == 1;
  if (is_first || wanted.state == rpc::ReplicaState::kJoining) return OkStatus();
  return Corruption(
      fmt::format("{} is a part of its group, but there is nothing of it here", NameOf(key)));
}

StatusOr<HostedShardPtr> ShardLifecycle::OpenAndStart(const ReplicaKey& key, const Wanted& wanted) {
  VECTRON_RETURN_IF_ERROR(folders_.TakeOver(key));
  const bool is_first = wanted.info.epoch.conf_version == 1;
  shard::ShardOptions options;
  options.shard = key.shard;
  options.dir = folders_.PathOf(key);
  options.description = {wanted.collection->vectors, wanted.info.range, wanted.info.epoch.version};
  options.joins = !is_first;
  options.tail_scan_max = options_.tail_scan_max;
  // The log is created last and destroyed first (see the class comment), so if it exists, the
  // shard's files must exist too.
  options.must_exist = environment_.host->HasLog(GroupOf(key.shard));
  VECTRON_RETURN_IF_ERROR(CheckTraces(key, wanted, options.must_exist));
  // Creating a shard requires free disk space.
  if (!options.must_exist) {
    VECTRON_RETURN_IF_ERROR(Annotate(environment_.check_growth(), "a new shard"));
  }
  VECTRON_ASSIGN_OR_RETURN(std::shared_ptr<shard::Shard> shard,
                           shard::Shard::Open(options, environment_.shard));
  consensus::GroupOptions group;
  group.group = GroupOf(key.shard);
  group.self = key.replica;
  group.tenant = TenantOf(wanted.collection->name);
  group.successor_of = wanted.successor_of;
  // A replica that was added later learns the members from its leader.
  if (is_first) group.initial_members = WantedMembers(wanted.info);
  VECTRON_RETURN_IF_ERROR(environment_.host->StartGroup(group, shard));
  // retried at the next startup on failure
  const Status noted = folders_.NoteCluster(key, cluster_id());
  if (!noted.ok()) VECTRON_LOG_WARN("worker: {}", noted.ToString());
  return std::make_shared<const HostedShard>(HostedShard{
      wanted.info, key.replica, wanted.collection, std::move(shard), wanted.index_filter});
}

void ShardLifecycle::Fail(ShardId shard, const Status& why) {
  MutexLock lock(mutex_);
  const HostedShardPtr hosted = environment_.table->Find(shard);
  if (stopping_ || hosted == nullptr) return;
  const ReplicaKey key{shard, hosted->replica};
  VECTRON_LOG_ERROR("worker: {} of collection '{}' serves no more: {}", NameOf(key),
                    hosted->collection->name, why.ToString());
  Entry& entry = entries_.at(key);
  entry.state = State::kFailed;
  entry.failure = why;
  ++entry.failure_count;
  LeaveTable(key);
  Submit([this, key, is_permanent = IsPermanent(why)] {
    const Status stopped = environment_.host->StopGroup(GroupOf(key.shard));
    if (!stopped.ok()) VECTRON_LOG_WARN("worker: stopping a group: {}", stopped.ToString());
    if (!is_permanent) RetryLater(key);
  });
}

void ShardLifecycle::RetryLater(const ReplicaKey& key) {
  Later(options_.retry_delay, [key](ShardLifecycle* self) {
    MutexLock lock(self->mutex_);
    const auto entry = self->entries_.find(key);
    if (entry == self->entries_.end() || entry->second.state != State::kFailed) return;
    entry->second.state = State::kIdle;
    self->Advance(key, &entry->second);
  });
}

void ShardLifecycle::Destroy(const ReplicaKey& key) {
  const Status status = environment_.host->DestroyGroup(GroupOf(key.shard));
  // SHARD_NOT_FOUND means that the group was already destroyed before a restart.
  if (!status.ok() && ReasonOf(status) != Reason::kShardNotFound) {
    VECTRON_LOG_WARN("worker: destroying {}: {}", NameOf(key), status.ToString());
    return Later(options_.retry_delay, [key](ShardLifecycle* self) {
      self->Submit([self, key] { self->Destroy(key); });
    });
  }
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
    const StatusOr<std::string> cluster = folders_.ClusterOf(key);
    if (cluster.ok() && !cluster->empty() && *cluster != cluster_id()) {
      VECTRON_LOG_WARN("worker: {} is another cluster's and left as it is", folders_.PathOf(key));
    } else {
      status = folders_.TakeOver(key);
      if (status.ok()) status = folders_.Remove(key);
    }
  }
  if (!status.ok()) VECTRON_LOG_WARN("worker: deleting {}: {}", NameOf(key), status.ToString());
  if (in_use || !status.ok()) {
    const Duration delay = in_use ? kInUseDelay : options_.retry_delay;
    return Later(delay, [key](ShardLifecycle* self) {
      self->Submit([self, key] { self->DeleteFiles(key); });
    });
  }
  MutexLock lock(mutex_);
  entries_.erase(key);
  AdvanceShard(key.shard);  // another replica of the shard may be waiting
}

bool ShardLifecycle::IsInUse(const ReplicaKey& key) {
  const auto leaving = leaving_.find(key);
  if (leaving != leaving_.end() && !leaving->second.expired()) return true;
  leaving_.erase(key);
  return false;
}

void ShardLifecycle::HandOver(const ReplicaKey& key, ReplicaId heir) {
  Status status = environment_.host->StopGroup(GroupOf(key.shard));
  // SHARD_NOT_FOUND means that the group was not running, or that this is a retry.
  if (ReasonOf(status) == Reason::kShardNotFound) status = OkStatus();
  bool in_use = false;
  {
    MutexLock lock(mutex_);
    in_use = IsInUse(key);
  }
  if (status.ok() && !in_use) status = folders_.TakeOver({key.shard, heir}, key.replica);
  if (!status.ok()) {
    VECTRON_LOG_WARN("worker: {} becomes replica {}: {}", NameOf(key), heir.value(),
                     status.ToString());
  }
  if (in_use || !status.ok()) {
    return Later(in_use ? kInUseDelay : options_.retry_delay, [key, heir](ShardLifecycle* self) {
      self->Submit([self, key, heir] { self->HandOver(key, heir); });
    });
  }
  VECTRON_LOG_WARN("worker: {} goes on as replica {}, which is all that is left of the shard",
                   NameOf(key), heir.value());
  MutexLock lock(mutex_);
  Entry& entry = entries_[{key.shard, heir}];
  entry.exists = true;
  // The collection may have been dropped in the meantime.
  entry.is_doomed |= entries_.at(key).is_doomed;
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
  return map_version_;
}

Status ShardLifecycle::WhyNotServing(ShardId shard) const {
  MutexLock lock(mutex_);
  if (stopping_) return MakeError(Reason::kShuttingDown, "the worker is shutting down");
  const Entry* entry = nullptr;
  for (auto it = entries_.lower_bound({shard, ReplicaId()});
       it != entries_.end() && it->first.shard == shard; ++it) {
    if (it->second.wanted.has_value()) entry = &it->second;
  }
  if (entry == nullptr) {
    // Before the first map, the shard's location is unknown, so return a retryable error.
    if (map_version_ == 0) {
      return Recovering("the worker has not seen the cluster map yet");
    }
    return MakeError(Reason::kShardNotFound,
                     fmt::format("shard {} is not on this worker", shard.value()));
  }
  if (entry->state != State::kFailed) {
    return Recovering(fmt::format("shard {} is being opened", shard.value()));
  }
  const std::string context = fmt::format("shard {} cannot serve", shard.value());
  if (IsPermanent(entry->failure)) return Annotate(entry->failure, context);
  return MakeError(Reason::kUnavailable,
                   fmt::format("{}: {}", context, std::string(entry->failure.message())));
}

Status ShardLifecycle::Ready() const { return Missing(/*is_settled_enough=*/false); }

Status ShardLifecycle::Settled() const { return Missing(/*is_settled_enough=*/true); }

Status ShardLifecycle::Missing(bool is_settled_enough) const {
  MutexLock lock(mutex_);
  if (map_version_ == 0 && !has_resumed_) {
    return MakeError(Reason::kUnavailable, "the worker has not seen the cluster map yet");
  }
  for (const auto& [key, entry] : entries_) {
    if (!entry.wanted.has_value() || entry.state == State::kServing) continue;
    if (!entry.failure.ok()) {
      const bool may_be_left = !is_alone_ || ReasonOf(entry.failure) == Reason::kDiskFull;
      if (is_settled_enough && may_be_left) continue;
      return Annotate(entry.failure, fmt::format("shard {} cannot serve", key.shard.value()));
    }
    if (!entry.exists && entry.wanted->state == rpc::ReplicaState::kLeaving) continue;
    return MakeError(Reason::kUnavailable,
                     fmt::format("shard {} is being opened", key.shard.value()));
  }
  return OkStatus();
}

std::vector<ShardLifecycle::Failure> ShardLifecycle::Failures() const {
  MutexLock lock(mutex_);
  std::vector<Failure> failures;
  for (const auto& [key, entry] : entries_) {
    if (entry.failure.ok() || !entry.wanted.has_value()) continue;
    if (!IsPermanent(entry.failure) && entry.failure_count < kFailuresToTell) continue;
    failures.push_back({key, entry.failure});
  }
  return failures;
}

std::vector<rpc::Tombstone> ShardLifecycle::Destroyed() const {
  MutexLock lock(mutex_);
  std::vector<rpc::Tombstone> destroyed;
  for (const rpc::Tombstone& tombstone : tombstones_) {
    if (entries_.contains({ShardId(tombstone.group.value()), tombstone.replica})) continue;
    destroyed.push_back(tombstone);
  }
  return destroyed;
}

ShardLifecycle::Counts ShardLifecycle::Count() const {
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
  // Queued tasks still run, and shards that they open are closed below. Tasks waiting on a timer
  // are dropped and redone after the next startup.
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
  pool_.Stop();
  for (const HostedShardPtr& hosted : environment_.table->All()) {
    if (stop(hosted)) warn(*hosted, hosted->shard->Close());
  }
}

}  // namespace vectron::worker
