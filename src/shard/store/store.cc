#include "shard/store/store.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/budget.h"
#include "base/check.h"
#include "base/logging.h"
#include "model/derived_vectors.h"
#include "model/select.h"
#include "shard/store/id_set_store.h"
#include "storage/damaged_database.h"

namespace vectron::shard {
namespace {

// Increment when the meaning of stored data changes, so that older versions reject the store.
constexpr uint64_t kStoreFormat = 3;
constexpr uint64_t kFormatWithoutNumbers = 2;

constexpr std::string_view kFormatKey = "format";
constexpr std::string_view kDescriptorKey = "schema";
constexpr std::string_view kStateKey = "state";
constexpr std::string_view kTotalsKey = "totals";
constexpr std::string_view kSessionPrefix = "session/";
constexpr std::string_view kChangePrefix = "change/";

// Vectors of at least this size go to blob files, which compaction does not rewrite.
constexpr size_t kVectorBlobBytesMin = 256;
constexpr size_t kPayloadBlobBytesMin = 4 << 10;

std::string EncodeNumbers(std::span<const uint64_t> numbers) {
  return {reinterpret_cast<const char*>(numbers.data()), numbers.size_bytes()};
}

template <size_t kCount>
StatusOr<std::array<uint64_t, kCount>> DecodeNumbers(std::string_view value,
                                                     const std::string& dir) {
  std::array<uint64_t, kCount> numbers;
  if (value.size() != sizeof(numbers)) {
    return Corruption(fmt::format("database {}: malformed shard state", dir));
  }
  std::memcpy(numbers.data(), value.data(), sizeof(numbers));
  return numbers;
}

StatusOr<StoreState> DecodeState(std::string_view value, const std::string& dir) {
  constexpr size_t kNumberCount = 10;
  constexpr size_t kNumberBytes = kNumberCount * sizeof(uint64_t);
  VECTRON_ASSIGN_OR_RETURN(const auto numbers,
                           DecodeNumbers<kNumberCount>(value.substr(0, kNumberBytes), dir));
  StoreState state;
  value.remove_prefix(kNumberBytes);
  if (!state.resharding.ParseFromArray(value.data(), static_cast<int>(value.size()))) {
    return Corruption(fmt::format("database {}: malformed shard state", dir));
  }
  state.hash = {LogIndex(numbers[0]), numbers[1], numbers[2], numbers[3]};

  state.fence = {numbers[5], numbers[6]};
  state.garbage = {numbers[7], numbers[8]};
  state.last_write = LogIndex(numbers[9]);
  return state;
}

storage::DatabaseOptions DatabaseOptionsOf(const Store::Options& options) {
  using storage::FamilyProfile;
  storage::DatabaseOptions database;
  database.dir = options.dir;
  database.durability = storage::Durability::kFlush;
  database.create_if_missing = options.create_if_missing;
  database.allows_read_only = options.allows_read_only;
  database.create_families_lazily = true;
  database.families.resize(5);
  database.families[Store::kMeta] = {"meta", FamilyProfile::kMeta, 1 << 20};
  database.families[Store::kPoints] = {"points", FamilyProfile::kRecords, 8 << 20};
  database.families[Store::kPoints].blob_bytes_min = kPayloadBlobBytesMin;
  database.families[Store::kVectors] = {"vectors", FamilyProfile::kVectors,
                                        options.write_buffer_bytes};
  database.families[Store::kVectors].blob_bytes_min = kVectorBlobBytesMin;
  database.families[Store::kIdSets] = {"id sets", FamilyProfile::kRecords, 8 << 20};
  database.families[Store::kNumbers] = {"numbers", FamilyProfile::kRecords, 8 << 20};
  return database;
}

// See DamagedDatabase::FamilyTest.
bool FitsFamily(storage::Family family, std::string_view key,
                const std::optional<std::string>& value) {
  if (family == Store::kMeta) {
    return key == kFormatKey || key == kDescriptorKey || key == kStateKey || key == kTotalsKey ||
           key.starts_with(kSessionPrefix) || key.starts_with(kChangePrefix) ||
           key.starts_with(Store::kTenantPrefix);
  }
  if (family == Store::kPoints) {
    // The key of a vector can look like that of a point, but its value starts with no log index.
    constexpr uint64_t kPlausibleIndexMax = uint64_t{1} << 48;
    if (!value.has_value()) return PointId::FromKey(key).ok();
    const StatusOr<RecordView> view = DecodeRecord(*value);
    return PointId::FromKey(key).ok() && view.ok() && view->header.version > 0 &&
           view->header.version < kPlausibleIndexMax;
  }
  // The key of a vector starts with a field number, that of an id set with a small letter, and that
  // of a number with a capital.
  if (key.empty()) return false;
  if (family == Store::kVectors) return static_cast<uint8_t>(key.front()) < kVectorFieldsMax;
  return (family == Store::kIdSets) == (key.front() >= 'a');
}

// Adds `dir` to the message of `status` unless it is already there.
Status AnnotateWithDir(const std::string& dir, const Status& status) {
  const bool mentions_dir =
      std::string_view(status.message().data(), status.message().size()).contains(dir);
  return mentions_dir ? status : Annotate(status, fmt::format("database {}", dir));
}

}  // namespace

void PointTotals::Count(const RecordHeader& header, uint32_t exact_vector_bytes, int sign) {
  vector_bytes += static_cast<uint64_t>(sign) * exact_vector_bytes;
  for (size_t field_number = 0; field_number < kVectorFieldsMax; ++field_number)
    vector_counts[field_number] += header.Has(field_number) ? static_cast<uint64_t>(sign) : 0;
}

storage::IterateOptions KeysWithPrefix(std::string prefix, const storage::Snapshot* snapshot,
                                       std::string_view from) {
  storage::IterateOptions options;
  options.read.snapshot = snapshot;
  options.upper_bound = prefix;
  if (!prefix.empty()) ++options.upper_bound.back();
  options.lower_bound = from > prefix ? std::string(from) : std::move(prefix);
  // RocksDB requires that the bounds are in order.
  if (!options.upper_bound.empty())
    options.lower_bound = std::min(options.lower_bound, options.upper_bound);
  return options;
}

StatusOr<LogIndex> Store::PeekAppliedIndex(const std::string& dir,
                                           std::shared_ptr<storage::SharedResources> resources) {
  const Options options{.dir = dir};
  storage::DatabaseOptions only_meta = DatabaseOptionsOf(options);
  only_meta.is_read_only = true;
  only_meta.create_families_lazily = false;
  only_meta.families.resize(kMeta + 1);
  VECTRON_ASSIGN_OR_RETURN(const auto store,
                           OpenDatabase(options, only_meta, std::move(resources)));
  VECTRON_ASSIGN_OR_RETURN(const StoreState state, store->ReadState());
  return state.applied();
}

StatusOr<std::unique_ptr<Store>> Store::Open(const Options& options,
                                             std::shared_ptr<storage::SharedResources> resources) {
  return OpenDatabase(options, DatabaseOptionsOf(options), std::move(resources));
}

StatusOr<std::unique_ptr<Store>> Store::OpenDatabase(
    const Options& options, const storage::DatabaseOptions& database_options,
    std::shared_ptr<storage::SharedResources> resources) {
  std::unique_ptr<Store> store(new Store());
  auto database = storage::Database::Open(database_options, std::move(resources));
  if (absl::IsNotFound(database.status())) {
    return Corruption(std::string(database.status().message()));
  }
  if (!database.ok()) return database.status();
  store->database_ = *std::move(database);
  store->cache_ = options.cache;
  const Status read = store->ReadOrWriteMeta(options);
  if (!read.ok()) return AnnotateWithDir(options.dir, read);
  return store;
}

StatusOr<Store::Remains> Store::ReadRemains(const Options& options, const std::string& scratch,
                                            std::shared_ptr<storage::SharedResources> resources) {
  Remains remains;
  VECTRON_ASSIGN_OR_RETURN(remains.database,
                           storage::DamagedDatabase::Open(DatabaseOptionsOf(options), FitsFamily,
                                                          scratch, std::move(resources)));
  VECTRON_ASSIGN_OR_RETURN(const auto descriptor, remains.database->Get(kMeta, kDescriptorKey));
  if (descriptor.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(ShardDescriptor decoded, DecodeDescriptor(*descriptor));
    remains.descriptor = std::make_shared<const ShardDescriptor>(std::move(decoded));
  }
  VECTRON_ASSIGN_OR_RETURN(const auto state, remains.database->Get(kMeta, kStateKey));
  if (state.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(remains.state, DecodeState(*state, options.dir));
  }
  return remains;
}

Status Store::ReadOrWriteMeta(const Options& options) {
  VECTRON_ASSIGN_OR_RETURN(const auto format, database_->Get(kMeta, kFormatKey));
  VECTRON_ASSIGN_OR_RETURN(const auto state, database_->Get(kMeta, kStateKey));
  if (!format.has_value() && !options.create_if_missing) {
    return Corruption("the shard's format version is missing");
  }
  if (format.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(const auto number, DecodeNumbers<1>(*format, options.dir));
    lacks_numbers_ = number[0] == kFormatWithoutNumbers;
    if (number[0] != kStoreFormat && !lacks_numbers_) {
      return MakeError(
          Reason::kIncompatibleFormat,
          fmt::format("the shard is stored in format {}, but this version reads format {}",
                      number[0], kStoreFormat));
    }
    if (!state.has_value()) return Corruption("the shard's state is missing");
    VECTRON_ASSIGN_OR_RETURN(descriptor_, ReadDescriptor());
  } else {
    descriptor_ = options.descriptor;
  }
  if (descriptor_ != nullptr) schema_ = Schema(descriptor_->vectors, descriptor_->field_states);
  if (format.has_value()) return OkStatus();

  storage::WriteBatch batch(*database_);
  PutCurrentFormat(&batch);
  if (descriptor_ != nullptr) {
    batch.Put(kMeta, kDescriptorKey, EncodeDescriptor(*descriptor_));
  }
  StoreState initial;
  initial.hash.index = options.applied;
  initial.resharding.set_is_filling(options.is_filling);
  PutState(initial, &batch);
  VECTRON_RETURN_IF_ERROR(database_->Write(batch));
  // Persist the descriptor now. It assigns a number to each vector field, and the keys of stored
  // vectors contain these numbers, so they cannot be interpreted without the descriptor.
  return database_->Flush();
}

StatusOr<ShardDescriptorPtr> Store::ReadDescriptor() const {
  VECTRON_ASSIGN_OR_RETURN(const auto stored, database_->Get(kMeta, kDescriptorKey));
  if (!stored.has_value()) return ShardDescriptorPtr();
  VECTRON_ASSIGN_OR_RETURN(ShardDescriptor descriptor, DecodeDescriptor(*stored));
  return std::make_shared<const ShardDescriptor>(std::move(descriptor));
}

std::shared_ptr<Store> Store::WithDescriptor(ShardDescriptorPtr descriptor,
                                             storage::WriteBatch* batch) const {
  std::shared_ptr<Store> next(new Store());
  next->database_ = database_;
  next->cache_ = cache_;
  next->cache_owner_ = cache_owner_;
  next->schema_ = Schema(descriptor->vectors, descriptor->field_states);
  batch->Put(kMeta, kDescriptorKey, EncodeDescriptor(*descriptor));
  next->descriptor_ = std::move(descriptor);
  for (size_t field_number = 0; field_number < schema_.size(); ++field_number) {
    if (schema_.HasSameFieldAt(next->schema_, field_number)) continue;
    batch->DeleteRange(kVectors, VectorKey(field_number, ""), VectorKey(field_number + 1, ""));
  }
  return next;
}

StatusOr<StoreState> Store::ReadState(const storage::Snapshot* snapshot) const {
  VECTRON_ASSIGN_OR_RETURN(const auto value,
                           database_->Get(kMeta, kStateKey, {.snapshot = snapshot}));
  VECTRON_ASSIGN_OR_RETURN(StoreState state, DecodeState(value.value_or(""), database_->dir()));
  VECTRON_ASSIGN_OR_RETURN(const auto totals,
                           database_->Get(kMeta, kTotalsKey, {.snapshot = snapshot}));
  if (!totals.has_value() && lacks_numbers_) return state;
  VECTRON_ASSIGN_OR_RETURN(const auto numbers, DecodeNumbers<2 + kVectorFieldsMax>(
                                                   totals.value_or(""), database_->dir()));
  state.totals = {numbers[0], numbers[1]};
  std::copy(numbers.begin() + 2, numbers.end(), state.totals.vector_counts.begin());
  return state;
}

void Store::PutCurrentFormat(storage::WriteBatch* batch) {
  batch->Put(kMeta, kFormatKey, EncodeNumbers({{kStoreFormat}}));
}

void Store::PutState(const StoreState& state, storage::WriteBatch* batch) {
  batch->Put(kMeta, kStateKey,
             EncodeNumbers({{state.hash.index.value(), state.hash.point_count, state.hash.low,
                             state.hash.high, /*unused*/ 0, state.fence.min_version_by_name,
                             state.fence.min_version_by_alias, state.garbage.record_bytes,
                             state.garbage.vector_count, state.last_write.value()}}) +
                 state.resharding.SerializeAsString());
  const PointTotals& totals = state.totals;
  batch->Put(kMeta, kTotalsKey,
             EncodeNumbers({{totals.next_number, totals.vector_bytes}}) +
                 EncodeNumbers(totals.vector_counts));
}

StatusOr<consensus::SessionTable> Store::ReadSessions() const {
  consensus::SessionTable sessions;
  const auto it =
      database_->NewIterator(kMeta, KeysWithPrefix(std::string(kSessionPrefix), nullptr));
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    const Status loaded = sessions.Load(it->key().substr(kSessionPrefix.size()), it->value());
    if (!loaded.ok()) return AnnotateWithDir(database_->dir(), loaded);
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  const Status finished = sessions.FinishLoad();
  if (!finished.ok()) return AnnotateWithDir(database_->dir(), finished);
  return sessions;
}

void Store::PutSessionChanges(std::span<const consensus::SessionChange> changes,
                              storage::WriteBatch* batch) {
  std::string key(kSessionPrefix);
  for (const consensus::SessionChange& change : changes) {
    key.resize(kSessionPrefix.size());
    key += change.key;
    if (change.value.has_value()) {
      batch->Put(kMeta, key, *change.value);
    } else {
      batch->Delete(kMeta, key);
    }
  }
}

void Store::DeleteSessions(storage::WriteBatch* batch) {
  std::string end(kSessionPrefix);
  ++end.back();
  batch->DeleteRange(kMeta, kSessionPrefix, end);
}

std::string Store::ChangeKey(uint64_t number) {
  return fmt::format("{}{:016x}", kChangePrefix, number);
}

void Store::DeleteChanges(storage::WriteBatch* batch, uint64_t end) {
  batch->DeleteRange(kMeta, ChangeKey(0), ChangeKey(end));
}

LogIndex Store::DurableAppliedIndex() const {
  MutexLock lock(durable_mutex_);
  // The result is cached until the flush count changes. Get the count before reading the state, so
  // that a flush between the two steps invalidates the cached result.
  const uint64_t flush_count = database_->flush_count();
  if (flush_count == durable_flush_count_) return durable_applied_;
  const auto value = database_->Get(kMeta, kStateKey, {.durable_only = true});
  // If the read fails, the previous value is still a valid lower bound.
  if (!value.ok()) return durable_applied_;
  const auto state = DecodeState(value->value_or(""), database_->dir());
  if (!state.ok()) return durable_applied_;
  durable_flush_count_ = flush_count;
  durable_applied_ = std::max(durable_applied_, state->applied());
  return durable_applied_;
}

StatusOr<std::vector<std::optional<std::string>>> Store::ReadRecords(
    std::span<const std::string> keys, const storage::Snapshot* snapshot, Caching caching) const {
  const std::vector<std::string_view> views(keys.begin(), keys.end());
  std::vector<storage::PinnedValue> values(keys.size());
  VECTRON_ASSIGN_OR_RETURN(
      const std::vector<bool> found,
      database_->MultiGet(kPoints, views, values,
                          {.snapshot = snapshot, .fill_cache = caching == Caching::kFill}));
  std::vector<std::optional<std::string>> records(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    if (found[i]) records[i] = values[i].ToString();
  }
  return records;
}

StatusOr<std::optional<NamedVector>> Store::ReadVector(size_t field_number, std::string_view key,
                                                       const storage::Snapshot* snapshot) const {
  storage::PinnedValue value;
  VECTRON_ASSIGN_OR_RETURN(const bool found, database_->Get(kVectors, VectorKey(field_number, key),
                                                            &value, {.snapshot = snapshot}));
  if (!found) return std::optional<NamedVector>();
  auto vector = DecodeVector(schema_.vector(field_number), {value.data(), value.size()});
  if (!vector.ok()) return AnnotateWithDir(database_->dir(), vector.status());
  return std::optional(*std::move(vector));
}

StatusOr<std::vector<NamedVector>> Store::ReadVectors(std::string_view key,
                                                      const RecordHeader& header,
                                                      std::span<const std::string> names,
                                                      const storage::Snapshot* snapshot) const {
  std::vector<NamedVector> vectors;
  const RecordHeader live = LiveHeader(header, schema_);
  for (size_t field_number = 0; field_number < schema_.size(); ++field_number) {
    const VectorConfig& config = schema_.vector(field_number);
    if (!live.Has(field_number)) continue;
    if (!names.empty() && !std::ranges::contains(names, config.name)) {
      continue;
    }
    VECTRON_ASSIGN_OR_RETURN(auto vector, ReadVector(field_number, key, snapshot));
    if (!vector.has_value()) {
      return Corruption(fmt::format("database {}: a point is missing its vector \"{}\"",
                                    database_->dir(), config.name));
    }
    vectors.push_back(*std::move(vector));
  }
  return vectors;
}

StatusOr<Record> Store::MakeRecord(PointId id, std::string_view key, std::string_view record,
                                   const Select& select, const storage::Snapshot* snapshot) const {
  const auto view = DecodeRecord(record);
  if (!view.ok()) return AnnotateWithDir(database_->dir(), view.status());
  Record new_record;
  new_record.id = std::move(id);
  new_record.version = view->header.version;
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord + record.size()));
  VECTRON_ASSIGN_OR_RETURN(new_record.payload, ProjectPayload(view->payload, select));
  if (select.vectors) {
    VECTRON_ASSIGN_OR_RETURN(new_record.vectors,
                             ReadVectors(key, view->header, select.vector_names, snapshot));
    if (select.vector_names.empty()) {
      std::erase_if(new_record.vectors,
                    [](const NamedVector& vector) { return IsAlternateName(vector.name); });
    }
  }
  return new_record;
}

