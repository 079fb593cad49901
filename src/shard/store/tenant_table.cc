#include "shard/store/tenant_table.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <numeric>
#include <utility>

#include "model/derived_vectors.h"
#include "shard/store/id_set_store.h"

namespace vectron::shard {
namespace {

std::string KeyOfTenant(std::string_view tenant) {
  return std::string(Store::kTenantPrefix).append(tenant);
}

// An entry is four numbers. The last has the rule in bit 0 and the key's state above. It is left
// out if it is 0, which is all that cluster version 1 can read.
constexpr size_t kShortEntryBytes = 3 * sizeof(int64_t);

StatusOr<TenantEntry> DecodeEntry(std::string_view value) {
  int64_t numbers[4] = {};
  if (value.size() != sizeof(numbers) && value.size() != kShortEntryBytes)
    return Corruption("a tenant's entry is malformed");
  std::memcpy(numbers, value.data(), value.size());
  return TenantEntry{numbers[0], numbers[1], LogIndex(static_cast<uint64_t>(numbers[2])),
                     static_cast<UsageRule>(numbers[3] & 1),
                     static_cast<KeyState>(numbers[3] >> 1 & 3)};
}

bool HasFixedSize(const VectorConfig& config) { return !config.is_sparse() && !config.is_multi(); }

}  // namespace

uint32_t ExactVectorBytes(const Schema& schema, const RecordHeader& header) {
  size_t bytes = 0;
  // The header has only the total of the other vectors, so the widest of them decides.
  size_t other_count = header.vector_bytes / sizeof(float);
  size_t other_width = 0;
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    if (!header.Has(field_number)) continue;
    const VectorConfig& config = schema.vector(field_number);
    if (HasFixedSize(config)) {
      bytes += config.dimension * BytesPerValue(config);
      other_count -= config.dimension;
    } else {
      other_width = std::max(other_width, std::min(BytesPerValue(config), sizeof(float)));
    }
  }
  return static_cast<uint32_t>(bytes + other_count * other_width);
}

StatusOr<uint32_t> ReadExactVectorBytes(const Store& store, std::string_view key,
                                        const RecordHeader& header,
                                        const storage::Snapshot* snapshot) {
  const Schema& schema = store.schema();
  RecordHeader live = LiveHeader(header, schema);
  if (live.vector_mask == header.vector_mask) return ExactVectorBytes(schema, live);
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    if (!live.Has(field_number) || HasFixedSize(schema.vector(field_number))) continue;
    VECTRON_ASSIGN_OR_RETURN(const auto vectors, store.ReadVectors(key, live, {}, snapshot));
    DescribeVectors(store.schema(), vectors, &live);
    break;
  }
  return ExactVectorBytes(schema, live);
}

uint32_t AlternateVectorBytes(const Schema& schema, const RecordHeader& header) {
  size_t bytes = 0;
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    const VectorConfig& config = schema.vector(field_number);
    if (IsAlternateName(config.name) && LiveHeader(header, schema).Has(field_number))
      bytes += config.dimension * BytesPerValue(config);
  }
  return static_cast<uint32_t>(bytes);
}

StatusOr<TenantEntry> TenantTable::Find(std::string_view tenant) const {
  VECTRON_ASSIGN_OR_RETURN(
      const auto value, database_.Get(Store::kMeta, KeyOfTenant(tenant), {.snapshot = snapshot_}));
  return value.has_value() ? DecodeEntry(*value) : TenantEntry();
}

void TenantTable::Put(std::string_view tenant, const TenantEntry& entry,
                      storage::WriteBatch* batch) {
  if (entry.is_empty()) return batch->Delete(Store::kMeta, KeyOfTenant(tenant));
  const int64_t numbers[] = {
      entry.point_count, entry.size_bytes, static_cast<int64_t>(entry.last_write.value()),
      static_cast<int64_t>(entry.rule) | static_cast<int64_t>(entry.key) << 1};
  batch->Put(Store::kMeta, KeyOfTenant(tenant),
             std::string_view(reinterpret_cast<const char*>(numbers),
                              numbers[3] == 0 ? kShortEntryBytes : sizeof(numbers)));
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
    if (entry.exists()) usages.push_back(entry.UsageOf(tenant));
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
    if (entry.has_data() && hashes.Overlaps(range))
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

Status TenantTable::Count(std::string_view tenant, const std::function<Status()>& check_cancelled,
                          Entries* entries) const {
  // The keys of qualified ids come last.
  storage::IterateOptions keys{.lower_bound = PointId::KeyPrefixOf("\x01")};
  if (!tenant.empty()) keys = KeysWithPrefix(PointId::KeyPrefixOf(tenant), nullptr);
  keys.read = {.snapshot = snapshot_, .fill_cache = false};
  const auto it = database_.NewIterator(Store::kPoints, std::move(keys));
  size_t point_count = 0;
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    if (point_count++ % kRecordsPerRead == 0) VECTRON_RETURN_IF_ERROR(check_cancelled());
    VECTRON_ASSIGN_OR_RETURN(const PointId id, PointId::FromKey(it->key()));
    VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(it->value()));
    TenantEntry& entry = (*entries)[std::string(id.tenant())];
    uint32_t vector_bytes = record.header.vector_bytes;
    if (entry.rule == UsageRule::kExact) {
      VECTRON_ASSIGN_OR_RETURN(vector_bytes,
                               ReadExactVectorBytes(store_, it->key(), record.header, snapshot_));
    }
    vector_bytes -= AlternateVectorBytes(store_.schema(), record.header);
    ++entry.point_count;
    entry.size_bytes += static_cast<int64_t>(it->key().size() + it->value().size() + vector_bytes);
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  const IdSetReader sets(&database_, snapshot_);
  const auto add_set = [&](const std::string& name, const IdSetInfo& set) -> Status {
    if (TenantOfName(name).empty()) return OkStatus();
    TenantEntry& entry = (*entries)[std::string(TenantOfName(name))];
    if (const KeyState key = KeyStateOfMarker(name); key != KeyState::kImplicit) {
      entry.key = key;
      return OkStatus();
    }
    VECTRON_ASSIGN_OR_RETURN(const int64_t bytes, sets.SizeBytes(name, set, entry.rule));
    entry.size_bytes += bytes;
    return check_cancelled();
  };
  return sets.ForEachSet(add_set, tenant);
}

StatusOr<uint64_t> TenantTable::Recount(const std::function<Status()>& check_cancelled,
                                        storage::WriteBatch* batch) const {
  Entries counted;
  VECTRON_RETURN_IF_ERROR(ForEach("", [&](std::string_view tenant, const TenantEntry& stored) {
    counted.emplace(tenant, TenantEntry{.last_write = stored.last_write, .rule = stored.rule});
    return true;
  }));
  VECTRON_RETURN_IF_ERROR(Count("", check_cancelled, &counted));
  VECTRON_RETURN_IF_ERROR(ForEach("", [&](std::string_view tenant, const TenantEntry& stored) {
    if (const auto found = counted.find(tenant); found->second == stored) counted.erase(found);
    return true;
  }));
  for (const auto& [tenant, entry] : counted) Put(tenant, entry, batch);
  return counted.size();
}

StatusOr<int64_t> TenantTable::MeasureBytes(const std::string& tenant) const {
  Entries counted = {{tenant, TenantEntry{.rule = UsageRule::kExact}}};
  VECTRON_RETURN_IF_ERROR(Count(tenant, [] { return OkStatus(); }, &counted));
  return counted[tenant].size_bytes;
}

}  // namespace vectron::shard
