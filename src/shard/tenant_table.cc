#include "shard/tenant_table.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <numeric>
#include <utility>

#include "shard/sets/id_set_store.h"

namespace vectron::shard {
namespace {

std::string KeyOfTenant(std::string_view tenant) {
  return std::string(Store::kTenantPrefix).append(tenant);
}

StatusOr<TenantEntry> DecodeEntry(std::string_view value) {
  int64_t numbers[3];
  if (value.size() != sizeof(numbers)) return Corruption("a tenant's entry is malformed");
  std::memcpy(numbers, value.data(), sizeof(numbers));
  return TenantEntry{numbers[0], numbers[1], LogIndex(static_cast<uint64_t>(numbers[2]))};
}

}  // namespace

StatusOr<TenantEntry> TenantTable::Find(std::string_view tenant) const {
  VECTRON_ASSIGN_OR_RETURN(
      const auto value, database_.Get(Store::kMeta, KeyOfTenant(tenant), {.snapshot = snapshot_}));
  return value.has_value() ? DecodeEntry(*value) : TenantEntry();
}

void TenantTable::Put(std::string_view tenant, const TenantEntry& entry,
                      storage::WriteBatch* batch) {
  if (entry.is_empty()) return batch->Delete(Store::kMeta, KeyOfTenant(tenant));
  const int64_t numbers[] = {entry.point_count, entry.size_bytes,
                             static_cast<int64_t>(entry.last_write.value())};
  batch->Put(Store::kMeta, KeyOfTenant(tenant),
             std::string_view(reinterpret_cast<const char*>(numbers), sizeof(numbers)));
}

Status TenantTable::ForEach(
    std::string_view from,
    const std::function<bool(std::string_view, const TenantEntry&)>& visit) const {
  const auto it = database_.NewIterator(
      Store::kMeta, KeysWithPrefix(KeyOfTenant(""), snapshot_, KeyOfTenant(from)));
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_ASSIGN_OR_RETURN(const TenantEntry entry, DecodeEntry(it->value()));
    if (!visit(it->key().substr(Store::kTenantPrefix.size()), entry)) break;
  }
  return it->status();
}

StatusOr<std::vector<TenantUsage>> TenantTable::List(std::string_view from,
                                                     size_t count_max) const {
  std::vector<TenantUsage> usages;
  VECTRON_RETURN_IF_ERROR(ForEach(from, [&](std::string_view tenant, const TenantEntry& entry) {
    if (usages.size() == count_max) return false;
    usages.push_back({std::string(tenant), static_cast<uint64_t>(entry.point_count),
                      static_cast<uint64_t>(entry.size_bytes)});
    return true;
  }));
  return usages;
}

StatusOr<std::vector<uint64_t>> TenantTable::HashQuantiles(const HashRange& range) const {
  constexpr size_t kQuantileCount = 64;
  std::vector<std::pair<uint64_t, double>> sizes;  // By the first hash of the tenant.
  double total_bytes = 0;
  VECTRON_RETURN_IF_ERROR(ForEach("", [&](std::string_view tenant, const TenantEntry& entry) {
    const HashRange hashes = TenantRange(tenant);
    if (hashes.Overlaps(range))
      total_bytes += sizes.emplace_back(hashes.first, static_cast<double>(entry.size_bytes)).second;
    return true;
  }));
  std::sort(sizes.begin(), sizes.end());
  std::vector<uint64_t> quantiles;
  double bytes_before = 0;
  for (const auto& [first, bytes] : sizes) {
    // A tenant's points are spread evenly over its hashes.
    const HashRange hashes = TenantRangeAt(first).Intersection(range);
    while (quantiles.size() < kQuantileCount) {
      const double position =
          (static_cast<double>(quantiles.size()) + 0.5) / kQuantileCount * total_bytes -
          bytes_before;
      if (position >= bytes) break;
      const auto width = static_cast<double>(hashes.last - hashes.first);
      quantiles.push_back(hashes.first +
                          static_cast<uint64_t>(std::max(position, 0.0) / bytes * width));
    }
    bytes_before += bytes;
  }
  return quantiles;
}

StatusOr<uint64_t> TenantTable::Recount(const std::function<Status()>& check_cancelled,
                                        storage::WriteBatch* batch) const {
  std::map<std::string, TenantEntry, std::less<>> counted;
  // The keys of qualified ids come last.
  const auto it =
      database_.NewIterator(Store::kPoints, {.read = {.snapshot = snapshot_, .fill_cache = false},
                                             .lower_bound = PointId::KeyPrefixOf("\x01")});
  size_t point_count = 0;
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    if (point_count++ % kRecordsPerRead == 0) VECTRON_RETURN_IF_ERROR(check_cancelled());
    VECTRON_ASSIGN_OR_RETURN(const PointId id, PointId::FromKey(it->key()));
    VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(it->value()));
    TenantEntry& entry = counted[std::string(id.tenant())];
    ++entry.point_count;
    entry.size_bytes += PointSizeBytes(it->key(), it->value().size(), record.header);
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  VECTRON_RETURN_IF_ERROR(IdSetReader(&database_, snapshot_)
                              .ForEachSet([&](const std::string& name, const IdSetInfo& set) {
                                const std::string tenant(TenantOfName(name));
                                if (!tenant.empty()) counted[tenant].size_bytes += set.size_bytes();
                                return OkStatus();
                              }));
  VECTRON_RETURN_IF_ERROR(ForEach("", [&](std::string_view tenant, const TenantEntry& stored) {
    const auto [found, is_new] = counted.try_emplace(std::string(tenant));
    if (found->second.point_count == stored.point_count &&
        found->second.size_bytes == stored.size_bytes)
      counted.erase(found);
    return true;
  }));
  for (const auto& [tenant, entry] : counted) Put(tenant, entry, batch);
  return counted.size();
}

}  // namespace vectron::shard
