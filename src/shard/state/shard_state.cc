#include "shard/state/shard_state.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "shard/apply/write_stage.h"
#include "shard/index/stored_vectors.h"
#include "shard/state/upgrade.h"
#include "shard/store/tenant_table.h"
#include "storage/file_scrub.h"
#include "storage/files.h"

namespace vectron::shard {
namespace {

// A consistency check fetches its hash soon after the marker, but several may run concurrently.
constexpr size_t kRecordedHashesMax = 16;

// Updates the totals and the garbage for the vector fields that `next` no longer has, and adds the
// tenants' new sizes to `batch`.
Status CountRemovedFields(const Schema& schema, const Store& next, StoreState* state,
                          storage::WriteBatch* batch) {
  bool has_removed = false;
  bool has_unknown_size = false;
  bool has_switched = false;  // To an alternate field. See AlternateVectorBytes.
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    const VectorConfig& config = schema.vector(field_number);
    if (schema.HasSameFieldAt(next.schema(), field_number)) {
      has_switched |= config.name != next.schema().vector(field_number).name;
      continue;
    }
    const uint64_t count = std::exchange(state->totals.vector_counts[field_number], 0);
    state->garbage.vector_count += count;
    state->totals.vector_bytes -= count * config.dimension * BytesPerValue(config);
    has_removed |= count > 0;
    has_unknown_size |= count > 0 && config.kind != VectorKind::kDense;
  }
  if (has_unknown_size) {
    VECTRON_ASSIGN_OR_RETURN(const PointTotals totals, MeasurePoints(next, nullptr));
    state->totals.vector_bytes = totals.vector_bytes;
  }
  if (!has_removed && !has_switched) return OkStatus();
  return TenantTable(&next).Recount([] { return OkStatus(); }, batch).status();
}

}  // namespace

StatusOr<std::shared_ptr<ShardState>> ShardState::Open(const std::string& path, Mode mode,
                                                       const ShardOptions& options,
                                                       const ShardEnvironment& environment) {
  if (mode == Mode::kCreate) VECTRON_RETURN_IF_ERROR(MakeDirectories(path));
  Store::Options store_options{.dir = path + "/store",
                               .write_buffer_bytes = options.write_buffer_bytes,
                               .create_if_missing = mode == Mode::kCreate,
                               .allows_read_only = mode == Mode::kReopen,
                               .cache = environment.pages};
  if (!options.is_joining) {
    store_options.descriptor = std::make_shared<const ShardDescriptor>(options.descriptor);
    store_options.applied = options.start_index;
    store_options.is_filling = options.start_index != LogIndex();
  }
  VECTRON_ASSIGN_OR_RETURN(const std::shared_ptr<const Store> store,
                           Store::Open(store_options, environment.resources));
  const auto state = std::make_shared<ShardState>(path, store, options, environment);
  VECTRON_RETURN_IF_ERROR(state->VerifyStore(mode));
  VECTRON_RETURN_IF_ERROR(UpgradeFromVersion1(*store, path));
  VECTRON_ASSIGN_OR_RETURN(const StoreState stored, store->ReadState());
  VECTRON_ASSIGN_OR_RETURN(LiveNumbers live, NumberReader(store.get()).ReadLive(stored));
  VECTRON_RETURN_IF_ERROR(state->indexes.Open(store->schema(), live.end()));
  MutexLock lock(state->apply_mutex);
  VECTRON_ASSIGN_OR_RETURN(state->sessions, store->ReadSessions());
  state->StartEmptyIndexes(store, stored, live);
  state->Publish(store, stored, std::make_shared<const LiveNumbers>(std::move(live)));
  return state;
}

ShardState::ShardState(std::string path, std::shared_ptr<const Store> store,
                       const ShardOptions& options, const ShardEnvironment& environment)
    : directory_{std::move(path)},
      first_store_(std::move(store)),
      indexes(std::make_shared<ShardContext>(options, environment, IndexDirOf(directory_.path))) {
  if (environment.memory != nullptr) environment.memory->OnStoreOpened();
}

ShardState::~ShardState() {
  if (MemoryGovernor* const memory = indexes.context().memory) memory->OnStoreClosed();
}

ShardState::Directory::~Directory() {
  if (!is_replaced) return;
  const Status removed = storage::RemoveTree(path);
  if (!removed.ok()) VECTRON_LOG_WARN("{}", removed.ToString());
}

