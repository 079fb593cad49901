#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/coverage_mark.h"
#include "base/interruptible_sort.h"
#include "base/logging.h"
#include "index/common/slot_map.h"
#include "index/common/slot_stats.h"
#include "index/index.h"

namespace vectron::index {

// The common part of the indexes that keep their vectors in the slots of an in-memory `Structure`
// (Hnsw or MultivectorSet), and save it whole in one file, the *checkpoint*. The label of a slot is
// the number of its point.
//
// A write that keeps a point's vector only relabels its slot. The same holds while the index
// catches up: a slot whose number has died since the checkpoint is an *orphan*, and a later point
// with the same vector takes it over. So a checkpoint is useful however old it is, even if all
// points have new numbers.
//
// The structure is too large to copy for each read view, so it keeps changing during a search. The
// search corrects for that in two ways. It ignores the numbers that are newer than its view, and it
// reads the points that have died since from the store. Every other point is in the structure
// throughout, under the same number.
template <typename Structure>
class SlotIndex : public Index, private Index::Reader {
 public:
  static VectorConfig RelevantSettings(VectorConfig field) {
    field.index.clear_kind();  // Pinning the kind that serves a field must not rebuild its index.
    return field;
  }

  SlotIndex(std::shared_ptr<IndexContext> context, const SavedIndex& saved)
      : Index(std::move(context), saved),
        policy_(context_->checkpoints, context_->runtime->Now()),
        saved_(saved),
        file_bytes_(saved.files.empty() ? 0 : SizeOf(*saved.files.front())) {}

  Status Load(std::shared_ptr<const FieldVectors> vectors, const LiveNumbers& live) final;
  Status Add(PointReader* point) final;
  Status EndBatch(const NumberSet* dead, const LiveNumbers& live) final;
  void DropDead(const LiveNumbers& live) final;

  ReaderPtr reader() const final {
    return {shared_from_this(), static_cast<const Index::Reader*>(this)};
  }
  IndexStats Stats() const final;
  bool ForgetFilesToMakeSpace(uint64_t free_bytes) final;
  bool IsSaveDue(SaveRule rule) final;
  Status Save(SaveRule rule, const LiveNumbers& live, Mutex& apply_mutex) final;
  SavedIndex saved() const final {
    MutexLock lock(mutex_);
    return saved_;
  }

 protected:
  // Returns the structure that the checkpoint at `path` contains, or an empty one if `path` is
  // null.
  virtual StatusOr<std::unique_ptr<Structure>> Open(std::shared_ptr<const FieldVectors> vectors,
                                                    const std::string* path) = 0;
  // Completes the loading of a checkpoint. After an error, the index is built from the store.
  virtual Status FinishLoad(const FieldVectors&) { return OkStatus(); }

  bool is_loaded() const { return is_loaded_; }
  Structure& structure() const { return *structure_; }
  uint64_t file_bytes() const { return file_bytes_; }
  // Call when the checkpoint has become as outdated as if every vector had changed.
  void MarkAllChanged() { change_count_ += structure_->Stats().live_count; }
  // Deletes the vector in `slot`, unless that is kNoSlot. For the writer.
  void Delete(Slot slot) {
    if (slot == kNoSlot) return;
    structure_->Delete(slot);
    ++change_count_;
  }

 private:
  using Hits = std::vector<ScoredHit>;

  StatusOr<Hits> Search(const SearchQuery& query, const SearchScope& scope,
                        const SearchOptions& options) const final;
  bool ReadsVectorsFromDisk() const final { return !structure_->HasVectorsInMemory(); }
  StatusOr<Hits> SearchStructure(const SearchQuery& query, const SearchOptions& options) const {
    if (!query.examples.has_value())
      return WithScores(settings().metric, structure_->Search(query.vector, options));
    return structure_->SearchByExamples(ExampleQuery(query.vector, *query.examples), options);
  }
  // Returns the score that a search would give to `vector`.
  StatusOr<float> Score(const SearchQuery& query, std::span<const float> vector) const;
  // Puts the points of `scope` that have died since its view in their places among `hits`.
  Status AddDeadPoints(const SearchQuery& query, const SearchScope& scope,
                       const SearchOptions& options, Hits* hits) const;

