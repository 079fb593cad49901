#include "shard/compaction.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "shard/shard_state.h"

namespace vectron::shard {
namespace {

// Defragmentation moves vectors to other slots of the index in batches of this size. Writes are
// blocked during a batch.
constexpr size_t kRelocationBatchSize = 32;
constexpr std::chrono::milliseconds kCompactionPollPeriod{5};

}  // namespace

Compaction::Compaction(Shard* shard, std::atomic<bool>* cancelled)
    : Compaction(shard->compaction_dependencies(), cancelled) {}

Compaction::Compaction(const Shard::CompactionDependencies& dependencies,
                       std::atomic<bool>* cancelled)
    : runtime_(*dependencies.runtime),
      states_(*dependencies.states),
      checkpointer_(*dependencies.checkpointer),
      memory_(dependencies.memory),
      state_(states_.CurrentShared()),
      cancelled_(cancelled) {}

Status Compaction::Run() {
  VECTRON_RETURN_IF_ERROR(Begin());
  auto rule = CheckpointRule::kIfChanged;
  if (garbage_.vector_count > 0) {
    // Even an up-to-date checkpoint may still contain deleted vectors as graph nodes.
    rule = CheckpointRule::kAlways;
    VECTRON_RETURN_IF_ERROR(PurgeIndex());
    for (size_t field_number = 0; field_number < state_->store->schema().size(); ++field_number) {
      VECTRON_RETURN_IF_ERROR(DefragmentIndex(field_number));
    }
    VECTRON_RETURN_IF_ERROR(PurgeIndex());
  }
  // Write the index checkpoint before purging the store. Until then, a restart would load the old,
  // larger index, and would need the memory that was just freed. Purge the store even if the
  // checkpoint fails, because purging may free enough disk space for the next checkpoint.
  Status status = checkpointer_.Checkpoint(rule, LowDiskPolicy::kDeletePrevious);
  if (!garbage_.empty()) status.Update(PurgeStore());
  VECTRON_RETURN_IF_ERROR(CheckActive());
  return state_->RecordIfCorrupt(status);
}

Status Compaction::Begin() {
  MutexLock lock(states_.apply_mutex());
  VECTRON_RETURN_IF_ERROR(CheckActive());
  VECTRON_RETURN_IF_ERROR(state_->failure);
  VECTRON_RETURN_IF_ERROR(state_->CheckServeable());
  log_index_ = state_->applied();
  garbage_ = state_->store_state.garbage;
  store_sequence_ = state_->store->database().LatestSequence();
  state_->payload_indexes.DiscardViewsBefore(Next(log_index_));
  // Payload indexes shrink only when they are rebuilt. A rebuild delays filtered reads, so it
  // normally happens only once the indexes are mostly garbage. Under memory pressure, drop the
  // indexes here to force an earlier rebuild.
  if (memory_ != nullptr && memory_->Pressure() != MemoryPressure::kNormal &&
      garbage_.vector_count >= state_->point_count / 16) {
    state_->payload_indexes.Clear();
  }
  return OkStatus();
}

Status Compaction::PurgeIndex() {
  PointIndex::SnapshotPtr index_snapshot;
  {
    MutexLock lock(states_.apply_mutex());
    index_snapshot = state_->index->TakeSnapshot();
  }
  while (!state_->index->PurgeDeleted(*index_snapshot)) {
    VECTRON_RETURN_IF_ERROR(CheckActive());
    if (!DoIndexWork(kRelocationBatchSize)) runtime_.SleepFor(kCompactionPollPeriod);
  }
  return OkStatus();
}

Status Compaction::DefragmentIndex(size_t field_number) {
  std::vector<PointId> ids;
  {
    const auto guard = states_.Enter();
    // If the vector field was removed in the meantime, its id table may have been freed.
    VECTRON_RETURN_IF_ERROR(CheckActive());
    ids = state_->index->FragmentedPoints(field_number);
  }
  for (size_t first = 0; first < ids.size(); first += kRelocationBatchSize) {
    VECTRON_RETURN_IF_ERROR(CheckActive());
    const size_t count = std::min(kRelocationBatchSize, ids.size() - first);
    VECTRON_RETURN_IF_ERROR(Relocate(field_number, std::span(ids).subspan(first, count)));
    // Relocated vectors must be inserted into the graph again. Index as many as were just moved,
    // because a backlog of unindexed vectors slows down searches and writes.
    DoIndexWork(count);
  }
  return OkStatus();
}

Status Compaction::Relocate(size_t field_number, std::span<const PointId> ids) {
  MutexLock lock(states_.apply_mutex());
  VECTRON_RETURN_IF_ERROR(state_->failure);
  PayloadIndexCache::Writer payload_indexes(&state_->payload_indexes);
  ++state_->relocations_begun;
  Status status;
  for (const PointId& id : ids) status.Update(RelocateOne(field_number, id, &payload_indexes));
  payload_indexes.EndWriteBatch(state_->applied());
  ++state_->relocations_ended;
  state_->index->Reclaim();
  return status;
}

// Moves one vector of point `id` to a new slot. For the vector index and the payload indexes, this
// is the same as overwriting the point with identical content.
Status Compaction::RelocateOne(size_t field_number, const PointId& id,
                               PayloadIndexCache::Writer* payload_indexes) {
  const Store& store = *state_->store;
  const std::string key = id.Key();
  VECTRON_ASSIGN_OR_RETURN(const auto records, store.ReadRecords({&key, 1}, nullptr));
  if (!records.front().has_value()) return OkStatus();  // The point was deleted meanwhile.
  VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(*records.front()));
  const std::string& name = store.schema().vector(field_number).name;
  VECTRON_ASSIGN_OR_RETURN(const auto values,
                           store.ReadVectors(key, record.header, {&name, 1}, nullptr));
  if (values.empty()) return OkStatus();
  if (payload_indexes->Put(id, record.payload)) state_->index->ReportSlots(id, payload_indexes);
  state_->index->RetainVectors(id);
  return state_->index->Relocate(field_number, id, values.front(), payload_indexes);
}