void ShardState::MarkReplaced() {
  directory_.is_replaced = true;
  indexes.context().is_closing = true;
  database().DisableManualCompactions();
}

ReadViewPtr ShardState::view() const {
  MutexLock lock(mutex_);
  return view_;
}

LiveNumbersPtr ShardState::newest_numbers() const {
  MutexLock lock(mutex_);
  return newest_numbers_;
}

void ShardState::SetNewestNumbers(LiveNumbersPtr live) {
  MutexLock lock(mutex_);
  newest_numbers_.swap(live);
}

Status ShardState::Commit(WriteStage* stage) {
  const ReadViewPtr before = view();
  StatusOr<PointChanges> changes = stage->Finish();
  VECTRON_RETURN_IF_ERROR(RecordIfCorrupt(changes.status()));
  const StoreState& state = stage->state();
  const bool has_changes = !changes->points.empty() || !changes->dead.empty();
  const LiveNumbersPtr live = has_changes ? std::make_shared<const LiveNumbers>(before->live->After(
                                                state.totals.next_number, changes->dead))
                                          : before->live;
  SetNewestNumbers(live);
  if (const Status written = database().Write(stage->batch()); !written.ok()) {
    SetNewestNumbers(before->live);
    return storage::IsDiskFault(written) ? RecordIfCorrupt(written) : written;
  }

  // An index that fails falls behind, which is no reason to fail the write.
  std::vector<IndexPtr> current;
  const IndexSet::Members members = indexes.members();
  for (const IndexSet::Member& member : *members) {
    if (has_changes && member.index->is_current) current.push_back(member.index);
  }
  StoredPointReader reader(before->store.get(), nullptr);
  Status indexed = indexes.Add(changes->points, &reader, &current);
  indexed.Update(indexes.EndBatch(live->end(), &changes->dead, *live, &current));
  RecordIfCorrupt(indexed).IgnoreError();

  id_sets.Record(stage->id_set_changes(), state.applied());
  if (before->state.resharding.is_filling() && !state.resharding.is_filling())
    filled_at_ = state.applied().value();
  RecordHashes(stage->recorded_hashes());
  Publish(before->store, state, live);
  return OkStatus();
}

Status ShardState::SkipTo(LogIndex index) {
  const ReadViewPtr before = view();
  WriteStage stage(*before->store, before->state);
  stage.SetApplied(index);
  if (!database().is_read_only()) return Commit(&stage);
  Publish(before->store, stage.state(), before->live);
  return OkStatus();
}

Status ShardState::ChangeDescriptor(ShardDescriptorPtr descriptor) {
  const ReadViewPtr before = view();
  if (before->schema().size() > 0) VECTRON_RETURN_IF_ERROR(database().CreateMissingFamilies());
  storage::WriteBatch batch(database());
  const std::shared_ptr<const Store> store =
      before->store->WithDescriptor(std::move(descriptor), &batch);
  StoreState state = before->state;
  VECTRON_RETURN_IF_ERROR(
      RecordIfCorrupt(CountRemovedFields(before->schema(), *store, &state, &batch)));
  Store::PutState(state, &batch);
  VECTRON_RETURN_IF_ERROR(database().Write(batch));
  indexes.SetSchema(store->schema());
  StartEmptyIndexes(store, state, *before->live);
  Publish(store, state, before->live);
  // Their dense indexes may have been replaced, or have lost the vectors of a removed field.
  pinned_views.DropUpTo(state.applied());
  return OkStatus();
}

void ShardState::StartEmptyIndexes(const std::shared_ptr<const Store>& store,
                                   const StoreState& state, const LiveNumbers& live) {
  const IndexSet::Members members = indexes.members();
  for (const IndexSet::Member& member : *members) {
    Index& index = *member.index;
    if (member.role != IndexSet::Role::kServing || index.is_current ||
        state.totals.vector_counts[index.definition().field_number()] > 0 ||
        index.is_claimed.exchange(true)) {
      continue;
    }
    index.cursor = live.end();
    const auto vectors = std::make_shared<StoredVectors>(store, index.definition().field_number(),
                                                         &indexes.context());
    if (index.Load(vectors, live).ok()) {
      index.cursor = live.end();
      index.DropDead(live);
      index.is_current = true;
    }
    index.is_claimed = false;
  }
}

void ShardState::PublishIndexes() {
  const ReadViewPtr before = view();
  Publish(before->store, before->state, before->live);
}

