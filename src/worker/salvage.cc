#include "worker/salvage.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/atomic_file.h"
#include "consensus/salvage.h"
#include "model/write_op.h"
#include "shard/apply/command.h"
#include "shard/recovery/salvage.h"
#include "storage/files.h"
#include "storage/quarantine.h"
#include "worker/membership_reconciler.h"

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

// Returns the indexes of the feed batches (model/resharding.h) that filled a shard.
std::set<LogIndex> FindFeedBatches(const consensus::SalvagedEntries& entries) {
  std::set<LogIndex> indexes;
  std::map<uint64_t, std::vector<std::string>> cursors;  // By source, in the order of their use.
  consensus::EntryReader reader(Next(entries.after), entries.block);
  while (const auto entry = reader.Next()) {
    internal::ShardCommand command;
    if (!command.ParseFromArray(entry->data.data(), static_cast<int>(entry->data.size()))) continue;
    if (command.op_case() != internal::ShardCommand::OP_NOT_SET) break;  // The shard served.
    if (!command.has_feed()) continue;
    std::vector<std::string>& used = cursors[command.feed().source()];
    std::string from = command.feed().from().SerializeAsString();
    const auto found = std::find(used.begin(), used.end(), from);
    if (found == used.end()) {
      used.push_back(std::move(from));
    } else if (*found != used.back()) {
      continue;  // A deposed leader's batch, which later ones had overtaken.
    }
    indexes.insert(entry->index);
  }
  return indexes;
}

// A filling shard ignores a batch that does not start at its cursor, and rejects writes. So that a
// lost entry does not take all later ones with it, this makes each batch start and end at the empty
// cursor of a new store, and the last one end the feeds.
void BridgeLostBatches(consensus::SalvagedEntries* entries) {
  const std::set<LogIndex> batches = FindFeedBatches(*entries);
  std::string block;
  consensus::EntryReader reader(Next(entries->after), entries->block);
  while (auto entry = reader.Next()) {
    std::string data;
    internal::ShardCommand command;
    if (batches.contains(entry->index) &&
        command.ParseFromArray(entry->data.data(), static_cast<int>(entry->data.size()))) {
      internal::FeedBatch& batch = *command.mutable_feed();
      batch.clear_from();
      batch.mutable_to()->Clear();
      batch.set_source_count(1);
      if (entry->index == *batches.rbegin())
        batch.mutable_to()->set_phase(internal::FeedCursor::ENDED);
      data = command.SerializeAsString();
      entry->data = data;
    }
    consensus::AppendEntry(*entry, &block);
  }
  entries->block = std::move(block);
}

LogIndex OriginOf(const cluster::ShardInfo& shard) {
  // A log that starts at 0 starts with a membership change, so nothing is lost by skipping that.
  return std::max(shard.start_index, LogIndex(1));
}

// Returns the applied index of a store that is rebuilt from `log` alone.
LogIndex StartOf(const cluster::ShardInfo& shard, const consensus::LogStore* log) {
  return std::max(OriginOf(shard), consensus::IndexBeforeEntries(log, GroupOf(shard.id)));
}

shard::ShardDescriptor DescriptorOf(const cluster::CollectionInfo& collection,
                                    const cluster::ShardInfo& shard) {
  return {collection.config.vectors, shard.range, shard.epoch.version};
}

// Whether the files in `dir` make a later state than `listed`, which its manifest describes. Those
// of a flush that a crash interrupted do not, and using them would lose points.
StatusOr<bool> HasCompleteLaterFlush(const std::string& dir,
                                     const shard::ShardDescriptor& descriptor,
                                     const shard::StoreProgress& listed,
                                     const std::string& scratch_dir,
                                     const std::shared_ptr<storage::SharedResources>& resources) {
  VECTRON_RETURN_IF_ERROR(ClearDirectory(scratch_dir));
  VECTRON_ASSIGN_OR_RETURN(const shard::SalvagedShard store,
                           shard::SalvageShard(dir, scratch_dir, descriptor, listed, resources));
  return store.progress.applied > listed.applied && !store.may_be_outdated &&
         store.point_count == store.original_point_count;
}

