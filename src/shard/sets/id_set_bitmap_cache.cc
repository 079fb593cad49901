#include "shard/sets/id_set_bitmap_cache.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace vectron::shard {
namespace {

// Maximum number of cached id sets. Each is cached as a bitmap of point versions (the sequence
// numbers that the shard assigns to point writes), and may use one bit per version in the shard.
constexpr size_t kCachedSetsMax = 256;

}  // namespace

StatusOr<std::shared_ptr<const IdSetBitmapCache::VersionSet>> IdSetBitmapCache::Find(
    const std::string& name, const storage::Database& database,
    const PayloadIndexes& payload_indexes) {
  const IdSetReader reader(&database);
  VECTRON_ASSIGN_OR_RETURN(IdSetInfo set, reader.Require(name));
  const auto found = cached_.find(name);
  if (found != cached_.end() && found->second.set == set) {
    CachedSet& cached = found->second;
    cached.last_used = ++use_count_;
    VECTRON_RETURN_IF_ERROR(CatchUp(reader, payload_indexes, &cached));
    cached.is_shared = true;
    return std::shared_ptr<const VersionSet>(cached.versions);
  }
  CachedSet cached;
  cached.set = std::move(set);
  cached.is_shared = true;
  cached.last_used = ++use_count_;
  VECTRON_RETURN_IF_ERROR(Fill(reader, payload_indexes, &cached));
  std::shared_ptr<const VersionSet> versions = cached.versions;
  if (found == cached_.end() && cached_.size() == kCachedSetsMax) EvictLeastRecentlyUsed();
  cached_[name] = std::move(cached);
  return versions;
}

Status IdSetBitmapCache::ApplyChange(const ChangeIdSet& change, LogIndex index,
                                     const storage::Database& database,
                                     const PayloadIndexes& payload_indexes) {
  const bool is_add = change.kind == ChangeIdSet::Kind::kAdd;
  if (!is_add && change.kind != ChangeIdSet::Kind::kRemove) {
    cached_.erase(change.name);
    cached_.erase(change.source);
    return OkStatus();
  }
  const auto found = cached_.find(change.name);
  if (found == cached_.end()) return OkStatus();
  const IdSetReader reader(&database);
  VECTRON_ASSIGN_OR_RETURN(const std::optional<IdSetInfo> current, reader.Find(change.name));
  CachedSet& cached = found->second;
  // If this log entry did not update the stored set, the change was rejected or had no effect.
  if (!current.has_value() || current->revision != index.value()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(CatchUp(reader, payload_indexes, &cached));
  VersionSet& versions = MutableVersions(&cached);
  for (const PointId& id : change.ids) {
    const uint32_t version = payload_indexes.LatestVersionOf(id);
    if (version == 0) {
      cached.has_missing_points |= is_add;
    } else if (is_add) {
      versions.add(version);
    } else {
      versions.remove(version);
    }
  }
  cached.set = *current;
  return OkStatus();
}

Status IdSetBitmapCache::Fill(const IdSetReader& reader, const PayloadIndexes& payload_indexes,
                              CachedSet* cached) {
  std::vector<uint32_t> versions;
  versions.reserve(cached->set.count);
  VECTRON_RETURN_IF_ERROR(
      reader.ForEachId(cached->set, std::nullopt, [&](const PointId& id) -> StatusOr<bool> {
        const uint32_t version = payload_indexes.LatestVersionOf(id);
        if (version != 0) versions.push_back(version);
        cached->has_missing_points |= version == 0;
        return true;
      }));
  cached->versions = std::make_shared<VersionSet>(MakeVersionSet(std::move(versions)));
  cached->versions->runOptimize();
  cached->end = payload_indexes.VersionsEnd();
  return OkStatus();
}

Status IdSetBitmapCache::CatchUp(const IdSetReader& reader, const PayloadIndexes& payload_indexes,
                                 CachedSet* cached) {
  const uint32_t end = payload_indexes.VersionsEnd();
  for (uint32_t version = cached->end; version < end; ++version) {
    bool is_member = false;
    if (const uint32_t before = payload_indexes.VersionBefore(version); before != 0) {
      is_member = cached->versions->contains(before);
    } else if (cached->has_missing_points) {
      VECTRON_ASSIGN_OR_RETURN(is_member, reader.Has(cached->set, payload_indexes.IdOf(version)));
    }
    if (is_member) MutableVersions(cached).add(version);
  }
  cached->end = end;
  return OkStatus();
}

IdSetBitmapCache::VersionSet& IdSetBitmapCache::MutableVersions(CachedSet* cached) {
  if (cached->is_shared) cached->versions = std::make_shared<VersionSet>(*cached->versions);
  cached->is_shared = false;
  return *cached->versions;
}

void IdSetBitmapCache::EvictLeastRecentlyUsed() {
  const auto oldest = std::min_element(
      cached_.begin(), cached_.end(),
      [](const auto& a, const auto& b) { return a.second.last_used < b.second.last_used; });
  cached_.erase(oldest);
}

}  // namespace vectron::shard
