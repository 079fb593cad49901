#include "shard/store/id_set_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <span>
#include <utility>

#include "shard/store/store.h"

namespace vectron::shard {
namespace {

using storage::Family;
constexpr Family kFamily = Store::kIdSets;

// An id set is a named set of point ids. Its generation is the Raft log index at which it was
// created or replaced.
//
// Key of one id in a set: kIdTag, the set's generation (big-endian), and PointId::Key.
constexpr char kIdTag = 'i';
// Key of a set's metadata: kNameTag and the name.
constexpr char kNameTag = 'n';

constexpr size_t kIdsPerRead = 1'024;

std::string NameKey(std::string_view name) { return std::string(1, kNameTag).append(name); }

std::string GenerationKey(uint64_t generation) {
  std::string key(1, kIdTag);
  for (int shift = 56; shift >= 0; shift -= 8)
    key.push_back(static_cast<char>(generation >> shift));
  return key;
}

std::string IdKey(uint64_t generation, const PointId& id) {
  std::string key = GenerationKey(generation);
  id.AppendKey(&key);
  return key;
}

using IdSetInfoFields = std::array<uint64_t, 5>;

std::string EncodeInfo(const IdSetInfo& info) {
  const IdSetInfoFields fields = {info.generation, info.revision, info.count, info.low, info.high};
  std::string value(reinterpret_cast<const char*>(fields.data()), sizeof(fields));
  return value += info.renamed_from;
}

StatusOr<IdSetInfo> DecodeInfo(std::string_view value, const std::string& dir) {
  IdSetInfoFields fields;
  if (value.size() < sizeof(fields)) {
    return Corruption(fmt::format("database {}: malformed id set", dir));
  }
  std::memcpy(fields.data(), value.data(), sizeof(fields));
  return IdSetInfo{fields[0], fields[1], fields[2],
                   fields[3], fields[4], std::string(value.substr(sizeof(fields)))};
}

// By UsageRule::kExact, a set has the size of its metadata plus that of its ids' keys. These
// return the first part, or the whole estimate, and the second part.
int64_t InfoBytes(std::string_view name, const IdSetInfo& set, UsageRule rule) {
  return static_cast<int64_t>(rule == UsageRule::kExact
                                  ? NameKey(name).size() + sizeof(IdSetInfoFields)
                                  : 256 + 32 * set.count);
}
StatusOr<int64_t> ReadIdBytes(const IdSetReader& reader, const IdSetInfo& set, UsageRule rule) {
  int64_t bytes = 0;
  if (rule == UsageRule::kEstimate) return bytes;
  VECTRON_RETURN_IF_ERROR(reader.ForEachId(set, std::nullopt, [&](const PointId& id) {
    bytes += std::ssize(IdKey(set.generation, id));
    return StatusOr<bool>(true);
  }));
  return bytes;
}

// StateHash is the checksum that is used to compare replicas. It is a sum of 128-bit hashes, kept
// as the halves `low` and `high`, and it also counts points. Id set entries are not points, so
// these functions, unlike StateHash::Add and StateHash::Remove, leave that count unchanged.
void AddToHash(const PointHash& entry, StateHash* hash) {
  hash->low += entry.low;
  hash->high += entry.high;
}
void RemoveFromHash(const PointHash& entry, StateHash* hash) {
  hash->low -= entry.low;
  hash->high -= entry.high;
}

// Adds the writes for one id set change to a write batch.
class IdSetWriter {
 public:
  IdSetWriter(const storage::Database& database, LogIndex index, const IdScope& scope,
              storage::WriteBatch* batch, StateHash* hash, UsageRule rule, int64_t* size_bytes)
      : database_(database),
        reader_(&database),
        index_(index),
        scope_(scope),
        batch_(*batch),
        hash_(*hash),
        rule_(rule),
        size_bytes_(*size_bytes) {}

