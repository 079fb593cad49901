#include "shard/point_index.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/atomic_file.h"
#include "base/check.h"
#include "base/logging.h"
#include "base/string_map.h"
#include "base/thread.h"
#include "index/search/example_search.h"

namespace vectron::shard {
namespace {

using index::kNoSlot;
using index::Slot;

constexpr std::string_view kIdsMagic = "VTRNKEYS";
constexpr uint32_t kIdsFormat = 1;
constexpr std::string_view kIdsFile = "ids";

// A new vector field can reuse the number of a removed field, but must not load that field's file.
// The name therefore includes the Raft log index at which the field was added.
std::string IndexFileName(size_t field_number, const Schema& schema) {
  const VectorConfig& config = schema.vector(field_number);
  const uint64_t added_at = schema.field_state(field_number).changed_at_index;
  const std::string_view kind = config.is_sparse()  ? "sparse"
                                : config.is_multi() ? "multi"
                                                    : "hnsw";
  return added_at == 0 ? fmt::format("{}.{}", field_number, kind)
                       : fmt::format("{}-{}.{}", field_number, added_at, kind);
}

const NamedVector* FindVector(std::span<const NamedVector> vectors, std::string_view name) {
  for (const NamedVector& vector : vectors) {
    if (vector.name == name) return &vector;
  }
  return nullptr;
}

// A point that is replaced during a search may appear twice, with its old and new vectors. Keeps
// the nearer hit, and returns true if any hit was removed.
bool RemoveDuplicates(std::vector<index::Hit>* hits) {
  absl::flat_hash_set<uint64_t> seen;
  seen.reserve(hits->size());
  const auto repeated = [&](const index::Hit& hit) { return !seen.insert(hit.label).second; };
  const auto end = std::remove_if(hits->begin(), hits->end(), repeated);
  const bool has_duplicates = end != hits->end();
  hits->erase(end, hits->end());
  return has_duplicates;
}

bool HasDuplicates(const std::vector<index::Hit>& hits) {
  // For the usual small result, comparing all pairs is faster than hashing.
  constexpr size_t kPairwiseMax = 32;
  if (hits.size() > kPairwiseMax) {
    std::vector<uint64_t> labels;
    labels.reserve(hits.size());
    for (const index::Hit& hit : hits) labels.push_back(hit.label);
    std::sort(labels.begin(), labels.end());
    return std::adjacent_find(labels.begin(), labels.end()) != labels.end();
  }
  for (size_t i = 1; i < hits.size(); ++i) {
    for (size_t j = 0; j < i; ++j) {
      if (hits[i].label == hits[j].label) return true;
    }
  }
  return false;
}

}  // namespace

class PointIndex::Snapshot {
 public:
  Snapshot(PointIdPool* pool, uint64_t unit_count)
      : frozen_unit_count(unit_count), id_pool_(pool) {}
  ~Snapshot() { id_pool_->Thaw(); }
  Snapshot(const Snapshot&) = delete;
  Snapshot& operator=(const Snapshot&) = delete;

  std::vector<std::unique_ptr<VectorFieldIndex::Snapshot>> indexes;  // One per vector field.
  const uint64_t frozen_unit_count;  // The id pool's size, as returned by PointIdPool::Freeze.

