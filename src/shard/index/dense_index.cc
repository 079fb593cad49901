#include "shard/index/dense_index.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>

#include "base/coverage_mark.h"
#include "base/logging.h"
#include "index/common/components.h"
#include "model/vector_config_codec.h"
#include "shard/index/stored_vectors.h"
#include "storage/file.h"

namespace vectron::shard {
namespace {

using index::kNoSlot;
using index::Slot;

uint64_t SizeOfFile(const std::string& path) {
  std::error_code error;
  const uint64_t bytes = std::filesystem::file_size(path, error);
  return error ? 0 : bytes;
}

}  // namespace

DenseIndex::DenseIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved)
    : Index(saved),
      context_(std::move(context)),
      config_(*DecodeVectorConfig(saved.definition.field())),
      policy_({context_->options.checkpoint_interval, context_->options.checkpoint_changed_fraction,
               context_->options.checkpoint_changed_min, context_->options.checkpoint_wait_max},
              context_->environment.runtime->Now()),
      reservation_(context_->environment.memory),
      saved_(saved),
      file_bytes_(saved.files.empty() ? 0 : SizeOfFile(saved.files.front()->path())) {}

Status DenseIndex::Load(const std::shared_ptr<const Store>& store, const LiveNumbers& live) {
  if (is_loaded_) return OkStatus();
  const ShardEnvironment& environment = context_->environment;
  const VectorFieldIndex::Resources resources{
      environment.runtime, environment.memory,
      std::make_shared<StoredVectors>(store, definition().field_number()),
      environment.cache_budget};
  if (const SavedIndex checkpoint = saved(); !checkpoint.files.empty()) {
    const std::string& path = checkpoint.files.front()->path();
    if (const Status loaded = LoadCheckpoint(*store, live, path, resources); !loaded.ok()) {
      VECTRON_LOG_WARN("ignoring checkpoint {}: {}; rebuilding the index", path, loaded.ToString());
      vectors_.reset();
      cursor = 1;
      ForgetCheckpoint();
    }
  }
  if (vectors_ == nullptr) {
    VECTRON_ASSIGN_OR_RETURN(vectors_, VectorFieldIndex::Create(config_, resources));
  }
  is_loaded_ = true;
  return OkStatus();
}

Status DenseIndex::LoadCheckpoint(const Store& store, const LiveNumbers& live,
                                  const std::string& path,
                                  const VectorFieldIndex::Resources& resources) {
  VECTRON_ASSIGN_OR_RETURN(vectors_, VectorFieldIndex::Load(config_, resources, path));
  policy_.SetCheckpoint(Counts(), context_->environment.runtime->Now());
  VECTRON_RETURN_IF_ERROR(RestoreVectors(store));

  std::vector<std::pair<Number, Slot>> labeled;
  vectors_->ForEachLive([&](Slot slot, uint64_t label) { labeled.emplace_back(label, slot); });
  std::sort(labeled.begin(), labeled.end());
  Number previous = 0;
  for (const auto& [number, slot] : labeled) {
    if (std::exchange(previous, number) != number && number < cursor && live.Contains(number)) {
      slots_.Add(number, slot);
    } else {
      orphans_.emplace_back(vectors_->FingerprintOf(slot), slot);
    }
  }
  std::sort(orphans_.begin(), orphans_.end());
  return OkStatus();
}

Status DenseIndex::RestoreVectors(const Store& store) {
  if (vectors_->NeedsVectors()) {
    uint64_t restored_count = 0;
    std::vector<std::pair<uint64_t, Slot>> slots;
    vectors_->ForEachLive(
        [&](Slot slot, uint64_t) { slots.emplace_back(vectors_->FingerprintOf(slot), slot); });
    std::sort(slots.begin(), slots.end());
    const auto restore = [&](std::span<const float> vector) {
      const uint64_t fingerprint = index::Fingerprint(vector);
      auto it = std::lower_bound(slots.begin(), slots.end(), std::pair(fingerprint, Slot{0}));
      for (; it != slots.end() && it->first == fingerprint && it->second != kNoSlot; ++it) {
        vectors_->RestoreVector(std::exchange(it->second, kNoSlot), vector);
        ++restored_count;
      }
    };
    if (!slots.empty())
      VECTRON_RETURN_IF_ERROR(ScanStoredVectors(store, definition().field_number(), restore));
    // A node without its vector takes that of a neighbor (index::VectorRestorer). If most do, that
    // is slow, and gives later insertions poor neighbors.
    constexpr uint64_t kHarmlessLostCount = 1024;
    const uint64_t lost_count = vectors_->Stats().deleted_count + slots.size() - restored_count;
    if (lost_count > std::max(restored_count, kHarmlessLostCount))
      return MakeError(Reason::kUnavailable, "most of its vectors have been replaced or deleted");
  }
  for (const Slot slot : vectors_->FinishLoad()) Delete(slot);
  return OkStatus();
}