void ShardState::Publish(std::shared_ptr<const Store> store, const StoreState& state,
                         LiveNumbersPtr live) {
  if (const ShardDescriptorPtr& descriptor = store->descriptor())
    indexes.context().collection_share = descriptor->range.Fraction();
  const auto next = std::make_shared<ReadView>(
      ReadView{std::move(store), database().NewSnapshot(), state, live, indexes.members()});
  next->indexes.reserve(next->members->size());
  for (const IndexSet::Member& member : *next->members) {
    if (!member.index->is_current) continue;
    next->indexes.push_back({member.index, member.index->reader()});
    if (member.role == IndexSet::Role::kServing)
      next->fields[member.index->definition().field_number()] = &next->indexes.back();
  }
  indexes.context().set_published_snapshot(next->snapshot);
  ReadViewPtr previous = next;  // Destroyed after the lock is released.
  MutexLock lock(mutex_);
  view_.swap(previous);
  newest_numbers_.swap(live);
}

Status ShardState::VerifyStore(Mode mode) const {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> marker,
                           ReadWholeFile(path() + kCorruptionMarkerFile));
  if (!marker.has_value() && mode != Mode::kFromSnapshot) return OkStatus();
  VECTRON_RETURN_IF_ERROR(storage::VerifyFiles(database()));
  if (!marker.has_value()) return OkStatus();
  VECTRON_LOG_WARN("{}: had a fault, but all of its files are intact now", path());
  return storage::RemoveTree(path() + kCorruptionMarkerFile);
}

Status ShardState::CorruptionStatus() const {
  if (!is_corrupt_.load(std::memory_order_acquire)) return OkStatus();
  MutexLock lock(corruption_mutex_);
  return corruption_;
}

void ShardState::MarkCorrupt(const Status& corruption) const {
  MutexLock lock(corruption_mutex_);
  if (is_corrupt_.load(std::memory_order_relaxed)) return;
  corruption_ = corruption;
  is_corrupt_.store(true, std::memory_order_release);
  const std::string message(corruption.message().data(), corruption.message().size());
  VECTRON_LOG_ERROR("{}; the shard has stopped serving", message);
  // ShardState::Open normally verifies only the data that it reads. This marker file makes the next
  // Open verify all of the store's files.
  const Status marker_status = WriteFileAtomically(path() + kCorruptionMarkerFile, message + "\n");
  if (!marker_status.ok()) VECTRON_LOG_WARN("{}", marker_status.ToString());
}

Status ShardState::RecordIfCorrupt(Status status) const {
  // Reopening the shard verifies its files, and so finds out whether a disk fault was transient.
  // Until then, another replica can serve the request.
  if (storage::IsDiskFault(status)) {
    status = MakeError(Reason::kUnavailable, std::string(status.message()));
  } else if (ReasonOf(status) != Reason::kCorruption) {
    return status;
  }
  status = Annotate(status, fmt::format("shard {}", shard_id().value()));
  MarkCorrupt(status);
  return CorruptionStatus();
}

Status ShardState::CheckServeable(const ReadView& view) const {
  VECTRON_RETURN_IF_ERROR(CorruptionStatus());
  if (view.store->descriptor() != nullptr) return OkStatus();
  return MakeError(
      Reason::kUnavailable,
      fmt::format("this replica of shard {} has not yet received the shard from its leader",
                  shard_id().value()));
}

std::vector<StateHash> ShardState::RecordedHashes() const {
  MutexLock lock(mutex_);
  return {recorded_hashes_.begin(), recorded_hashes_.end()};
}

void ShardState::RecordHashes(std::span<const StateHash> hashes) {
  MutexLock lock(mutex_);
  recorded_hashes_.insert(recorded_hashes_.end(), hashes.begin(), hashes.end());
  while (recorded_hashes_.size() > kRecordedHashesMax) recorded_hashes_.pop_front();
}

std::optional<StateHash> ShardState::HashAt(LogIndex marker_index) const {
  MutexLock lock(mutex_);
  for (const StateHash& hash : recorded_hashes_) {
    if (hash.index == marker_index) return hash;
  }
  return std::nullopt;
}

StateHash ShardState::marker_hash() const {
  MutexLock lock(mutex_);
  return recorded_hashes_.empty() ? StateHash() : recorded_hashes_.back();
}

}  // namespace vectron::shard