 private:
  PointIdPool* const id_pool_;
};

void PointIndex::SnapshotDeleter::operator()(Snapshot* snapshot) const { delete snapshot; }

PointIndex::~PointIndex() = default;

StatusOr<std::unique_ptr<PointIndex>> PointIndex::Create(const Schema& schema,
                                                         index::EpochManager* epochs,
                                                         const IndexResources& resources) {
  return Load(schema, epochs, resources, "", {});
}

StatusOr<std::unique_ptr<PointIndex>> PointIndex::Load(const Schema& schema,
                                                       index::EpochManager* epochs,
                                                       const IndexResources& resources,
                                                       const std::string& dir,
                                                       std::span<const std::string> files) {
  std::unique_ptr<PointIndex> loaded(new PointIndex(schema, epochs));
  loaded->fields_.resize(schema.size());
  const auto has_file = [&](std::string_view name) {
    return std::find(files.begin(), files.end(), name) != files.end();
  };
  std::vector<PooledSlot> pooled_slots;
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    VectorField& field = loaded->fields_[field_number];
    const VectorConfig& config = schema.vector(field_number);
    const std::string file = IndexFileName(field_number, schema);
    const std::string path = has_file(file) ? dir + "/" + file : "";
    VECTRON_ASSIGN_OR_RETURN(field, loaded->MakeField(field_number, config, resources, path));
    if (path.empty()) continue;
    field.ids->Reserve(field.index->Stats().live_count);
    field.index->ForEachLive([&](Slot slot, uint64_t label) {
      if (PointIdPool::IsPooledLabel(label)) {
        pooled_slots.push_back({field_number, slot, label});
      } else {
        field.ids->Insert(IdTable::HashOf(PointId(label)), slot);
      }
    });
  }
  if (has_file(kIdsFile) || !pooled_slots.empty()) {
    VECTRON_RETURN_IF_ERROR(loaded->LoadPooledIds(dir + "/" + std::string(kIdsFile), pooled_slots));
  }
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    if (!has_file(IndexFileName(field_number, schema))) continue;
    VECTRON_RETURN_IF_ERROR(loaded->FinishLoad(field_number, resources));
  }
  return loaded;
}

Status PointIndex::FinishLoad(size_t field_number, const IndexResources& resources) {
  VectorField& field = fields_[field_number];
  const VectorConfig& config = schema_.vector(field_number);
  const bool is_in_memory = !config.is_sparse() && !config.on_disk;
  if (is_in_memory) {
    VECTRON_RETURN_IF_ERROR(ScanStoredVectors(
        resources.runtime, *resources.database, field_number, config, ScanSplits(field_number),
        [&](const PointId& id, const NamedVector& vector) {
          const Slot slot = FindSlot(field, id, IdTable::HashOf(id));
          if (slot != kNoSlot) field.index->RestoreVector(slot, vector.values);
          return OkStatus();
        }));
  }
  for (const Slot slot : field.index->FinishLoad()) {
    const uint64_t label = field.index->Label(slot);
    const PointId id = id_pool_->Resolve(label);
    const uint32_t hash = IdTable::HashOf(id);
    Erase(field, hash, slot);
    RetireIfUnused(id, hash, label);
  }
  // The positions of deleted nodes are only approximate (index::VectorRestorer). A graph that
  // consists mostly of them would give later insertions poor neighbors.
  constexpr uint64_t kHarmlessDeletedCount = 1024;
  const index::IndexStats stats = field.index->Stats();
  if (!is_in_memory || stats.deleted_count <= std::max(stats.live_count, kHarmlessDeletedCount))
    return OkStatus();
  return MakeError(
      Reason::kUnavailable,
      fmt::format("most vectors of field \"{}\" have been replaced or deleted", config.name));
}

std::vector<std::string> PointIndex::ScanSplits(size_t field_number) const {
  constexpr uint64_t kVectorsPerThreadMin = 1024;
  constexpr int kThreadsMax = 8;
  constexpr uint64_t kSampleSize = 256;
  const uint64_t count = Stats(field_number).live_count;
  const uint64_t thread_count = std::min(
      count / kVectorsPerThreadMin, static_cast<uint64_t>(std::min(UsableCores(), kThreadsMax)));
  if (thread_count < 2) return {};
  std::vector<std::string> sample;
  uint64_t position = 0;
  fields_[field_number].index->ForEachLive([&](Slot, uint64_t label) {
    if (position++ % (count / kSampleSize) == 0) sample.push_back(id_pool_->Resolve(label).Key());
  });
  std::sort(sample.begin(), sample.end());
  std::vector<std::string> splits;
  for (uint64_t i = 1; i < thread_count; ++i)
    splits.push_back(sample[sample.size() * i / thread_count]);
  return splits;
}