Status DenseIndex::Add(PointReader* reader) {
  const NumberedPoint& point = reader->point();
  const size_t field_number = definition().field_number();
  if (!reader->HasVector(field_number)) return OkStatus();
  const Slot previous = slots_.Take(point.previous);
  const bool may_keep = previous != kNoSlot && point.relocated_field != field_number;
  Slot slot = may_keep && point.vectors == nullptr ? previous : kNoSlot;
  if (slot == kNoSlot) {
    VECTRON_ASSIGN_OR_RETURN(const NamedVector* vector, reader->Vector(field_number));
    const uint64_t fingerprint =
        may_keep || !orphans_.empty() ? index::Fingerprint(vector->values) : 0;
    if (may_keep && vectors_->FingerprintOf(previous) == fingerprint) slot = previous;
    // Orphans are adopted from the last with this fingerprint on, which keeps them in order.
    const auto after =
        std::lower_bound(orphans_.begin(), orphans_.end(), std::pair(fingerprint, kNoSlot));
    if (after != orphans_.begin() && (after - 1)->first == fingerprint) {
      slot = std::exchange((after - 1)->second, kNoSlot);
      CoverageMark("slot_adopted");
    }
    if (slot == kNoSlot) {
      VECTRON_ASSIGN_OR_RETURN(slot, vectors_->Put(vector->values, point.number));
      ++change_count_;
      slots_.Add(point.number, slot);
      if (previous != kNoSlot) vectors_->Delete(previous);
      return OkStatus();
    }
  }
  ++relabel_count_;
  vectors_->Relabel(slot, point.number);
  slots_.Add(point.number, slot);
  return OkStatus();
}

Status DenseIndex::EndBatch(const NumberSet* dead, const LiveNumbers&) {
  if (dead != nullptr) {
    for (NumberSet::Cursor it(dead); it.valid(); it.Next()) Delete(slots_.Take(it.number()));
    return OkStatus();
  }
  // Catching up adds vectors much faster than background threads remove the deleted ones.
  const MemoryLimit* const memory = context_->environment.memory;
  while (memory != nullptr && HasManyDeletedVectors() &&
         memory->Pressure() == MemoryPressure::kCritical && DoBackgroundWork(kRecordsPerRead)) {
  }
  return OkStatus();
}

void DenseIndex::DropDead(const LiveNumbers& live) {
  for (const auto& [fingerprint, slot] : std::exchange(orphans_, {})) Delete(slot);
  std::vector<Number> dead;
  vectors_->ForEachLive([&](Slot, uint64_t label) {
    if (!live.Contains(label)) dead.push_back(label);
  });
  for (const Number number : dead) Delete(slots_.Take(number));
  reservation_.SetIndexBytes(memory_bytes());
}

void DenseIndex::Delete(Slot slot) {
  if (slot == kNoSlot) return;
  vectors_->Delete(slot);
  ++change_count_;
}

bool DenseIndex::DoBackgroundWork(size_t count_max) {
  const bool made_progress = vectors_->DoBackgroundWork(count_max);
  // Even a call without progress may have freed deleted vectors or replaced quantized codes.
  reservation_.SetIndexBytes(memory_bytes());
  return made_progress;
}

bool DenseIndex::HasManyDeletedVectors() const {
  const index::SlotStats stats = vectors_->Stats();
  return stats.deleted_count > stats.live_count / 8;
}

IndexPtr DenseIndex::Restart() const { return std::make_shared<DenseIndex>(context_, saved()); }

