#include "shard/shard_state.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "base/retry_window.h"
#include "storage/files.h"

namespace vectron::shard {
namespace {

// Number of recent state hashes kept for consistency checks (Shard::Verify). A check appends a
// marker entry to the Raft log, and each replica records the hash of its state at that entry. The
// check fetches the hash soon afterward, but several checks may run concurrently.
constexpr size_t kRecordedHashesMax = 16;

}  // namespace

StatusOr<std::shared_ptr<ShardState>> ShardState::Open(const std::string& path, Mode mode,
                                                       const InitialState& initial,
                                                       const ShardOptions& options,
                                                       const ShardEnvironment& environment,
                                                       index::EpochManager* epochs) {
  if (mode == Mode::kCreate) VECTRON_RETURN_IF_ERROR(MakeDirectories(path));
  Store::Options store_options;
  store_options.create_if_missing = mode == Mode::kCreate;
  store_options.dir = path + "/store";
  store_options.descriptor = initial.descriptor;
  store_options.applied = initial.applied;
  store_options.is_filling = initial.is_filling;
  store_options.write_buffer_bytes = options.write_buffer_bytes;
  OpenTimes times;
  times.start = environment.runtime->Now();
  VECTRON_ASSIGN_OR_RETURN(std::unique_ptr<Store> store,
                           Store::Open(store_options, environment.resources));
  auto state = std::make_shared<ShardState>(path, std::move(store), options, environment.memory,
                                            times.start);
  VECTRON_RETURN_IF_ERROR(state->VerifyStore(mode));
  VECTRON_ASSIGN_OR_RETURN(const StoreState stored, state->store->ReadState());
  VECTRON_ASSIGN_OR_RETURN(state->sessions, state->store->ReadSessions());
  state->serveable_from = stored.applied();
  state->Publish(stored);
  const TimePoint store_opened = environment.runtime->Now();
  const Status index_opened = state->OpenIndex(
      epochs, {environment.runtime, &state->store->database(), environment.memory}, store_opened);
  // RocksDB's error for a corrupt vector does not name the file, but the verification's does.
  if (ReasonOf(index_opened) == Reason::kCorruption) {
    VECTRON_RETURN_IF_ERROR(storage::VerifyFiles(state->store->database()));
  }
  VECTRON_RETURN_IF_ERROR(index_opened);
  state->recovery_memory_reservation.SetIndexBytes(state->index->MemoryBytes());
  times.store = store_opened - times.start;
  times.end = environment.runtime->Now();
  times.index = times.end - store_opened;
  state->open_times = times;
  state->replay_from = LogIndex(state->index_applied.load());
  return state;
}

bool ShardState::DoIndexWork(size_t count_max) const {
  const bool made_progress = index->DoBackgroundWork(count_max);
  // The index's memory usage can change even if the call reports no progress, because the call may
  // have freed deleted vectors or replaced quantized codes.
  recovery_memory_reservation.SetIndexBytes(index->MemoryBytes());
  return made_progress;
}

ShardState::~ShardState() {
  payload_indexes.Clear();  // holds snapshots of the store
  index.reset();
  store.reset();
  if (!replaced) return;
  const Status removed = storage::RemoveTree(path);
  if (!removed.ok()) VECTRON_LOG_WARN("{}", removed.ToString());
}

Status ShardState::VerifyStore(Mode mode) {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> marker,
                           ReadWholeFile(CorruptionMarkerPath()));
  if (!marker.has_value() && mode != Mode::kFromSnapshot) return OkStatus();
  VECTRON_RETURN_IF_ERROR(storage::VerifyFiles(store->database()));
  if (!marker.has_value()) return OkStatus();
  VECTRON_LOG_WARN("{}: had a fault, but all of its files are intact now", path);
  return storage::RemoveTree(CorruptionMarkerPath());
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
  const Status marker_status = WriteFileAtomically(CorruptionMarkerPath(), message + "\n");
  if (!marker_status.ok()) VECTRON_LOG_WARN("{}", marker_status.ToString());
}

Status ShardState::CheckServeable() const {
  VECTRON_RETURN_IF_ERROR(CorruptionStatus());
  if (serveable()) return OkStatus();
  if (is_uninitialized()) {
    return MakeError(
        Reason::kUnavailable,
        fmt::format("this replica of shard {} has not yet received the shard from its leader",
                    shard_id.value()));
  }
  return RecoveringError(fmt::format("shard {} is replaying its log (at {} of {})",
                                     shard_id.value(), applied().value(), serveable_from.value()));
}