StatusOr<Store::HashCheck> Store::CheckHash(const storage::Snapshot* snapshot,
                                            const std::function<Status()>& check_cancelled) const {
  VECTRON_ASSIGN_OR_RETURN(const StoreState state, ReadState(snapshot));
  StateHash hash;
  hash.index = state.applied();
  const auto it =
      database_->NewIterator(kPoints, {.read = {.snapshot = snapshot, .fill_cache = false}});
  std::string record;
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    if (hash.point_count % kRecordsPerRead == 0) VECTRON_RETURN_IF_ERROR(check_cancelled());
    const auto view = DecodeRecord(it->value());
    if (!view.ok()) return AnnotateWithDir(database_->dir(), view.status());
    VECTRON_ASSIGN_OR_RETURN(const std::vector<NamedVector> vectors,
                             ReadVectors(it->key(), view->header, {}, snapshot));
    RecordHeader header = view->header;
    // Recompute the hash of the point's vectors, unless one of them belonged to a vector field that
    // has been removed. That vector no longer exists, so the stored hash is used as is.
    if (LiveHeader(header, schema_).vector_mask == header.vector_mask) {
      header.vectors_hash = HashVectors(schema_, vectors);
    }
    const EncodedRecordHeader encoded = EncodeRecordHeader(header);
    record.assign(encoded.data(), encoded.size());
    record.append(view->payload);
    hash.Add(HashPoint(it->key(), record));
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  VECTRON_RETURN_IF_ERROR(
      IdSetReader(database_.get(), snapshot).AddToStateHash(check_cancelled, &hash));
  return HashCheck{state.hash, hash};
}

}  // namespace vectron::shard