  // Returns the number of ids changed. If the change is rejected, sets `rejection` and adds
  // nothing to the batch.
  StatusOr<uint64_t> Run(ChangeIdSet* request, Status* rejection) {
    std::sort(request->ids.begin(), request->ids.end());
    request->ids.erase(std::unique(request->ids.begin(), request->ids.end()), request->ids.end());
    const ChangeIdSet& change = *request;
    VECTRON_ASSIGN_OR_RETURN(const std::optional<IdSetInfo> before, reader_.Find(change.name));
    switch (change.kind) {
      case ChangeIdSet::Kind::kReplace:
        if (!scope_) return Replace(change, before, rejection);
        VECTRON_RETURN_IF_ERROR(SetScope(change.name, before, &change.ids).status());
        return change.ids.size();
      case ChangeIdSet::Kind::kAdd:
      case ChangeIdSet::Kind::kRemove:
        if (before.has_value()) return AddOrRemoveIds(change, *before, rejection);
        *rejection = IdSetNotFound(change.name);
        return 0;
      case ChangeIdSet::Kind::kRename:
        return scope_ ? RenameScope(change, before, rejection) : Rename(change, before, rejection);
      case ChangeIdSet::Kind::kDelete:
        if (!before.has_value()) return 0;
        if (scope_) {
          VECTRON_RETURN_IF_ERROR(SetScope(change.name, before, nullptr).status());
        } else {
          VECTRON_RETURN_IF_ERROR(Drop(*before));
          SetInfo(change.name, before, std::nullopt);
        }
        return 1;
    }
    return Internal("unknown id set operation");
  }

 private:
  static Status CheckCount(uint64_t count) {
    if (count <= kIdSetIdsMax) return OkStatus();
    return MakeError(
        Reason::kLimitExceeded,
        fmt::format("a set would have {} ids in one shard, the limit is {}", count, kIdSetIdsMax));
  }

  void SetInfo(const std::string& name, const std::optional<IdSetInfo>& before,
               const std::optional<IdSetInfo>& after) {
    const std::string key = NameKey(name);
    size_bytes_ += (after ? InfoBytes(name, *after, rule_) : 0) -
                   (before ? InfoBytes(name, *before, rule_) : 0);
    if (before.has_value()) RemoveFromHash(HashPoint(key, EncodeInfo(*before)), &hash_);
    if (!after.has_value()) return batch_.Delete(kFamily, key);
    const std::string value = EncodeInfo(*after);
    AddToHash(HashPoint(key, value), &hash_);
    batch_.Put(kFamily, key, value);
  }

  // Deletes all ids of the set's generation.
  Status Drop(const IdSetInfo& set) {
    VECTRON_ASSIGN_OR_RETURN(const int64_t id_bytes, ReadIdBytes(reader_, set, rule_));
    size_bytes_ -= id_bytes;
    batch_.DeleteRange(kFamily, GenerationKey(set.generation), GenerationKey(set.generation + 1));
    RemoveFromHash({set.low, set.high}, &hash_);
    return OkStatus();
  }

  void PutId(const std::string& key, IdSetInfo* set) {
    const PointHash entry = HashPoint(key, "");
    batch_.Put(kFamily, key, std::string_view());
    AddToHash(entry, &hash_);
    set->low += entry.low;
    set->high += entry.high;
    ++set->count;
    if (rule_ == UsageRule::kExact) size_bytes_ += std::ssize(key);
  }
  void DeleteId(const std::string& key, IdSetInfo* set) {
    const PointHash entry = HashPoint(key, "");
    batch_.Delete(kFamily, key);
    RemoveFromHash(entry, &hash_);
    set->low -= entry.low;
    set->high -= entry.high;
    --set->count;
    if (rule_ == UsageRule::kExact) size_bytes_ -= std::ssize(key);
  }

  StatusOr<uint64_t> Replace(const ChangeIdSet& change, const std::optional<IdSetInfo>& before,
                             Status* rejection) {
    *rejection = CheckCount(change.ids.size());
    if (!rejection->ok()) return 0;
    if (before.has_value()) VECTRON_RETURN_IF_ERROR(Drop(*before));
    IdSetInfo after{.generation = index_.value(), .revision = index_.value()};
    for (const PointId& id : change.ids) PutId(IdKey(after.generation, id), &after);
    SetInfo(change.name, before, after);
    return after.count;
  }