Status ShardState::RecordIfCorrupt(Status status) const {
  // Reopening the shard verifies its files, and so finds out whether a disk fault was transient.
  // Until then, another replica can serve the request.
  if (storage::IsDiskFault(status)) {
    status = MakeError(Reason::kUnavailable, std::string(status.message()));
  } else if (ReasonOf(status) != Reason::kCorruption) {
    return status;
  }
  status = Annotate(status, fmt::format("shard {}", shard_id.value()));
  MarkCorrupt(status);
  return CorruptionStatus();
}

void ShardState::Publish(const StoreState& state, std::span<const StateHash> new_hashes) {
  store_state = state;
  fence_by_name = state.fence.min_version_by_name;
  fence_by_alias = state.fence.min_version_by_alias;
  if (state.resharding.is_filling()) {
    filled_at = kStillFilling;
  } else if (filled_at == kStillFilling) {
    filled_at = state.applied().value();
  }
  is_sealed = state.resharding.handover().is_sealed();
  point_count.store(state.hash.point_count, std::memory_order_relaxed);
  store_visible_max.store(state.applied().value(), std::memory_order_release);
  store_applied.store(state.applied().value(), std::memory_order_release);
  MutexLock lock(hash_mutex);
  published_hash = state.hash;
  published_garbage = state.garbage;
  published_resharding = state.resharding;
  recorded_hashes.insert(recorded_hashes.end(), new_hashes.begin(), new_hashes.end());
  while (recorded_hashes.size() > kRecordedHashesMax) recorded_hashes.pop_front();
}

std::optional<StateHash> ShardState::HashAt(LogIndex marker_index) const {
  MutexLock lock(hash_mutex);
  const auto it =
      std::find_if(recorded_hashes.begin(), recorded_hashes.end(),
                   [marker_index](const StateHash& hash) { return hash.index == marker_index; });
  return it == recorded_hashes.end() ? std::nullopt : std::optional(*it);
}

Status ShardState::OpenIndex(index::EpochManager* epochs, const IndexResources& resources,
                             TimePoint now) {
  VECTRON_ASSIGN_OR_RETURN(
      auto loaded, checkpoints.Load(store->schema(), epochs, resources, store_state.applied()));
  // A checkpoint may hold only a small fraction of the points, for example if it was taken early in
  // a bulk load. Rebuilding the index from the store is then faster than replaying the Raft log.
  constexpr uint64_t kRebuildGrowthFactor = 8;
  // Load removes the vectors that the store no longer has, and log replay must restore their
  // points. If there is nothing to replay, the checkpoint does not belong to this store.
  if (loaded.has_value() && loaded->applied == store_state.applied() &&
      loaded->index->Counts().change_count > 0)
    loaded.reset();
  if (!loaded.has_value() ||
      loaded->index->Counts().vector_count * kRebuildGrowthFactor < store_state.hash.point_count) {
    loaded.reset();
    return BuildIndex(epochs, resources);
  }
  index = std::move(loaded->index);
  index_applied.store(loaded->applied.value());
  checkpoint_applied.store(loaded->applied.value());
  // The vectors that Load removed are changes since the checkpoint.
  CheckpointPolicy::IndexCounts counts = index->Counts();
  counts.change_count = 0;
  checkpoint_policy.SetCheckpoint(counts, now);
  return OkStatus();
}

Status ShardState::BuildIndex(index::EpochManager* epochs, const IndexResources& resources) {
  if (store_state.hash.point_count > 0) {
    VECTRON_LOG_WARN("{}: no usable index checkpoint; rebuilding the index from {} points", path,
                     store_state.hash.point_count);
  }
  VECTRON_ASSIGN_OR_RETURN(index, PointIndex::Create(store->schema(), epochs, resources));
  for (size_t field_number = 0; field_number < store->schema().size(); ++field_number) {
    VECTRON_RETURN_IF_ERROR(ScanStoredVectors(resources.runtime, store->database(), field_number,
                                              store->schema().vector(field_number), {},
                                              [&](const PointId& id, const NamedVector& vector) {
                                                return index->Put(field_number, id, vector);
                                              }));
  }
  index_applied.store(store_state.applied().value());
  return OkStatus();
}

}  // namespace vectron::shard