// Builds a store in the scratch directory from the best source: the log, the shards that it is
// about to replace, or the intact part of `dir`. Describes the result in `text`.
StatusOr<shard::SalvagedShard> RebuildStore(
    const cluster::CollectionInfo& collection, const cluster::ShardInfo& shard,
    const std::string& dir, const ReplicaSalvageOptions& options,
    const std::shared_ptr<storage::SharedResources>& resources, std::string* text) {
  const auto salvage = [&](const std::string& from,
                           const shard::StoreProgress& initial) -> StatusOr<shard::SalvagedShard> {
    VECTRON_RETURN_IF_ERROR(ClearDirectory(options.scratch_dir));
    return shard::SalvageShard(from, options.scratch_dir, DescriptorOf(collection, shard), initial,
                               resources);
  };
  const std::string empty_dir = options.scratch_dir + "/none";
  const GroupId group = GroupOf(shard.id);
  const LogIndex start = StartOf(shard, options.source_log);
  const bool is_filling =
      collection.IsTarget(shard.id)
          ? start == shard.start_index
          : !FindFeedBatches(consensus::SalvageEntries(options.source_log, group, start)).empty();
  const shard::StoreProgress initial{start, is_filling};

  VECTRON_ASSIGN_OR_RETURN(shard::SalvagedShard store, salvage(dir, initial));
  if (HasWholeHistory(options.source_log, group, OriginOf(shard), store.progress.applied)) {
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
  const bool is_log_intact = log != nullptr && !options.is_source_log_damaged;
  if (store.ok() && store->has_unlisted_tables) {
    bool has_lost_flushes = store->applied < consensus::IndexBeforeEntries(log, group);
    if (!is_log_intact) {
      VECTRON_ASSIGN_OR_RETURN(has_lost_flushes,
                               HasCompleteLaterFlush(dir, DescriptorOf(collection, shard), *store,
                                                     options.scratch_dir, resources));
    }
    if (has_lost_flushes) store = Corruption("its store's manifest has lost its last flushes");
  }
  const Status damage = store.status();
  const Reason reason = ReasonOf(damage);
  if (reason == Reason::kDiskFull || reason == Reason::kIncompatibleFormat) return damage;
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
  if (store->is_filling && collection.IsTarget(shard.id)) {
    text +=
        "; what it lacks is copied again from the shards that it replaces, but writes since it "
        "took over from them may be LOST";
  } else if (store->is_filling && store->applied == StartOf(shard, log)) {
    BridgeLostBatches(&entries);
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

StatusOr<ReplicaDescription> DescribeReplica(const ReplicaKey& key,
                                             const ReplicaSalvageOptions& options) {
  VECTRON_RETURN_IF_ERROR(ClearDirectory(options.scratch_dir));
  VECTRON_ASSIGN_OR_RETURN(
      shard::StoreDescription found,
      shard::DescribeStore(
          ReplicaDirectories(options.shards_dir).PathOf(key), options.scratch_dir,
          std::make_shared<storage::SharedResources>(storage::SharedResources::Options())));
  const GroupId group = GroupOf(key.shard);
  const consensus::SalvagedEntries entries = consensus::SalvageEntries(
      options.source_log, group, consensus::IndexBeforeEntries(options.source_log, group));
  std::optional<std::vector<VectorConfig>> changed_vectors;
  consensus::EntryReader reader(Next(entries.after), entries.block);
  while (const auto entry = reader.Next()) {
    StatusOr<shard::Command> command = shard::DecodeCommand(entry->data);
    if (!command.ok()) continue;
    if (found.descriptor == nullptr) found.descriptor = command->header.descriptor;
    if (command->fence.has_value() && command->fence->version() > found.fence_version) {
      found.fence_version = command->fence->version();
      changed_vectors = command->desired_vectors;
    }
    if (command->op.has_value()) command->feed_writes.push_back(*std::move(command->op));
    for (const WriteOp& op : command->feed_writes) found.has_tenants |= !TenantsOf(op).empty();
  }
  if (found.descriptor == nullptr) return Corruption("its descriptor is lost");
  const shard::ShardDescriptor& descriptor = *found.descriptor;
  ReplicaDescription description{
      descriptor.range, descriptor.version, {}, found.has_tenants, found.fence_version};
  for (size_t i = 0; i < descriptor.vectors.size(); ++i) {
    if (!descriptor.field_states.empty() && descriptor.field_states[i].is_vacant) continue;
    VectorConfig& vector = description.vectors.emplace_back(descriptor.vectors[i]);
    if (shard::IsOrphaned(vector)) vector.added_version = 0;
  }
  if (changed_vectors.has_value()) description.vectors = *std::move(changed_vectors);
  return description;
}

}  // namespace vectron::worker