CheckpointPolicy::IndexCounts DenseIndex::Counts() const {
  const index::SlotStats stats = vectors_->Stats();
  // A start repeats this many relabelings in the time of one insertion.
  constexpr uint64_t kRelabelsPerChange = 32;
  return {stats.live_count, change_count_ + relabel_count_ / kRelabelsPerChange,
          stats.unindexed_vector_count};
}

bool DenseIndex::IsSaveDue(SaveRule rule) {
  if (!is_current) return false;
  if (rule == SaveRule::kErase) return !saved().files.empty();
  if (rule != SaveRule::kIfDue) return policy_.IsWorthwhile(Counts());
  reservation_.SetIndexBytes(memory_bytes());
  return reservation_.NeedsCheckpoint() ||
         policy_.IsDue(Counts(), context_->environment.runtime->Now());
}

// Extrapolates from the last checkpoint. Returns 0 if there is none.
uint64_t DenseIndex::EstimateCheckpointBytes() const {
  const auto previous_count = static_cast<double>(policy_.CheckpointVectorCount());
  if (previous_count == 0) return 0;
  return static_cast<uint64_t>(static_cast<double>(file_bytes_) / previous_count *
                               static_cast<double>(Counts().vector_count));
}

bool DenseIndex::NeedsSpaceOfCheckpoint(uint64_t free_bytes) const {
  const uint64_t bytes = EstimateCheckpointBytes();
  // Leave a margin for the Raft log.
  return free_bytes < bytes / 4 * 5 && free_bytes + file_bytes_ >= bytes;
}

void DenseIndex::ForgetCheckpoint() {
  policy_.ClearCheckpoint();
  file_bytes_ = 0;
  MutexLock lock(mutex_);
  saved_ = {definition()};
}

void DenseIndex::StartOverUnlessLoaded() {
  if (is_claimed.exchange(true)) return;
  if (!is_loaded_) {
    cursor = 1;
    ForgetCheckpoint();
  }
  is_claimed = false;
}

Status DenseIndex::Save(SaveRule, const LiveNumbers&, Mutex& apply_mutex) {
  VECTRON_ASSIGN_OR_RETURN(const IndexFilePtr file, context_->directory.NewFile(".vectors"));
  // The estimate is too high if the previous index was tiny.
  VECTRON_RETURN_IF_ERROR(storage::RequireFreeSpace(
      context_->directory.path(), std::min(EstimateCheckpointBytes(), file_bytes_.load())));
  std::unique_ptr<VectorFieldIndex::Snapshot> snapshot;
  CheckpointPolicy::IndexCounts counts;
  SavedIndex saved{definition(), {}, 0, {file}};
  {
    MutexLock lock(apply_mutex);
    if (!is_current) return OkStatus();
    reservation_.BeginCheckpoint(memory_bytes());
    snapshot = vectors_->TakeSnapshot();
    counts = Counts();
    saved.cursor = cursor;
  }
  VECTRON_RETURN_IF_ERROR(vectors_->WriteCheckpoint(
      *snapshot, file->path(), context_->options.checkpoint_bytes_per_second_max));
  policy_.SetCheckpoint(counts, context_->environment.runtime->Now());
  reservation_.EndCheckpoint();
  file_bytes_ = SizeOfFile(file->path());
  MutexLock lock(mutex_);
  std::swap(saved_, saved);
  return OkStatus();
}

SavedIndex DenseIndex::saved() const {
  MutexLock lock(mutex_);
  return saved_;
}

uint64_t DenseIndex::memory_bytes() const {
  return is_loaded_ ? vectors_->Stats().memory_bytes + slots_.memory_bytes() : 0;
}

uint64_t EstimateGraphBytes(const VectorConfig& config, uint64_t count) {
  // Per vector: its code or else its components, the links of layer 0, and 40 bytes for the rest.
  const uint64_t code_bytes =
      index::CodeBytes(config.quantization, config.metric, config.dimension);
  const uint64_t component_bytes = config.on_disk ? 1 : index::ComponentBytes(config.datatype);
  return count * ((code_bytes > 0 ? code_bytes : config.dimension * component_bytes) +
                  2 * config.index.m() * sizeof(Slot) + 40);
}

}  // namespace vectron::shard