StatusOr<PointIndex::VectorField> PointIndex::MakeField(size_t field_number,
                                                        const VectorConfig& config,
                                                        const IndexResources& resources,
                                                        const std::string& path) const {
  VectorField field;
  if (config.on_disk) {
    field.stored = std::make_shared<StoredVectors>(resources.database, field_number, id_pool_);
  }
  const VectorFieldIndex::Resources index_resources{resources.runtime, resources.memory,
                                                    field.stored};
  VECTRON_ASSIGN_OR_RETURN(field.index,
                           path.empty() ? VectorFieldIndex::Create(config, index_resources)
                                        : VectorFieldIndex::Load(config, index_resources, path));
  return field;
}

Status PointIndex::LoadPooledIds(const std::string& path,
                                 std::span<const PooledSlot> pooled_slots) {
  VECTRON_ASSIGN_OR_RETURN(const std::optional<std::string> file, ReadWholeFile(path));
  if (!file.has_value()) return Corruption(fmt::format("{} is missing", path));
  VECTRON_ASSIGN_OR_RETURN(const std::string_view keys,
                           VerifyChecksumAndUnwrap(kIdsMagic, kIdsFormat, *file, path));
  std::vector<uint64_t> labels;
  labels.reserve(pooled_slots.size());
  for (const PooledSlot& entry : pooled_slots) labels.push_back(entry.label);
  VECTRON_RETURN_IF_ERROR(id_pool_->Load(keys, std::move(labels)));
  for (const PooledSlot& entry : pooled_slots) {
    const PointId id = id_pool_->Resolve(entry.label);
    fields_[entry.field_number].ids->Insert(IdTable::HashOf(id), entry.slot);
  }
  return OkStatus();
}

StatusOr<std::unique_ptr<PointIndex>> PointIndex::WithSchema(
    const Schema& schema, const IndexResources& resources) const {
  std::unique_ptr<PointIndex> next(new PointIndex(schema, epochs_));
  next->id_pool_ = id_pool_;
  next->fields_.resize(schema.size());
  const std::shared_ptr<Rebuild> current_rebuild = rebuild();
  for (size_t field_number = 0; field_number < schema.size(); ++field_number) {
    const VectorConfig& config = schema.vector(field_number);
    VectorField& field = next->fields_[field_number];
    if (!schema_.HasSameFieldAt(schema, field_number)) {
      VECTRON_ASSIGN_OR_RETURN(field, MakeField(field_number, config, resources));
    } else if (WithIndexSettings(config, schema_.vector(field_number)) == config) {
      field = fields_[field_number];
    } else if (current_rebuild != nullptr && current_rebuild->field_number == field_number &&
               current_rebuild->config == config) {
      field = current_rebuild->field;
    } else {
      VECTRON_CHECK(Stats(field_number).live_count == 0);
      VECTRON_ASSIGN_OR_RETURN(field, MakeField(field_number, config, resources));
    }
  }
  return next;
}

void PointIndex::RetireOrphanedIds(const PointIndex& previous) {
  std::vector<uint64_t> labels;
  for (size_t field_number = 0; field_number < previous.fields_.size(); ++field_number) {
    if (previous.schema_.HasSameFieldAt(schema_, field_number)) continue;
    previous.fields_[field_number].index->ForEachLive([&](Slot, uint64_t label) {
      if (PointIdPool::IsPooledLabel(label)) labels.push_back(label);
    });
  }
  std::sort(labels.begin(), labels.end());
  labels.erase(std::unique(labels.begin(), labels.end()), labels.end());
  for (const uint64_t label : labels) {
    const PointId id = id_pool_->Resolve(label);
    RetireIfUnused(id, IdTable::HashOf(id), label);
  }
}