  StatusOr<uint64_t> AddOrRemoveIds(const ChangeIdSet& change, const IdSetInfo& before,
                                    Status* rejection) {
    const bool is_add = change.kind == ChangeIdSet::Kind::kAdd;
    std::vector<std::string> keys;  // Keys of the ids that change.
    for (size_t first = 0; first < change.ids.size(); first += kIdsPerRead) {
      std::vector<std::string> batch;
      const size_t end = std::min(first + kIdsPerRead, change.ids.size());
      for (size_t i = first; i < end; ++i) batch.push_back(IdKey(before.generation, change.ids[i]));
      const std::vector<std::string_view> views(batch.begin(), batch.end());
      std::vector<storage::PinnedValue> values(batch.size());
      VECTRON_ASSIGN_OR_RETURN(const std::vector<bool> found,
                               database_.MultiGet(kFamily, views, values));
      for (size_t i = 0; i < batch.size(); ++i) {
        if (found[i] != is_add) keys.push_back(std::move(batch[i]));
      }
    }
    if (is_add && !scope_) *rejection = CheckCount(before.count + keys.size());
    if (!rejection->ok() || keys.empty()) return 0;
    IdSetInfo after = before;
    after.revision = index_.value();
    after.renamed_from.clear();
    for (const std::string& key : keys) is_add ? PutId(key, &after) : DeleteId(key, &after);
    SetInfo(change.name, before, after);
    return keys.size();
  }

  StatusOr<uint64_t> Rename(const ChangeIdSet& change, const std::optional<IdSetInfo>& before,
                            Status* rejection) {
    VECTRON_ASSIGN_OR_RETURN(const std::optional<IdSetInfo> source, reader_.Find(change.source));
    if (!source.has_value()) {
      // A rename that failed on one shard is retried on all shards, so this shard may already have
      // applied it.
      const bool is_done = before.has_value() && before->renamed_from == change.source;
      if (!is_done) *rejection = IdSetNotFound(change.source);
      return 0;
    }
    if (before.has_value()) VECTRON_RETURN_IF_ERROR(Drop(*before));
    IdSetInfo after = *source;
    after.revision = index_.value();
    after.renamed_from = change.source;
    SetInfo(change.source, source, std::nullopt);
    SetInfo(change.name, before, after);
    return after.count;
  }

  // Replaces the set's ids in the scope with `ids`, and returns those that it had. If `ids` is
  // null, the set is deleted unless it has ids outside the scope.
  StatusOr<std::vector<PointId>> SetScope(const std::string& name,
                                          const std::optional<IdSetInfo>& before,
                                          const std::vector<PointId>* ids) {
    IdSetInfo after = before.value_or(IdSetInfo{.generation = index_.value()});
    after.revision = index_.value();
    after.renamed_from.clear();
    std::vector<PointId> removed;
    VECTRON_RETURN_IF_ERROR(reader_.ForEachId(after, std::nullopt, [&](PointId id) {
      if (scope_(id)) removed.push_back(std::move(id));
      return StatusOr<bool>(true);
    }));
    for (const PointId& id : removed) DeleteId(IdKey(after.generation, id), &after);
    if (ids != nullptr) {
      for (const PointId& id : *ids) PutId(IdKey(after.generation, id), &after);
    }
    SetInfo(name, before, ids != nullptr || after.count > 0 ? std::optional(after) : std::nullopt);
    return removed;
  }

  StatusOr<uint64_t> RenameScope(const ChangeIdSet& change, const std::optional<IdSetInfo>& before,
                                 Status* rejection) {
    VECTRON_ASSIGN_OR_RETURN(const std::optional<IdSetInfo> source, reader_.Find(change.source));
    std::vector<PointId> ids;
    if (source.has_value()) {
      VECTRON_ASSIGN_OR_RETURN(ids, SetScope(change.source, source, nullptr));
    } else if (!before.has_value()) {
      // If the new name exists, the rename in another scope has deleted the empty source.
      *rejection = IdSetNotFound(change.source);
      return 0;
    }
    VECTRON_RETURN_IF_ERROR(SetScope(change.name, before, &ids).status());
    return ids.size();
  }

