#include "shard/index_rebuilder.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "base/logging.h"
#include "base/runtime.h"
#include "index/components.h"
#include "index/vector_index.h"
#include "shard/record.h"
#include "shard/shard_state.h"

namespace vectron::shard {
namespace {

// Maximum duration of one background rebuild task, so that it does not delay the shard's
// checkpoints.
constexpr std::chrono::milliseconds kRebuildSlice{500};
// Lets a waiting write take the apply mutex between batches.
constexpr std::chrono::microseconds kRebuildPause{200};
constexpr size_t kRebuildBatchSize = 128;
// Searches switch to the new index once it has at most this many unindexed vectors. Under constant
// writes, the number never reaches 0.
constexpr uint64_t kRebuildBacklogMax = 1'000;

// Returns the settings that the vector field's index must be rebuilt with, if any.
std::optional<VectorConfig> RebuildTarget(const Schema& schema, size_t field_number,
                                          const std::vector<VectorConfig>& desired) {
  const VectorConfig& current = schema.vector(field_number);
  const VectorConfig* const target = FindVectorField(desired, current.name);
  if (target == nullptr || !IsSameVectorSpace(current, *target)) return std::nullopt;
  VectorConfig config = WithIndexSettings(current, *target);
  if (config == current) return std::nullopt;
  return config;
}

// Returns the number of the first vector field whose index must be rebuilt, or schema.size().
size_t FirstOutdatedVectorField(const Schema& schema, const std::vector<VectorConfig>& desired) {
  size_t field_number = 0;
  while (field_number < schema.size() && !RebuildTarget(schema, field_number, desired).has_value())
    ++field_number;
  return field_number;
}

// Copies the next batch of stored vectors into the new index. Requires the apply mutex.
Status CopyRebuildBatch(ShardState& state, size_t field_number) {
  storage::IterateOptions options;
  options.read.fill_cache = false;
  options.lower_bound = *state.rebuild_cursor;
  options.upper_bound = VectorKey(field_number + 1, "");
  const auto it = state.store->database().NewIterator(Store::kVectors, std::move(options));
  it->SeekToFirst();
  for (size_t count = 0; it->Valid() && count < kRebuildBatchSize; it->Next(), ++count) {
    VECTRON_ASSIGN_OR_RETURN(const PointId id, PointId::FromKey(it->key().substr(1)));
    VECTRON_ASSIGN_OR_RETURN(const NamedVector vector,
                             DecodeVector(state.store->schema().vector(field_number), it->value()));
    VECTRON_RETURN_IF_ERROR(state.index->CopyToRebuild(id, vector));
  }
  VECTRON_RETURN_IF_ERROR(it->status());
  state.rebuild_cursor.reset();
  if (it->Valid()) state.rebuild_cursor.emplace(it->key());
  return OkStatus();
}

}  // namespace

void IndexRebuilder::Reconcile(const std::vector<VectorConfig>& desired) {
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  const Schema& schema = state->store->schema();
  if (FirstOutdatedVectorField(schema, desired) == schema.size() &&
      !state->index->rebuild_progress().has_value()) {
    return;
  }
  background_.Start([this, desired] { Run(desired); }, environment_.background);
}

uint64_t IndexRebuilder::CountRemaining(const std::vector<VectorConfig>& desired) const {
  const auto guard = states_.Enter();
  const ShardState& state = states_.Current();
  uint64_t count = 0;
  for (size_t field_number = 0; field_number < state.store->schema().size(); ++field_number) {
    const std::optional<VectorConfig> target =
        RebuildTarget(state.store->schema(), field_number, desired);
    if (!target.has_value()) continue;
    const uint64_t total = state.index->Stats(field_number).live_count;
    if (total == 0) continue;
    uint64_t indexed_count = 0;
    const auto progress = state.index->rebuild_progress();
    if (progress.has_value() && progress->config == *target) {
      const index::IndexStats& stats = progress->stats;
      indexed_count = stats.live_count - std::min(stats.live_count, stats.unindexed_vector_count);
    }
    // Report at least 1 until searches have switched to the new index.
    count += total - std::min(total - 1, indexed_count);
  }
  return count;
}

void IndexRebuilder::Run(const std::vector<VectorConfig>& desired) {
  const Deadline deadline = environment_.runtime->Now() + kRebuildSlice;
  StatusOr<Step> step = Advance(desired);
  while (step.ok() && *step == Step::kMadeProgress && environment_.runtime->Now() < deadline) {
    environment_.runtime->SleepFor(kRebuildPause);
    step = Advance(desired);
  }
  Status status = step.status();
  // Save the new index to disk right after the switch. Without that checkpoint, a restart may have
  // to build all indexes again from the vectors in RocksDB.
  if (step.ok() && *step == Step::kSwitched) {
    status = checkpointer_.Checkpoint(CheckpointRule::kAlways);
  }
  if (!std::exchange(has_warned_, !status.ok()) && !status.ok()) {
    VECTRON_LOG_WARN("shard {}: failed to rebuild a vector index: {}; will retry",
                     options_.shard.value(), status.ToString());
  }
}

StatusOr<IndexRebuilder::Step> IndexRebuilder::Advance(const std::vector<VectorConfig>& desired) {
  MutexLock lock(states_.apply_mutex());
  const std::shared_ptr<ShardState> state = states_.CurrentShared();
  if (!state->failure.ok() || !state->CheckServeable().ok()) return Step::kWaiting;
  const Schema& schema = state->store->schema();
  const size_t field_number = FirstOutdatedVectorField(schema, desired);
  if (field_number == schema.size()) {
    // No index is outdated. If a rebuild is still running, its settings change has been reverted.
    state->index->CancelRebuild();
    return Step::kWaiting;
  }
  const VectorConfig config = *RebuildTarget(schema, field_number, desired);
  const auto progress = state->index->rebuild_progress();
  if (!progress.has_value() || progress->config != config) {
    VECTRON_RETURN_IF_ERROR(Begin(*state, field_number, config));
    return Step::kMadeProgress;
  }
  if (state->rebuild_cursor.has_value()) {
    Status status =
        environment_.memory != nullptr ? environment_.memory->CheckGrowth(0) : OkStatus();
    if (status.ok()) status = state->RecordIfCorrupt(CopyRebuildBatch(*state, field_number));
    if (status.ok()) return Step::kMadeProgress;
    state->index->CancelRebuild();
    return status;
  }
  if (progress->stats.unindexed_vector_count > kRebuildBacklogMax) return Step::kWaiting;
  ShardDescriptor descriptor = *state->store->descriptor();
  descriptor.vectors[field_number] = config;
  VECTRON_RETURN_IF_ERROR(states_.ChangeDescriptor(
      std::make_shared<const ShardDescriptor>(std::move(descriptor)), options_, environment_));
  VECTRON_LOG_INFO("shard {}: rebuilt the index of vector field \"{}\"", options_.shard.value(),
                   config.name);
  return Step::kSwitched;
}

Status IndexRebuilder::Begin(ShardState& state, size_t field_number,
                             const VectorConfig& config) const {
  state.index->CancelRebuild();
  if (environment_.memory != nullptr) {
    // Per vector: its components, the quantized code, the HNSW links of layer 0, and 32 bytes for
    // the mapping to and from its point id.
    const uint64_t bytes_per_vector =
        (config.on_disk ? 0 : config.dimension * index::ComponentBytes(config.datatype)) +
        index::CodeBytes(config.quantization, config.metric, config.dimension) +
        2 * config.index.m() * sizeof(index::Slot) + 32;
    VECTRON_RETURN_IF_ERROR(environment_.memory->CheckGrowth(
        state.index->Stats(field_number).live_count * bytes_per_vector));
  }
  state.rebuild_cursor = VectorKey(field_number, "");
  return state.index->BeginRebuild(
      field_number, config, {environment_.runtime, &state.store->database(), environment_.memory});
}

}  // namespace vectron::shard