std::shared_ptr<PointIndex::Rebuild> PointIndex::rebuild() const {
  if (!is_rebuilding_.load(std::memory_order_acquire)) return nullptr;
  MutexLock lock(rebuild_mutex_);
  return rebuild_;
}

void PointIndex::SetRebuild(std::shared_ptr<Rebuild> next) {
  MutexLock lock(rebuild_mutex_);
  is_rebuilding_.store(next != nullptr, std::memory_order_release);
  rebuild_.swap(next);
}

std::optional<PointIndex::RebuildProgress> PointIndex::rebuild_progress() const {
  const std::shared_ptr<Rebuild> current_rebuild = rebuild();
  if (current_rebuild == nullptr) return std::nullopt;
  return RebuildProgress{current_rebuild->field_number, current_rebuild->config,
                         current_rebuild->field.index->Stats()};
}

Status PointIndex::BeginRebuild(size_t field_number, const VectorConfig& config,
                                const IndexResources& resources) {
  auto current_rebuild = std::make_shared<Rebuild>();
  current_rebuild->field_number = field_number;
  current_rebuild->config = config;
  VECTRON_ASSIGN_OR_RETURN(current_rebuild->field, MakeField(field_number, config, resources));
  SetRebuild(std::move(current_rebuild));
  return OkStatus();
}

Status PointIndex::CopyToRebuild(const PointId& id, VectorView vector) {
  const std::shared_ptr<Rebuild> current_rebuild = rebuild();
  VECTRON_CHECK(current_rebuild != nullptr);
  const uint32_t hash = IdTable::HashOf(id);
  if (FindSlot(current_rebuild->field, id, hash) != kNoSlot) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const uint64_t label, LabelFor(id, hash));
  VECTRON_ASSIGN_OR_RETURN(const Slot slot, current_rebuild->field.index->Put(vector, label));
  current_rebuild->field.ids->Insert(hash, slot);
  return OkStatus();
}

void PointIndex::MirrorWrite(const VectorField& field, uint32_t hash, uint64_t label,
                             const VectorView* vector) {
  const std::shared_ptr<Rebuild> current_rebuild = rebuild();
  if (current_rebuild == nullptr || &fields_[current_rebuild->field_number] != &field) return;
  VectorFieldIndex& mirror = *current_rebuild->field.index;
  IdTable& ids = *current_rebuild->field.ids;
  const Slot old = ids.Find(hash, [&](Slot slot) { return mirror.Label(slot) == label; });
  if (old != kNoSlot) {
    ids.Erase(hash, old);
    mirror.Delete(old);
  }
  if (vector == nullptr) return;
  const StatusOr<Slot> slot = mirror.Put(*vector, label);
  if (slot.ok()) return ids.Insert(hash, *slot);
  VECTRON_LOG_WARN("abandoning the index rebuild of vector field \"{}\": {}",
                   current_rebuild->config.name, slot.status().ToString());
  CancelRebuild();
}

bool PointIndex::IsLabelOf(uint64_t label, const PointId& id) const {
  if (!PointIdPool::IsPooledLabel(label)) return id == PointId(label);
  if (!PointIdPool::IsPooled(id)) return false;
  return id_pool_->Key(label) == id.Key();
}

Slot PointIndex::FindSlot(const VectorField& field, const PointId& id, uint32_t hash) const {
  return field.ids->Find(hash, [&](Slot slot) { return IsLabelOf(field.index->Label(slot), id); });
}

// Skips the new index of a rebuild in progress: it serves no searches, so it needs no old vectors.
void PointIndex::RetainVectors(const PointId& id) {
  for (const VectorField& field : fields_) {
    if (field.stored == nullptr) continue;
    const Slot slot = FindSlot(field, id, IdTable::HashOf(id));
    if (slot != kNoSlot) field.stored->Retain(id, field.index->FingerprintOf(slot));
  }
}