Status Compaction::PurgeStore() {
  storage::Database& database = state_->store->database();
  const auto has_no_old_snapshot = [&]() -> StatusOr<bool> {
    // PointIndex::RetainVectors holds store snapshots for concurrent searches, and Reclaim releases
    // them. Reclaim normally runs after writes, but an idle shard has none.
    MutexLock lock(states_.apply_mutex());
    VECTRON_RETURN_IF_ERROR(state_->failure);
    state_->index->Reclaim();
    return !database.HasSnapshotBefore(store_sequence_);
  };
  VECTRON_RETURN_IF_ERROR(WaitUntil(has_no_old_snapshot));
  for (const storage::Family family : {Store::kVectors, Store::kPoints, Store::kIdSets}) {
    if (family == Store::kVectors && garbage_.vector_count == 0) continue;
    VECTRON_RETURN_IF_ERROR(database.PurgeDeletedValues(family, cancelled_));
  }
  // The purge rewrote the store's files. The old files stay on disk while reads are using them, so
  // wait until they are deleted.
  VECTRON_ASSIGN_OR_RETURN(std::set<std::string> remaining, database.ListNonLiveFiles());
  return WaitUntil([&]() -> StatusOr<bool> {
    MutexLock lock(state_->scrub_mutex);  // A deleted file stays on disk while a scrub reads it.
    VECTRON_ASSIGN_OR_RETURN(const std::set<std::string> unused, database.ListNonLiveFiles());
    std::erase_if(remaining, [&](const std::string& path) { return !unused.contains(path); });
    return remaining.empty();
  });
}

Status Compaction::Commit() {
  storage::Database& database = state_->store->database();
  {
    MutexLock lock(states_.apply_mutex());
    VECTRON_RETURN_IF_ERROR(CheckActive());
    StoreState next = state_->store_state;
    next.garbage.record_bytes -= garbage_.record_bytes;
    next.garbage.vector_count -= garbage_.vector_count;
    storage::WriteBatch batch(database);
    Store::PutState(next, &batch);
    VECTRON_RETURN_IF_ERROR(database.Write(batch));
    state_->Publish(next);
  }
  return database.Flush();
}

bool Compaction::DoIndexWork(size_t count_max) {
  const auto guard = states_.Enter();
  return states_.Current().DoIndexWork(count_max);
}

Status Compaction::CheckActive() const {
  if (states_.CurrentShared() != state_) {
    return MakeError(
        Reason::kUnavailable,
        "the replica restored a snapshot or changed its vector fields during the compaction");
  }
  return *cancelled_ ? MakeError(Reason::kCancelled, "the compaction was cancelled") : OkStatus();
}

Status Compaction::WaitUntil(const std::function<StatusOr<bool>()>& condition) {
  while (true) {
    VECTRON_ASSIGN_OR_RETURN(const bool is_satisfied, condition());
    if (is_satisfied) return OkStatus();
    VECTRON_RETURN_IF_ERROR(CheckActive());
    runtime_.SleepFor(kCompactionPollPeriod);
  }
}

}  // namespace vectron::shard
