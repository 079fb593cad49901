#include "worker/salvage.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "base/atomic_file.h"
#include "consensus/salvage.h"
#include "shard/recovery/salvage.h"
#include "storage/files.h"
#include "storage/quarantine.h"
#include "worker/membership_reconciler.h"
#include "worker/replica_directories.h"

namespace vectron::worker {
namespace {

Status ClearDirectory(const std::string& dir) {
  VECTRON_RETURN_IF_ERROR(storage::RemoveTree(dir));
  return MakeDirectories(dir);
}

std::string DescribeSalvagedStore(const shard::SalvagedShard& store) {
  std::string text;
  if (!store.original_point_count.has_value()) {
    text = fmt::format("{} stored points are intact, and an unknown number are LOST",
                       store.point_count);
  } else if (store.point_count < *store.original_point_count) {
    text =
        fmt::format("{} of {} stored points are intact, and {} are LOST", store.point_count,
                    *store.original_point_count, *store.original_point_count - store.point_count);
  } else {
    text = fmt::format("{} stored points are intact", store.point_count);
  }
  if (store.has_lost_id_sets) text += "; its id sets are LOST";
  if (store.may_be_outdated) {
    text += "; changes may be LOST, so points and id sets may be back in an earlier state";
  }
  return text;
}

std::string DescribeSalvagedEntries(const consensus::SalvagedEntries& entries,
                                    bool is_log_damaged) {
  std::string text = fmt::format("{} later log entries are intact",
                                 entries.last.value() - entries.after.value() - entries.lost_count);
  if (entries.lost_count > 0) {
    text += fmt::format(", and {} are LOST, starting at entry {}", entries.lost_count,
                        entries.first_lost.value());
  }
  if (is_log_damaged)
    text += fmt::format("; writes after entry {} may be LOST", entries.last.value());
  return text;
}

// Whether `log` has all entries of the group from `origin` up to `applied`, so that the store is
// redundant.
bool HasWholeHistory(const consensus::LogStore* log, GroupId group, LogIndex origin,
                     LogIndex applied) {
  if (consensus::IndexBeforeEntries(log, group) > origin) return false;
  const consensus::SalvagedEntries entries = consensus::SalvageEntries(log, group, origin);
  return entries.lost_count == 0 && entries.last >= applied && entries.last > entries.after;
}

// Builds a store in the scratch directory from the best source: the log, the shards that it is
// about to replace, or the intact part of `dir`. Describes the result in `text`.
StatusOr<shard::SalvagedShard> RebuildStore(
    const cluster::CollectionInfo& collection, const cluster::ShardInfo& shard,
    const std::string& dir, const ReplicaSalvageOptions& options,
    const std::shared_ptr<storage::SharedResources>& resources, std::string* text) {
  const shard::ShardDescriptor descriptor{collection.config.vectors, shard.range,
                                          shard.epoch.version};
  const auto salvage = [&](const std::string& from,
                           const shard::StoreProgress& initial) -> StatusOr<shard::SalvagedShard> {
    VECTRON_RETURN_IF_ERROR(ClearDirectory(options.scratch_dir));
    return shard::SalvageShard(from, options.scratch_dir, descriptor, initial, resources);
  };
  const std::string empty_dir = options.scratch_dir + "/none";
  const GroupId group = GroupOf(shard.id);
  // A log that starts at 0 starts with a membership change, so nothing is lost by skipping that.
  const LogIndex origin = std::max(shard.start_index, LogIndex(1));
  const LogIndex start = std::max(origin, consensus::IndexBeforeEntries(options.source_log, group));
  const shard::StoreProgress initial{start, /*is_filling=*/start == shard.start_index};

  VECTRON_ASSIGN_OR_RETURN(shard::SalvagedShard store, salvage(dir, initial));
  if (HasWholeHistory(options.source_log, group, origin, store.progress.applied)) {
    *text = "its store is rebuilt from the log";
    return salvage(empty_dir, initial);
  }
  if (collection.IsTarget(shard.id) && !store.is_filled) {
    *text = "its store is emptied";
    return salvage(empty_dir, {start, /*is_filling=*/true});
  }
  *text = DescribeSalvagedStore(store);
  return store;
}

}  // namespace

StatusOr<std::string> SalvageReplica(const cluster::CollectionInfo& collection,
                                     const cluster::ShardInfo& shard, ReplicaId replica,
                                     const ReplicaSalvageOptions& options) {
  const ReplicaDirectories directories(options.shards_dir);
  const ReplicaKey key{shard.id, replica};
  const std::string dir = directories.PathOf(key);
  const GroupId group = GroupOf(shard.id);
  const consensus::LogStore* const log = options.source_log;
  const auto resources =
      std::make_shared<storage::SharedResources>(storage::SharedResources::Options());

  VECTRON_RETURN_IF_ERROR(ClearDirectory(options.scratch_dir));
  StatusOr<shard::StoreProgress> store =
      shard::VerifyShardFiles(dir, options.scratch_dir, resources);
  if (const Status cluster = directories.ReadClusterId(key).status(); !cluster.ok())
    store = cluster;
  const Status damage = store.status();
  const Reason reason = ReasonOf(damage);
  if (reason == Reason::kDiskFull || reason == Reason::kIncompatibleFormat) return damage;
  const bool is_log_intact = log != nullptr && !options.is_source_log_damaged;
  if (store.ok() && is_log_intact &&
      consensus::CanResumeFrom(*log, group, replica, store->applied)) {
    return std::string();
  }

  std::string text;
  std::string new_dir;
  if (!store.ok() || store->applied == LogIndex()) {
    VECTRON_ASSIGN_OR_RETURN(const shard::SalvagedShard rebuilt,
                             RebuildStore(collection, shard, dir, options, resources, &text));
    store = rebuilt.progress;
    new_dir = rebuilt.dir;
  }
  if (damage.ok()) text = "its stored points are intact";
  consensus::SalvagedEntries entries = consensus::SalvageEntries(log, group, store->applied);
  text += "; " + DescribeSalvagedEntries(entries, !is_log_intact);
  // A filling shard ignores the batches after a lost one, and rejects writes.
  if (store->is_filling && collection.IsTarget(shard.id)) {
    text +=
        "; what it lacks is copied again from the shards that it replaces, but writes since it "
        "took "
        "over from them may be LOST";
  } else if (store->is_filling && (entries.lost_count > 0 || !is_log_intact)) {
    text +=
        "; the points of the shards that it replaced were only in its log, so those after the "
        "damage, and all later writes, may be LOST";
  }
  if (options.target_log == nullptr) return text;

  if (!new_dir.empty()) {
    VECTRON_RETURN_IF_ERROR(
        storage::Quarantine(options.quarantine_dir)
            .Keep(dir, damage.ok() ? Corruption("its log is damaged") : damage));
    VECTRON_RETURN_IF_ERROR(MakeDirectories(options.shards_dir));
    VECTRON_RETURN_IF_ERROR(storage::RenameDurably(new_dir, dir));
  }
  VECTRON_RETURN_IF_ERROR(consensus::ReplaceGroupLog(group, replica, DesiredMembers(shard),
                                                     std::move(entries), options.target_log));
  return text;
}

}  // namespace vectron::worker