  static uint64_t SizeOf(const IndexFile& file) {
    std::error_code error;
    const uint64_t bytes = std::filesystem::file_size(file.path(), error);
    return error ? 0 : bytes;
  }
  Status LoadCheckpoint(const std::shared_ptr<const FieldVectors>& vectors, const LiveNumbers& live,
                        const std::string& path);
  void ForgetCheckpoint();
  CheckpointPolicy::IndexCounts Counts() const;
  // Extrapolates from the last checkpoint. Returns 0 if there is none.
  uint64_t EstimateCheckpointBytes() const;

  std::unique_ptr<Structure> structure_;  // The pointer is constant once `is_loaded_` is set.
  std::atomic<bool> is_loaded_{false};
  SlotMap slots_;
  // The fingerprint and slot of each orphan, sorted. The slot becomes kNoSlot when a point takes it
  // over. Only the writer uses this.
  std::vector<std::pair<uint64_t, Slot>> orphans_;
  std::atomic<uint64_t> change_count_{0};  // Counts insertions and deletions.
  std::atomic<uint64_t> relabel_count_{0};
  CheckpointPolicy policy_;

  mutable Mutex mutex_;
  SavedIndex saved_ ABSL_GUARDED_BY(mutex_);
  std::atomic<uint64_t> file_bytes_{0};
};

template <typename Structure>
Status SlotIndex<Structure>::Load(std::shared_ptr<const FieldVectors> vectors,
                                  const LiveNumbers& live) {
  if (is_loaded_) return OkStatus();
  if (const SavedIndex checkpoint = saved(); !checkpoint.files.empty()) {
    const std::string& path = checkpoint.files.front()->path();
    if (const Status loaded = LoadCheckpoint(vectors, live, path); !loaded.ok()) {
      VECTRON_LOG_WARN("ignoring checkpoint {}: {}; rebuilding the index", path, loaded.ToString());
      structure_.reset();
      cursor = 1;
      ForgetCheckpoint();
    }
  }
  if (structure_ == nullptr) {
    VECTRON_ASSIGN_OR_RETURN(structure_, Open(std::move(vectors), nullptr));
  }
  is_loaded_ = true;
  return OkStatus();
}

template <typename Structure>
Status SlotIndex<Structure>::LoadCheckpoint(const std::shared_ptr<const FieldVectors>& vectors,
                                            const LiveNumbers& live, const std::string& path) {
  VECTRON_ASSIGN_OR_RETURN(structure_, Open(vectors, &path));
  policy_.SetCheckpoint(Counts(), context_->runtime->Now());
  VECTRON_RETURN_IF_ERROR(FinishLoad(*vectors));

  std::vector<std::pair<Number, Slot>> labeled;
  structure_->ForEachLive([&](Slot slot, uint64_t label) { labeled.emplace_back(label, slot); });
  if (!std::is_sorted(labeled.begin(), labeled.end())) std::sort(labeled.begin(), labeled.end());
  Number previous = 0;
  for (const auto& [number, slot] : labeled) {
    if (std::exchange(previous, number) != number && number < cursor && live.Contains(number)) {
      slots_.Add(number, slot);
    } else {
      orphans_.emplace_back(structure_->FingerprintOf(slot), slot);
    }
  }
  std::sort(orphans_.begin(), orphans_.end());
  return OkStatus();
}

template <typename Structure>
Status SlotIndex<Structure>::Add(PointReader* point) {
  using Change = PointReader::VectorChange;
  const size_t field_number = definition().field_number();
  if (!point->HasVector(field_number)) return OkStatus();
  const Number number = point->number();
  const Change change = point->ChangeOf(field_number);
  const Slot previous = slots_.Take(point->previous_number());
  const bool may_keep = previous != kNoSlot && change != Change::kRelocated;
  Slot slot = may_keep && change == Change::kUnchanged ? previous : kNoSlot;
  if (slot == kNoSlot) {
    VECTRON_ASSIGN_OR_RETURN(const NamedVector* vector, point->Vector(field_number));
    const uint64_t fingerprint = may_keep || !orphans_.empty() ? Fingerprint(vector->values) : 0;
    if (may_keep && structure_->FingerprintOf(previous) == fingerprint) slot = previous;
    // Taking the last orphan with this fingerprint keeps the list sorted.
    const auto after =
        std::lower_bound(orphans_.begin(), orphans_.end(), std::pair(fingerprint, kNoSlot));
    if (after != orphans_.begin() && (after - 1)->first == fingerprint) {
      slot = std::exchange((after - 1)->second, kNoSlot);
      CoverageMark("slot_adopted");
    }
    if (slot == kNoSlot) {
      VECTRON_ASSIGN_OR_RETURN(slot, structure_->Put(vector->values, number));
      ++change_count_;
      slots_.Add(number, slot);
      if (previous != kNoSlot) structure_->Delete(previous);
      return OkStatus();
    }
  }
  ++relabel_count_;
  structure_->Relabel(slot, number);
  slots_.Add(number, slot);
  return OkStatus();
}

template <typename Structure>
Status SlotIndex<Structure>::EndBatch(const NumberSet* dead, const LiveNumbers&) {
  if (dead == nullptr) return OkStatus();
  for (NumberSet::Cursor it(dead); it.valid(); it.Next()) Delete(slots_.Take(it.number()));
  return OkStatus();
}

template <typename Structure>
void SlotIndex<Structure>::DropDead(const LiveNumbers& live) {
  for (const auto& [fingerprint, slot] : std::exchange(orphans_, {})) Delete(slot);
  std::vector<Number> dead;
  structure_->ForEachLive([&](Slot, uint64_t label) {
    if (!live.Contains(label)) dead.push_back(label);
  });
  for (const Number number : dead) Delete(slots_.Take(number));
}

template <typename Structure>
StatusOr<std::vector<ScoredHit>> SlotIndex<Structure>::Search(const SearchQuery& query,
                                                              const SearchScope& scope,
                                                              const SearchOptions& options) const {
  const auto search_selected = [&] {
    SearchOptions filtered = options;
    filtered.filter_count = scope.selected->size();
    // Listing the slots takes time in proportion to the matches. If there are many, it is faster
    // for a graph search to test each node that it visits. A tenant's scan must not visit all
    // nodes.
    constexpr uint64_t kListedFractionDivisor = 3;
    std::optional<Roaring> slots;
    if (Structure::kAllowsLabelInFilter && (scope.tenant.empty() || !options.exact) &&
        *filtered.filter_count * kListedFractionDivisor > scope.point_count) {
      filtered.filter = [selected = scope.selected, structure = structure_.get()](Slot slot) {
        return selected->Contains(structure->Label(slot));
      };
    } else {
      filtered.filter_slots = &slots.emplace(slots_.SlotsOf(*scope.selected)).roaring;
    }
    return SearchStructure(query, filtered);
  };
  VECTRON_ASSIGN_OR_RETURN(
      Hits hits, scope.selected != nullptr ? search_selected() : SearchStructure(query, options));
  VECTRON_RETURN_IF_ERROR(AddDeadPoints(query, scope, options, &hits));
  return hits;
}

template <typename Structure>
StatusOr<float> SlotIndex<Structure>::Score(const SearchQuery& query,
                                            std::span<const float> vector) const {
  const auto distance_to = [&](std::span<const float> other) -> StatusOr<float> {
    return structure_->Distance(other, vector);
  };
  if (!query.examples.has_value()) {
    VECTRON_ASSIGN_OR_RETURN(const float distance, distance_to(query.vector));
    return ScoreOf(settings().metric, distance);
  }
  const ExampleQuery examples(query.vector, *query.examples);
  std::vector<float> distances;
  for (const std::span<const float> example : examples.vectors()) {
    VECTRON_ASSIGN_OR_RETURN(distances.emplace_back(), distance_to(example));
  }
  return examples.Score(settings().metric, distances);
}

template <typename Structure>
Status SlotIndex<Structure>::AddDeadPoints(const SearchQuery& query, const SearchScope& scope,
                                           const SearchOptions& options, Hits* hits) const {
  const LiveNumbersPtr newest = scope.newest_live();
  if (newest.get() == scope.live) return OkStatus();
  NumberSet dead = scope.live->Without(*newest);
  if (scope.selected != nullptr) dead &= *scope.selected;
  std::erase_if(*hits, [&](const ScoredHit& hit) {
    return hit.label >= scope.live->end() || dead.Contains(hit.label);
  });
  // A query by examples always ranks higher scores first, as kDot does.
  const Metric order = query.examples.has_value() ? Metric::kDot : settings().metric;
  const auto is_before = [&](const ScoredHit& a, const ScoredHit& b) {
    return a.score != b.score ? IsBetterScore(order, a.score, b.score)
                              : options.label_less(a.label, b.label);
  };
  const auto trim = [&] {
    if (!InterruptibleSort(hits, is_before, options.k)) return CheckBudget();
    hits->resize(std::min<size_t>(hits->size(), options.k));
    return OkStatus();
  };
  const size_t example_count =
      query.examples ? query.examples->positives.size() + query.examples->negatives.size() : 0;
  const std::optional<SearchOptions::After>& after = options.after;
  for (NumberSet::Cursor it(&dead); it.valid(); it.Next()) {
    VECTRON_ASSIGN_OR_RETURN(const auto vector, scope.vectors->ReadOne(it.number()));
    if (!vector.has_value()) continue;
    VECTRON_RETURN_IF_ERROR(
        ChargeWorkOrFail(work::kRecord + (1 + example_count) * work::DistanceCost(vector->size())));
    VECTRON_ASSIGN_OR_RETURN(const float score, Score(query, *vector));
    const bool is_after =
        !after.has_value() || (score == after->score ? after->is_label_after(it.number())
                                                     : IsBetterScore(order, after->score, score));
    if (is_after) hits->push_back({it.number(), score});
    if (hits->size() / 2 > options.k) VECTRON_RETURN_IF_ERROR(trim());
  }
  return dead.empty() ? OkStatus() : trim();
}

template <typename Structure>
IndexStats SlotIndex<Structure>::Stats() const {
  if (!is_loaded_) return {.disk_bytes = file_bytes_};
  const SlotStats stats = structure_->Stats();
  return {.memory_bytes = stats.memory_bytes + slots_.memory_bytes(),
          .disk_bytes = file_bytes_,
          .unindexed_count = stats.unindexed_vector_count,
          .has_many_deleted = stats.deleted_count > stats.live_count / 8};
}

template <typename Structure>
CheckpointPolicy::IndexCounts SlotIndex<Structure>::Counts() const {
  const SlotStats stats = structure_->Stats();
  // A start repeats this many relabelings in the time of one insertion.
  constexpr uint64_t kRelabelsPerChange = 32;
  return {stats.live_count, change_count_ + relabel_count_ / kRelabelsPerChange,
          stats.unindexed_vector_count};
}

template <typename Structure>
bool SlotIndex<Structure>::IsSaveDue(SaveRule rule) {
  if (!is_current) return false;
  if (rule == SaveRule::kErase) return !saved().files.empty();
  if (rule == SaveRule::kAtShutdown) return policy_.IsWorthwhileAtShutdown(Counts());
  return rule == SaveRule::kIfDue ? policy_.IsDue(Counts(), context_->runtime->Now())
                                  : policy_.IsWorthwhile(Counts());
}

template <typename Structure>
uint64_t SlotIndex<Structure>::EstimateCheckpointBytes() const {
  const auto previous_count = static_cast<double>(policy_.CheckpointVectorCount());
  if (previous_count == 0) return 0;
  return static_cast<uint64_t>(static_cast<double>(file_bytes_) / previous_count *
                               static_cast<double>(Counts().vector_count));
}

template <typename Structure>
bool SlotIndex<Structure>::ForgetFilesToMakeSpace(uint64_t free_bytes) {
  const uint64_t bytes = EstimateCheckpointBytes();
  // The extra quarter is a margin for the Raft log.
  if (free_bytes >= bytes / 4 * 5 || free_bytes + file_bytes_ < bytes) return false;
  ForgetCheckpoint();
  return true;
}

template <typename Structure>
void SlotIndex<Structure>::ForgetCheckpoint() {
  policy_.ClearCheckpoint();
  file_bytes_ = 0;
  MutexLock lock(mutex_);
  saved_ = {definition()};
}

template <typename Structure>
Status SlotIndex<Structure>::Save(SaveRule, const LiveNumbers&, Mutex& apply_mutex) {
  // The estimate alone is too high if the previous index was tiny.
  VECTRON_ASSIGN_OR_RETURN(
      const IndexFilePtr file,
      context_->NewFile(".vectors", std::min(EstimateCheckpointBytes(), file_bytes_.load())));
  std::unique_ptr<SlotSnapshot> snapshot;
  CheckpointPolicy::IndexCounts counts;
  SavedIndex saved{definition(), {}, 0, {file}};
  {
    MutexLock lock(apply_mutex);
    if (!is_current) return OkStatus();
    snapshot = structure_->TakeSnapshot();
    counts = Counts();
    saved.cursor = cursor;
  }
  VECTRON_RETURN_IF_ERROR(structure_->WriteCheckpoint(*snapshot, file->path(),
                                                      context_->checkpoint_bytes_per_second_max));
  policy_.SetCheckpoint(counts, context_->runtime->Now());
  file_bytes_ = SizeOf(*file);
  MutexLock lock(mutex_);
  std::swap(saved_, saved);
  return OkStatus();
}

}  // namespace vectron::index