bool PointIndex::Contains(const PointId& id) const {
  const uint32_t hash = IdTable::HashOf(id);
  for (const VectorField& field : fields_) {
    if (FindSlot(field, id, hash) != kNoSlot) return true;
  }
  return false;
}

StatusOr<uint64_t> PointIndex::LabelFor(const PointId& id, uint32_t hash) {
  if (!PointIdPool::IsPooled(id)) return id.number();
  for (const VectorField& field : fields_) {
    const Slot slot = FindSlot(field, id, hash);
    if (slot != kNoSlot) return field.index->Label(slot);
  }
  return id_pool_->Add(id);
}

void PointIndex::RetireIfUnused(const PointId& id, uint32_t hash, uint64_t label) {
  if (!PointIdPool::IsPooledLabel(label)) return;
  for (const VectorField& field : fields_) {
    if (FindSlot(field, id, hash) != kNoSlot) return;
  }
  id_pool_->Retire(label, epochs_->Advance());
}

void PointIndex::Erase(VectorField& field, uint32_t hash, Slot slot) {
  MirrorWrite(field, hash, field.index->Label(slot), nullptr);
  field.ids->Erase(hash, slot);
  field.index->Delete(slot);
  change_count_.fetch_add(1, std::memory_order_relaxed);
}

Status PointIndex::Replace(size_t field_number, uint32_t hash, Slot old, uint64_t label,
                           VectorView vector, SlotObserver* observer) {
  VectorField& field = fields_[field_number];
  VECTRON_ASSIGN_OR_RETURN(const Slot slot, field.index->Put(vector, label));
  if (observer != nullptr) observer->OnSlotAssigned(field_number, slot);
  MirrorWrite(field, hash, label, &vector);
  change_count_.fetch_add(1, std::memory_order_relaxed);
  if (old == kNoSlot) {
    field.ids->Insert(hash, slot);
  } else {
    // Delete only after Put, so that a concurrent search always sees the old or the new vector.
    field.ids->Replace(hash, old, slot);
    field.index->Delete(old);
  }
  return OkStatus();
}

void PointIndex::ReportSlots(const PointId& id, SlotObserver* observer) const {
  const uint32_t hash = IdTable::HashOf(id);
  for (size_t field_number = 0; field_number < fields_.size(); ++field_number) {
    const Slot slot = FindSlot(fields_[field_number], id, hash);
    if (slot != kNoSlot) observer->OnSlotAssigned(field_number, slot);
  }
}

void PointIndex::ForEachLive(
    const std::function<void(size_t field_number, Slot slot, const PointId& id)>& visit) const {
  for (size_t field_number = 0; field_number < fields_.size(); ++field_number) {
    fields_[field_number].index->ForEachLive(
        [&](Slot slot, uint64_t label) { visit(field_number, slot, id_pool_->Resolve(label)); });
  }
}

Status PointIndex::Set(const PointId& id, std::span<const NamedVector> vectors,
                       SlotObserver* observer) {
  if (vectors.empty()) {
    Remove(id);
    return OkStatus();
  }
  const uint32_t hash = IdTable::HashOf(id);
  VECTRON_ASSIGN_OR_RETURN(const uint64_t label, LabelFor(id, hash));
  for (size_t field_number = 0; field_number < fields_.size(); ++field_number) {
    VectorField& field = fields_[field_number];
    const Slot old = FindSlot(field, id, hash);
    const NamedVector* vector = FindVector(vectors, schema_.vector(field_number).name);
    if (vector != nullptr) {
      VECTRON_RETURN_IF_ERROR(Replace(field_number, hash, old, label, *vector, observer));
    } else if (old != kNoSlot) {
      Erase(field, hash, old);
    }
  }
  return OkStatus();
}