  const storage::Database& database_;
  const IdSetReader reader_;
  const LogIndex index_;
  const IdScope& scope_;
  storage::WriteBatch& batch_;
  StateHash& hash_;
  const UsageRule rule_;
  int64_t& size_bytes_;
};

}  // namespace

StatusOr<std::optional<IdSetInfo>> IdSetReader::Find(std::string_view name) const {
  VECTRON_ASSIGN_OR_RETURN(const auto value,
                           database_.Get(kFamily, NameKey(name), {.snapshot = snapshot_}));
  if (!value.has_value()) return std::optional<IdSetInfo>();
  return DecodeInfo(*value, database_.dir());
}

StatusOr<IdSetInfo> IdSetReader::Require(std::string_view name) const {
  VECTRON_ASSIGN_OR_RETURN(std::optional<IdSetInfo> found, Find(name));
  if (!found.has_value()) return IdSetNotFound(name);
  return *std::move(found);
}

StatusOr<bool> IdSetReader::Has(const IdSetInfo& set, const PointId& id) const {
  storage::PinnedValue value;
  return database_.Get(kFamily, IdKey(set.generation, id), &value, {.snapshot = snapshot_});
}

StatusOr<bool> IdSetReader::Has(const std::string& set, const PointId& id) const {
  VECTRON_ASSIGN_OR_RETURN(const IdSetInfo info, Require(QualifyName(id.tenant(), set)));
  return Has(info, id);
}

Status IdSetReader::ForEachId(const IdSetInfo& set, const std::optional<PointId>& from,
                              const std::function<StatusOr<bool>(PointId)>& visit) const {
  const std::string prefix = GenerationKey(set.generation);
  storage::IterateOptions options;
  options.read = {.snapshot = snapshot_, .fill_cache = false};
  options.lower_bound = from.has_value() ? IdKey(set.generation, *from) : prefix;
  options.upper_bound = GenerationKey(set.generation + 1);
  const auto it = database_.NewIterator(kFamily, std::move(options));
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_ASSIGN_OR_RETURN(PointId id, PointId::FromKey(it->key().substr(prefix.size())));
    VECTRON_ASSIGN_OR_RETURN(const bool should_continue, visit(std::move(id)));
    if (!should_continue) return OkStatus();
  }
  return it->status();
}

Status IdSetReader::ForEachSet(
    const std::function<Status(const std::string& name, const IdSetInfo& set)>& visit,
    std::string_view tenant) const {
  const auto it =
      database_.NewIterator(kFamily, KeysWithPrefix(NameKey(QualifyName(tenant, "")), snapshot_));
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_ASSIGN_OR_RETURN(const IdSetInfo info, DecodeInfo(it->value(), database_.dir()));
    VECTRON_RETURN_IF_ERROR(visit(std::string(it->key().substr(1)), info));
  }
  return it->status();
}

StatusOr<std::optional<std::string>> IdSetReader::FindNameFrom(std::string_view from,
                                                               std::string_view tenant) const {
  const auto it = database_.NewIterator(
      kFamily, KeysWithPrefix(NameKey(QualifyName(tenant, "")), snapshot_, NameKey(from)));
  it->SeekToFirst();
  if (it->Valid()) return std::optional<std::string>(it->key().substr(1));
  VECTRON_RETURN_IF_ERROR(it->status());
  return std::optional<std::string>();
}

StatusOr<int64_t> IdSetReader::SizeBytes(std::string_view name, const IdSetInfo& set,
                                         UsageRule rule) const {
  VECTRON_ASSIGN_OR_RETURN(const int64_t id_bytes, ReadIdBytes(*this, set, rule));
  return InfoBytes(name, set, rule) + id_bytes;
}

Status IdSetReader::AddToStateHash(const std::function<Status()>& check_cancelled,
                                   StateHash* hash) const {
  const auto it = database_.NewIterator(
      kFamily,
      {.read = {.snapshot = snapshot_, .fill_cache = false}, .lower_bound = {}, .upper_bound = {}});
  size_t count = 0;
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    if (++count % kIdsPerRead == 0) VECTRON_RETURN_IF_ERROR(check_cancelled());
    AddToHash(HashPoint(it->key(), it->value()), hash);
  }
  return it->status();
}

Status StageIdSetChange(const storage::Database& database, LogIndex index, ChangeIdSet* change,
                        const IdScope& scope, storage::WriteBatch* batch, StateHash* hash,
                        UsageRule rule, int64_t* size_bytes, StatusOr<uint64_t>* result) {
  Status rejection;
  VECTRON_ASSIGN_OR_RETURN(
      const uint64_t changed_count,
      IdSetWriter(database, index, scope, batch, hash, rule, size_bytes).Run(change, &rejection));
  *result = rejection.ok() ? StatusOr<uint64_t>(changed_count) : rejection;
  return OkStatus();
}

}  // namespace vectron::shard
