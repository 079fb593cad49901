#include "shard/sets/id_set_versions.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace vectron::shard {
namespace {

// Each cached set may take one bit per point version.
constexpr size_t kSetsMax = 256;

}  // namespace

StatusOr<std::shared_ptr<const IdSetVersions::Numbers>> IdSetVersions::Find(
    const std::string& name, const storage::Database& database, const FieldColumns& columns) {
  const IdSetReader reader(&database);
  VECTRON_ASSIGN_OR_RETURN(IdSetInfo set, reader.Require(name));
  const auto found = kept_.find(name);
  if (found != kept_.end() && found->second.set == set) {
    Kept& kept = found->second;
    kept.used = ++use_count_;
    VECTRON_RETURN_IF_ERROR(CatchUp(reader, columns, &kept));
    kept.is_read = true;
    return std::shared_ptr<const Numbers>(kept.versions);
  }
  Kept kept;
  kept.set = std::move(set);
  kept.is_read = true;
  kept.used = ++use_count_;
  VECTRON_RETURN_IF_ERROR(Fill(reader, columns, &kept));
  std::shared_ptr<const Numbers> versions = kept.versions;
  if (found == kept_.end() && kept_.size() == kSetsMax) DropOldest();
  kept_[name] = std::move(kept);
  return versions;
}

Status IdSetVersions::Follow(const ChangeIdSet& change, LogIndex index,
                             const storage::Database& database, const FieldColumns& columns) {
  const bool adds = change.kind == ChangeIdSet::Kind::kAdd;
  if (!adds && change.kind != ChangeIdSet::Kind::kRemove) {
    kept_.erase(change.name);
    kept_.erase(change.source);
    return OkStatus();
  }
  const auto found = kept_.find(change.name);
  if (found == kept_.end()) return OkStatus();
  const IdSetReader reader(&database);
  VECTRON_ASSIGN_OR_RETURN(const std::optional<IdSetInfo> now, reader.Find(change.name));
  Kept& kept = found->second;
  // The change was rejected or had no effect.
  if (!now.has_value() || now->revision != index.value()) return OkStatus();
  VECTRON_RETURN_IF_ERROR(CatchUp(reader, columns, &kept));
  Numbers& versions = Own(&kept);
  for (const PointId& id : change.ids) {
    const uint32_t version = columns.LatestOf(id);
    if (version == 0) {
      kept.may_grow |= adds;
    } else if (adds) {
      versions.add(version);
    } else {
      versions.remove(version);
    }
  }
  kept.set = *now;
  return OkStatus();
}

Status IdSetVersions::Fill(const IdSetReader& reader, const FieldColumns& columns, Kept* kept) {
  std::vector<uint32_t> versions;
  versions.reserve(kept->set.count);
  VECTRON_RETURN_IF_ERROR(
      reader.ForEachId(kept->set, std::nullopt, [&](const PointId& id) -> StatusOr<bool> {
        const uint32_t version = columns.LatestOf(id);
        if (version != 0) versions.push_back(version);
        kept->may_grow |= version == 0;
        return true;
      }));
  kept->versions = std::make_shared<Numbers>(SetOf(std::move(versions)));
  kept->versions->runOptimize();
  kept->end = columns.VersionsEnd();
  return OkStatus();
}

Status IdSetVersions::CatchUp(const IdSetReader& reader, const FieldColumns& columns, Kept* kept) {
  const uint32_t end = columns.VersionsEnd();
  for (uint32_t version = kept->end; version < end; ++version) {
    bool is_in = false;
    if (const uint32_t before = columns.VersionBefore(version); before != 0) {
      is_in = kept->versions->contains(before);
    } else if (kept->may_grow) {
      VECTRON_ASSIGN_OR_RETURN(is_in, reader.Has(kept->set, columns.IdOf(version)));
    }
    if (is_in) Own(kept).add(version);
  }
  kept->end = end;
  return OkStatus();
}

IdSetVersions::Numbers& IdSetVersions::Own(Kept* kept) {
  if (kept->is_read) kept->versions = std::make_shared<Numbers>(*kept->versions);
  kept->is_read = false;
  return *kept->versions;
}

void IdSetVersions::DropOldest() {
  const auto oldest =
      std::min_element(kept_.begin(), kept_.end(),
                       [](const auto& a, const auto& b) { return a.second.used < b.second.used; });
  kept_.erase(oldest);
}

}  // namespace vectron::shard