void PointIndex::Remove(const PointId& id) {
  const uint32_t hash = IdTable::HashOf(id);
  uint64_t label = 0;
  for (VectorField& field : fields_) {
    const Slot slot = FindSlot(field, id, hash);
    if (slot == kNoSlot) continue;
    label = field.index->Label(slot);
    Erase(field, hash, slot);
  }
  RetireIfUnused(id, hash, label);
}

bool PointIndex::HasSameVectors(const PointId& id, uint32_t hash,
                                std::span<const NamedVector> vectors) const {
  for (size_t field_number = 0; field_number < fields_.size(); ++field_number) {
    const VectorField& field = fields_[field_number];
    const Slot slot = FindSlot(field, id, hash);
    const NamedVector* vector = FindVector(vectors, schema_.vector(field_number).name);
    if ((vector != nullptr) != (slot != kNoSlot)) return false;
    if (vector != nullptr && !field.index->HoldsVector(slot, *vector)) return false;
  }
  return true;
}

Status PointIndex::SetIfChanged(const PointId& id, std::span<const NamedVector> vectors) {
  if (HasSameVectors(id, IdTable::HashOf(id), vectors)) return OkStatus();
  return Set(id, vectors);
}

Status PointIndex::Put(size_t field_number, const PointId& id, VectorView vector) {
  const uint32_t hash = IdTable::HashOf(id);
  VECTRON_ASSIGN_OR_RETURN(const uint64_t label, LabelFor(id, hash));
  return Replace(field_number, hash, kNoSlot, label, vector, nullptr);
}

Status PointIndex::Relocate(size_t field_number, const PointId& id, VectorView vector,
                            SlotObserver* observer) {
  const uint32_t hash = IdTable::HashOf(id);
  const Slot old = FindSlot(fields_[field_number], id, hash);
  if (old == kNoSlot) return OkStatus();
  return Replace(field_number, hash, old, fields_[field_number].index->Label(old), vector,
                 observer);
}

bool PointIndex::PurgeDeleted(const Snapshot& snapshot) {
  bool is_done = true;
  for (size_t field_number = 0; field_number < fields_.size(); ++field_number) {
    is_done &= fields_[field_number].index->PurgeDeleted(*snapshot.indexes[field_number]);
  }
  return is_done;
}

std::vector<PointId> PointIndex::FragmentedPoints(size_t field_number) {
  std::vector<PointId> ids;
  for (const uint64_t label : fields_[field_number].index->LabelsToRelocate()) {
    ids.push_back(id_pool_->Resolve(label));
  }
  return ids;
}

void PointIndex::Reclaim() {
  if (id_pool_->HasRetired()) id_pool_->Reclaim(epochs_->ReclaimableEpoch());
  for (const VectorField& field : fields_) {
    if (field.stored != nullptr) field.stored->Reclaim(*epochs_);
  }
}

PointIndex::SnapshotPtr PointIndex::TakeSnapshot() {
  SnapshotPtr snapshot(new Snapshot(id_pool_.get(), id_pool_->Freeze()));
  for (const VectorField& field : fields_) snapshot->indexes.push_back(field.index->TakeSnapshot());
  return snapshot;
}

// Orders labels like their PointIds: integers, then strings. An integer id below 2^63 is its own
// label. All other ids are stored in the id pool, have larger labels, and are compared by their
// serialized form (PointId::Key).
bool PointIndex::LabelLess(uint64_t a, uint64_t b) const {
  if (PointIdPool::IsPooledLabel(a) && PointIdPool::IsPooledLabel(b))
    return id_pool_->Key(a) < id_pool_->Key(b);
  return a < b;
}

void PointIndex::SetTieBreakAndCursor(const SearchQuery::Hit* after,
                                      index::SearchOptions* options) const {
  options->label_less = [this](uint64_t a, uint64_t b) { return LabelLess(a, b); };
  if (after == nullptr) return;
  // Compare ids, because the `after` point may have been deleted and then has no label.
  options->after = {.score = after->score, .is_label_after = [this, after](uint64_t label) {
                      return after->id < id_pool_->Resolve(label);
                    }};
}

