#include "shard/recovery/snapshot_store.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <atomic>
#include <cmath>
#include <limits>
#include <utility>
#include <vector>

#include "base/json_object.h"
#include "model/limits.h"
#include "shard/index/index_directory.h"
#include "shard/store/point_numbers.h"
#include "shard/store/record.h"
#include "shard/store/store.h"
#include "shard/store/tenant_table.h"

namespace vectron::shard {
namespace {

// Highest Raft log index accepted in an imported snapshot. It is low enough that the index cannot
// overflow as more entries are appended.
constexpr LogIndex kImportedIndexMax{uint64_t{1} << 56};
// Likewise for the points' numbers, of which an IVF list stores 48 bits.
constexpr Number kImportedNumberMax = Number{1} << 46;
constexpr int kCheckThreadsMax = 8;
constexpr uint64_t kCheckPartsPerField = 32;
// Imported payloads are checked against the highest limits that a server can be configured with.
constexpr JsonLimits kImportedPayloadLimits{std::numeric_limits<size_t>::max(), kPayloadDepthMax};

bool MatchesCollection(const ShardDescriptor& stored, const ShardDescriptor& expected) {
  return MatchesVectorFields(stored, expected.vectors) && stored.range == expected.range &&
         stored.version == expected.version;
}

// The read path assumes that stored vectors are valid, because the write path validates them.
// Imported vectors bypass the write path, so they are validated here. An empty bound means none.
Status CheckStoredVectors(const Store& store, const std::string& begin, const std::string& end,
                          const std::function<Status()>& on_entry) {
  storage::IterateOptions options{.lower_bound = begin, .upper_bound = end};
  options.read.fill_cache = false;
  options.readahead_bytes = 1 << 20;
  const auto it = store.database().NewIterator(Store::kVectors, std::move(options));
  for (it->SeekToFirst(); it->Valid(); it->Next()) {
    VECTRON_RETURN_IF_ERROR(on_entry());
    const size_t field_number =
        it->key().empty() ? store.schema().size() : static_cast<unsigned char>(it->key().front());
    if (field_number >= store.schema().size() ||
        store.schema().field_state(field_number).is_vacant) {
      return Corruption("a stored vector belongs to no vector field of the shard");
    }
    VECTRON_ASSIGN_OR_RETURN(const NamedVector vector,
                             DecodeVector(store.schema().vector(field_number), it->value()));
    if (!std::all_of(vector.values.begin(), vector.values.end(),
                     [](float value) { return std::isfinite(value); })) {
      return Corruption("a vector has a value that is not finite");
    }
  }
  return it->status();
}

uint64_t HashOfNumber(Number number, std::string_view key) {
  return XXH3_64bits_withSeed(key.data(), key.size(), number);
}

// Checks that the map from numbers to keys, its inverse and the bitmap of the live numbers agree,
// and that they have the keys of the points. `key_sum` is the sum of HashOfNumber(0, key) of those.
Status CheckNumbers(const Store& store, const StoreState& state, uint64_t key_sum,
                    const std::function<Status()>& on_entry) {
  const NumberReader reader(&store);
  VECTRON_ASSIGN_OR_RETURN(const LiveNumbers live, reader.ReadLive(state));
  uint64_t pair_sum = 0;
  uint64_t count = 0;
  Status status;
  VECTRON_RETURN_IF_ERROR(
      reader.ForEachByNumber(0, UINT64_MAX, [&](Number number, std::string_view key) {
        pair_sum += HashOfNumber(number, key);
        ++count;
        status = number > 0 && live.Contains(number) ? on_entry() : MissingRecordError(store);
        return status.ok();
      }));
  VECTRON_RETURN_IF_ERROR(status);
  VECTRON_RETURN_IF_ERROR(reader.ForEachByKey("", "", [&](Number number, std::string_view key) {
    pair_sum -= HashOfNumber(number, key);
    key_sum -= HashOfNumber(0, key);
    status = on_entry();
    return status.ok();
  }));
  VECTRON_RETURN_IF_ERROR(status);
  const bool agrees = pair_sum == 0 && key_sum == 0 && count == state.hash.point_count;
  return agrees ? OkStatus() : MissingRecordError(store);
}

// Returns a function to call for each entry of a scan, which calls `on_progress` now and then.
std::function<Status()> ForEveryFewEntries(const std::function<Status()>& on_progress) {
  return [&on_progress, count = uint64_t{0}]() mutable {
    return count++ % kRecordsPerRead == 0 ? on_progress() : OkStatus();
  };
}

// Reading all vectors takes about as long as copying them, so it runs on several cores. `splits`
// has the keys of some points, in order, which divide the vectors of each field into parts.
Status CheckVectorsAndNumbers(const Store& store, const StoreState& state, uint64_t key_sum,
                              const std::vector<std::string>& splits, Runtime* runtime,
                              const std::function<Status()>& on_progress) {
  std::vector<std::string> bounds = {""};
  for (size_t field_number = 0; field_number < store.schema().size(); ++field_number) {
    for (const std::string& key : splits) bounds.push_back(VectorKey(field_number, key));
  }
  bounds.emplace_back();
  // Part 0 is the numbers, and part i the vectors from bounds[i - 1] to bounds[i].
  std::atomic<size_t> next_part = store.lacks_numbers() ? 1 : 0;
  std::vector<Status> results(std::min(UsableCores(), kCheckThreadsMax));
  runtime->RunInParallel("import-check", static_cast<int>(results.size()), [&](int thread) {
    const std::function<Status()> on_entry = ForEveryFewEntries(on_progress);
    for (size_t i = next_part++; i < bounds.size(); i = next_part++) {
      results[thread] = i == 0 ? CheckNumbers(store, state, key_sum, on_entry)
                               : CheckStoredVectors(store, bounds[i - 1], bounds[i], on_entry);
      if (!results[thread].ok()) next_part = bounds.size();
    }
  });
  for (const Status& result : results) VECTRON_RETURN_IF_ERROR(result);
  return OkStatus();
}

// Stores `state`, and removes what concerns only the clients and the reshardings of the original.
void DetachFromOriginal(StoreState state, storage::WriteBatch* batch) {
  state.resharding = {};
  Store::PutState(state, batch);
  Store::DeleteSessions(batch);
  Store::DeleteChanges(batch);
}

}  // namespace

SnapshotStore::SnapshotStore(std::string dir, std::unique_ptr<Store> store)
    : dir_(std::move(dir)), store_(std::move(store)) {}

SnapshotStore::~SnapshotStore() = default;

StatusOr<std::unique_ptr<SnapshotStore>> SnapshotStore::Open(
    const std::string& dir, const ShardDescriptor& expected,
    std::shared_ptr<storage::SharedResources> resources) {
  Store::Options options;
  options.dir = dir + "/store";
  options.descriptor = std::make_shared<const ShardDescriptor>(expected);
  options.write_buffer_bytes = 1 << 20;
  VECTRON_ASSIGN_OR_RETURN(std::unique_ptr<Store> store,
                           Store::Open(options, std::move(resources)));
  if (store->descriptor() == nullptr || !MatchesCollection(*store->descriptor(), expected)) {
    return Corruption("the shard's vector fields or hash range differ from its collection's");
  }
  return std::unique_ptr<SnapshotStore>(new SnapshotStore(dir, std::move(store)));
}

Status SnapshotStore::PrepareForImport(Runtime* runtime,
                                       const std::function<Status()>& on_progress) {
  VECTRON_ASSIGN_OR_RETURN(StoreState state, store_->ReadState());
  if (state.applied() == LogIndex() || state.applied() > kImportedIndexMax ||
      state.totals.next_number == 0 || state.totals.next_number > kImportedNumberMax) {
    return Corruption(fmt::format("the shard's log index {} is invalid", state.applied().value()));
  }
  for (const FieldNumberState& field_state : store_->descriptor()->field_states) {
    // The shard stores the addition or removal of a vector field just before it applies the log
    // entry that makes the change, so `changed_at_index` may be the applied index + 1.
    if (field_state.changed_at_index > state.applied().value() + 1) {
      return Corruption("a vector field was added or removed at an invalid log index");
    }
  }
  const std::function<Status()> on_entry = ForEveryFewEntries(on_progress);
  const uint64_t points_per_part = state.hash.point_count / kCheckPartsPerField + 1;
  std::vector<std::string> splits;
  uint64_t count = 0;
  PointTotals totals{.next_number = state.totals.next_number};
  uint64_t key_sum = 0;
  VECTRON_RETURN_IF_ERROR(ForEachRecord([&](const PointId& id, std::string_view key,
                                            const RecordView& record) -> Status {
    if (record.header.version > state.applied().value() ||
        !(record.payload.empty() ||
          ValidateJsonObject(record.payload, kImportedPayloadLimits).ok())) {
      return Corruption(fmt::format("point {} has an invalid version or payload", id.ToString()));
    }
    VECTRON_ASSIGN_OR_RETURN(const uint32_t bytes,
                             ReadExactVectorBytes(*store_, key, record.header, nullptr));
    totals.Count(LiveHeader(record.header, store_->schema()), bytes, 1);
    key_sum += HashOfNumber(0, key);
    if (++count % points_per_part == 0 && splits.size() < kCheckPartsPerField)
      splits.emplace_back(key);
    return on_entry();
  }));
  VECTRON_RETURN_IF_ERROR(
      CheckVectorsAndNumbers(*store_, state, key_sum, splits, runtime, on_progress));
  state.totals = totals;
  state.fence = {};
  state.last_write = {};
  storage::WriteBatch batch(store_->database());
  DetachFromOriginal(std::move(state), &batch);
  VECTRON_RETURN_IF_ERROR(TenantTable(store_.get()).Recount(on_progress, &batch).status());
  VECTRON_RETURN_IF_ERROR(store_->database().Write(batch));
  VECTRON_RETURN_IF_ERROR(store_->database().Flush());
  // A store of version 1.0 gets its numbers when it is opened, so no index can refer to them yet.
  if (store_->lacks_numbers()) return RemoveIndexManifest(IndexDirOf(dir_));
  return RemoveInvalidIndexes(IndexDirOf(dir_), totals.next_number, on_progress);
}

Status SnapshotStore::PrepareForClone() {
  VECTRON_ASSIGN_OR_RETURN(StoreState state, store_->ReadState());
  storage::WriteBatch batch(store_->database());
  DetachFromOriginal(std::move(state), &batch);
  VECTRON_RETURN_IF_ERROR(store_->database().Write(batch));
  return store_->database().Flush();
}

Status SnapshotStore::ForEachRecord(
    const std::function<Status(PointId, std::string_view key, const RecordView&)>& visit) const {
  VECTRON_ASSIGN_OR_RETURN(const StoreState state, store_->ReadState());
  storage::IterateOptions options;
  options.read.fill_cache = false;
  const auto it = store_->database().NewIterator(Store::kPoints, std::move(options));
  uint64_t count = 0;
  for (it->SeekToFirst(); it->Valid(); it->Next(), ++count) {
    VECTRON_ASSIGN_OR_RETURN(PointId id, PointId::FromKey(it->key()));
    if (!store_->descriptor()->range.Contains(id.ShardingHash())) {
      return Corruption("a point is outside the shard's hash range");
    }
    VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(it->value()));
    VECTRON_RETURN_IF_ERROR(visit(std::move(id), it->key(), record));
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  if (count == state.hash.point_count) return OkStatus();
  return Corruption(
      fmt::format("the shard has {} points, but should have {}", count, state.hash.point_count));
}

}  // namespace vectron::shard