StatusOr<std::vector<PointIndex::Neighbor>> PointIndex::Search(
    size_t field_number, VectorView query, index::SearchOptions options,
    const SearchQuery::Hit* after) const {
  const VectorFieldIndex& index = *fields_[field_number].index;
  SetTieBreakAndCursor(after, &options);
  VECTRON_ASSIGN_OR_RETURN(std::vector<index::Hit> hits, index.Search(query, options));
  if (HasDuplicates(hits)) {
    // Rare. Search again with a larger k so that enough distinct hits remain.
    const uint32_t k = options.k;
    options.k = k * 2;
    VECTRON_ASSIGN_OR_RETURN(hits, index.Search(query, options));
    RemoveDuplicates(&hits);
    if (hits.size() > k) hits.resize(k);
  }
  std::vector<Neighbor> neighbors;
  neighbors.reserve(hits.size());
  const Metric metric = schema_.vector(field_number).metric;
  for (const index::Hit& hit : hits) {
    neighbors.push_back({id_pool_->Resolve(hit.label), index::ScoreOf(metric, hit.distance)});
  }
  return neighbors;
}

StatusOr<std::vector<PointIndex::Neighbor>> PointIndex::SearchByExamples(
    size_t field_number, const SearchQuery& query, index::SearchOptions options) const {
  SetTieBreakAndCursor(query.after.has_value() ? &*query.after : nullptr, &options);
  VECTRON_ASSIGN_OR_RETURN(const std::vector<index::ScoredHit> hits,
                           fields_[field_number].index->SearchByExamples(query, options));
  std::vector<Neighbor> neighbors;
  neighbors.reserve(hits.size());
  for (const index::ScoredHit& hit : hits) {
    neighbors.push_back({id_pool_->Resolve(hit.label), hit.score});
  }
  return neighbors;
}

CheckpointPolicy::IndexCounts PointIndex::Counts() const {
  CheckpointPolicy::IndexCounts counts;
  counts.change_count = change_count_.load(std::memory_order_relaxed);
  for (const VectorField& field : fields_) {
    const index::IndexStats stats = field.index->Stats();
    counts.vector_count += stats.live_count;
    counts.unindexed_vector_count += stats.unindexed_vector_count;
  }
  return counts;
}

uint64_t PointIndex::MemoryBytes() const {
  uint64_t bytes = 0;
  for (const VectorField& field : fields_) bytes += field.index->Stats().memory_bytes;
  return bytes;
}

bool PointIndex::DoBackgroundWork(size_t count_max) {
  bool made_progress = false;
  for (VectorField& field : fields_) {
    made_progress = field.index->DoBackgroundWork(count_max) || made_progress;
  }
  if (const auto current_rebuild = rebuild())
    made_progress |= current_rebuild->field.index->DoBackgroundWork(count_max);
  return made_progress;
}

StatusOr<std::vector<std::string>> PointIndex::WriteFiles(const Snapshot& snapshot,
                                                          const std::string& dir,
                                                          uint64_t bytes_per_second_max) const {
  std::vector<std::string> files;
  for (size_t field_number = 0; field_number < fields_.size(); ++field_number) {
    files.push_back(IndexFileName(field_number, schema_));
    VECTRON_RETURN_IF_ERROR(fields_[field_number].index->WriteCheckpoint(
        *snapshot.indexes[field_number], dir + "/" + files.back(), bytes_per_second_max));
  }
  files.emplace_back(kIdsFile);
  VECTRON_RETURN_IF_ERROR(WriteFileAtomically(
      dir + "/" + files.back(),
      WrapWithChecksum(kIdsMagic, kIdsFormat, id_pool_->Serialize(snapshot.frozen_unit_count))));
  return files;
}

}  // namespace vectron::shard
