#pragma once

#include <absl/container/node_hash_map.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <roaring/roaring.hh>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/error.h"
#include "base/string_map.h"
#include "index/memory/slab_array.h"
#include "index/vector_index.h"
#include "model/data_ops.h"
#include "model/payload/filter.h"
#include "model/payload/predicate.h"
#include "shard/fields/column.h"
#include "shard/fields/fair_shared_mutex.h"
#include "shard/id_table.h"
#include "shard/point_index.h"
#include "shard/record.h"
#include "shard/schema.h"
#include "shard/store.h"

namespace vectron::shard {

// Adapts a stored point for filter evaluation. All arguments must outlive the result.
FilterInput FilterInputOf(const PointId& id, const RecordView& record, const Schema& schema);

// The in-memory payload indexes of a whole shard or of one tenant in it, used to evaluate filters.
// The first filtered read creates this object, and every later write updates it. It holds one
// Column for each payload field that filters use. A Column is the index of one field, which is
// identified by its path, such as "a.b".
//
// The indexes are multi-versioned. Each write of a point creates a new, immutable version of the
// point. Version numbers are unique within this object. A filter is evaluated against a ReadView,
// so it sees a consistent state without blocking writes.
//
// Thread safety: "writer" methods must be called by one thread at a time, with no other write to
// the shard in progress. Other methods may run concurrently on any thread.
class PayloadIndexes final : public PointIndex::SlotObserver {
 public:
  using VersionSet = Column::VersionSet;

  // A consistent view of the shard between two writes.
  struct ReadView {
    VersionSet visible;
    uint32_t end = 0;  // Versions from this number on were written after the view.
    std::unique_ptr<storage::Snapshot> store;
    LogIndex applied;
    // For each id set (a stored, named set of point ids) that the filter uses, the versions of the
    // points in it. Filled only by NewViewWithIdSets.
    StringMap<std::shared_ptr<const VersionSet>> id_sets = {};
    std::vector<VersionSet> slots = {};  // Only for a tenant: its slots in each vector field.
  };
  using ReadViewPtr = std::shared_ptr<const ReadView>;
  // Columns under construction. Each AdvanceBuild call adds the versions up to a newer read view.
  class PendingColumns;

  // A column that outgrows `memory` (null means unlimited) is dropped, and filters on its path scan
  // the payloads instead. All pointers must outlive this object. If `tenant` is empty, the
  // indexes are for the whole shard.
  PayloadIndexes(const Store* store, const MemoryLimit* memory, const Clock* clock,
                 std::string tenant = {})
      : store_(*store), memory_(memory), clock_(*clock), tenant_(std::move(tenant)) {}

  // --- writer ---

  // Assigns a version number to every stored point. Call once, before any other method.
  Status AssignInitialVersions(const PointIndex& index);
  // Adds a new version of the point. The caller must then add the point's vectors to PointIndex
  // with this object as the observer, so that OnSlotAssigned learns each vector's slot (its
  // position in the vector index).
  void Put(const PointId& id, std::string_view payload);
  void Remove(const PointId& id);
  // Records that the point most recently passed to Put occupies `slot` in the index of vector field
  // `field_number`.
  void OnSlotAssigned(size_t field_number, index::Slot slot) override;
  // Returns true if obsolete versions dominate and the indexes should be rebuilt.
  bool IsStale() const;
  // Creates a view of the current state and publishes it, so that PublishedView() returns it.
  ReadViewPtr PublishView(LogIndex applied);
  // Creates a view for a single read, without publishing it. See ReadView::id_sets.
  ReadViewPtr NewViewWithIdSets(StringMap<std::shared_ptr<const VersionSet>> id_sets,
                                LogIndex applied) const;
  // Call after each batch of writes. Discards the published view. If PublishedView() was called
  // since the previous batch, also publishes a new view.
  void EndWriteBatch(LogIndex applied);
  // Installs columns that have caught up with the current state. They then serve filters and are
  // updated by every write.
  void FinishBuild(PendingColumns pending);
  // Version numbers are in [1, VersionsEnd()).
  uint32_t VersionsEnd() const { return static_cast<uint32_t>(ids_.size()); }
  const PointId& IdOf(uint32_t version) const { return ids_[version]; }
  // Returns the previous version of the same point, or 0 if there is none.
  uint32_t VersionBefore(uint32_t version) const { return previous_version_[version]; }
  // Returns the point's latest version, even if that is a delete, or 0 if the id is unknown.
  uint32_t LatestVersionOf(const PointId& id) const;

  // --- any thread ---

  // Returns the published view, which reflects the last completed write batch. Returns null if no
  // view is published; the caller can then create one with the writer method PublishView.
  ReadViewPtr PublishedView() const;
  // Discards the published view if it is older than `index`, because it keeps the data that was
  // deleted since then on disk.
  void DiscardViewBefore(LogIndex index);
  // The number of versions that are neither deleted nor overwritten.
  uint64_t CountPoints() const;
  // Returns the versions in `selected` that are neither deleted nor overwritten by now.
  VersionSet StillCurrent(const VersionSet& selected) const;
  // Returns true if a read at `view` needs no further column to be built. The read evaluates
  // `filter` and, unless `path` is null, sorts or aggregates by the field `path`.
  bool HasRequiredColumns(const Filter& filter, const PayloadPath* path,
                          const ReadView& view) const;
  // Replaces the set of declared fields, which are those for which the user has created a payload
  // index. The new set is passed as a filter with a condition on each field. The number of columns
  // is limited, but declared fields do not count toward the limit. Drops the columns of fields that
  // are no longer declared. Must not be called while a PendingColumns exists.
  void Declare(const Filter& filter);
  // Returns true if the declared fields are exactly those that `filter` uses.
  bool IsDeclared(const Filter& filter) const;
  // An estimate of the memory of the declared fields' columns. The other columns are only a cache.
  uint64_t declared_bytes() const { return declared_bytes_.load(std::memory_order_relaxed); }
  // Number of payloads read so far by the column build in progress.
  uint64_t scanned_count() const { return scanned_count_.load(std::memory_order_relaxed); }
  // Starts building the columns that `filter` and `path` need and that do not exist yet.
  PendingColumns BeginBuild(const Filter& filter, const PayloadPath* path) const;
  // Adds the versions written up to `view` to `pending`. The first call scans all payloads.
  Status AdvanceBuild(const ReadView& view, PendingColumns* pending) const;

  // Returns the versions that match the filter. Fails on a storage error or if the current
  // request's work or memory budget (base/budget.h) runs out.
  StatusOr<VersionSet> Select(const Filter& filter, const ReadView& view) const;
  // `selected` is a result of Select. Returns true if the point version that occupies `slot` is in
  // `selected` or is newer than the view.
  bool IsSlotSelectedOrNewer(const VersionSet& selected, const ReadView& view, size_t field_number,
                             index::Slot slot) const {
    const uint32_t number = version_by_slot_[field_number][slot].load(std::memory_order_acquire);
    return number == 0 || number >= view.end || selected.contains(number);
  }
  // Returns true if the slot's version is in `selected`.
  bool IsSlotSelected(const VersionSet& selected, size_t field_number, index::Slot slot) const {
    return selected.contains(version_by_slot_[field_number][slot].load(std::memory_order_acquire));
  }
  // Returns a bitmap of the slots (not version numbers) of the selected versions. Returns nullopt
  // if so many are selected that it is faster to call IsSlotSelectedOrNewer for each slot that a
  // search visits. The indexes of a tenant always return a bitmap, and do not support that call or
  // IsSlotSelected.
  std::optional<VersionSet> SlotsOf(const VersionSet& selected, const ReadView& view,
                                    size_t field_number) const;
  // Returns up to `count_max` points whose selected version has since been overwritten.
  std::vector<PointId> OverwrittenPoints(const VersionSet& selected, size_t count_max) const;
  // Returns the first `count_max` selected points in id order, starting at `from`.
  std::vector<PointId> PointsOf(const VersionSet& selected, const std::optional<PointId>& from,
                                size_t count_max) const;

  // Counts the selected points per value at a path. A point counts once for each distinct value.
  // Returns RESPONSE_TOO_LARGE if the result exceeds `bytes_max`.
  StatusOr<AggregationResult> Aggregate(const FieldAggregation& aggregation,
                                        const VersionSet& selected, const ReadView& view,
                                        size_t bytes_max) const;
  struct OrderedPoint {
    OrderValue value;
    PointId id;
  };
  // Returns the first `count_max` points ordered by the numbers and datetimes at a path, with ties
  // broken by id.
  StatusOr<std::vector<OrderedPoint>> SortPoints(const OrderBy& order, const VersionSet& selected,
                                                 const ReadView& view, size_t count_max) const;
  // Like SortPoints, but orders by a pseudorandom function of `seed` and the id.
  StatusOr<std::vector<OrderedPoint>> Sample(uint64_t seed, const VersionSet& selected,
                                             size_t count_max) const;

 private:
  struct PathColumn {
    PayloadPath path;
    Column column;
    // The column is complete only for views with `end` >= `since`.
    uint32_t since = 0;
    GrowthGuard guard;
  };
  using Columns = absl::node_hash_map<std::string, PathColumn>;  // Keyed by path.

  // Calls visit(id, payload) for each point in `snapshot`, or in the current state if it is null.
  template <typename Visit>
  Status ForEachPayload(const storage::Snapshot* snapshot, Visit&& visit) const;
  // Adds a version to all `columns`. Erases the columns that cannot grow and appends their paths to
  // `dropped`.
  static void AddToColumns(PayloadValue payload, uint32_t number, Columns* columns,
                           std::vector<std::string>* dropped);
  // Requires an exclusive lock on `mutex_`.
  void MarkOversized(const std::vector<std::string>& paths);
  // Call after `columns_` has changed. Requires `mutex_`.
  void UpdateDeclaredBytes();
  // Allocates the point's next version number and hides its previous version.
  uint32_t NewVersion(const PointId& id);
  // Returns the point's version as of `view`, or 0 if it had none.
  uint32_t VersionAt(const PointId& id, const ReadView& view) const;

  // Calls visit(number, id, record) with the stored record of each of these versions.
  template <typename Visit>
  Status ForEachRecord(const VersionSet& numbers, const ReadView& view, Visit&& visit) const;
  // Returns false if a column for `path` recently did not fit in memory, or if adding it to
  // `columns_` and `building` would exceed the limit on the number of columns. Requires `mutex_`.
  bool CanHaveColumn(const std::string& path, const Columns& building) const;
  // Returns the path's column if it is complete for `view`, otherwise null.
  const Column* ColumnAt(const std::string& path, const ReadView& view) const;
  // Calls use(column) with `mutex_` held. The column is either the shared one for `path` or a
  // temporary one built from `selected`.
  template <typename Use>
  Status WithColumn(const PayloadPath& path, const VersionSet& selected, const ReadView& view,
                    Use&& use) const;

  // Returns the versions in `candidates` that match.
  StatusOr<VersionSet> Find(const Filter& filter, VersionSet candidates,
                            const ReadView& view) const;
  StatusOr<VersionSet> Find(const Condition& condition, const VersionSet& candidates,
                            const ReadView& view) const;
  // Evaluates the condition using only the indexes. Returns nullopt if they are insufficient.
  std::optional<VersionSet> FindInColumns(const Condition& condition, const ReadView& view) const;
  VersionSet FindIds(const HasId& has_id, const ReadView& view) const;  // Requires `mutex_`.
  StatusOr<VersionSet> FindSlice(const Slice& slice, const VersionSet& candidates) const;
  // Evaluates the condition by reading each payload.
  StatusOr<VersionSet> FindInPayloads(const Condition& condition, const VersionSet& candidates,
                                      const ReadView& view) const;

  const Store& store_;
  const MemoryLimit* const memory_;
  const Clock& clock_;
  const std::string tenant_;

  // Readers hold a shared lock while they use a column. The writer holds it exclusively for
  // updates.
  mutable FairSharedMutex mutex_;
  Columns columns_;
  StringSet declared_;
  StringMap<TimePoint> oversized_;  // Path -> earliest time to retry building its column.
  mutable std::atomic<uint64_t> scanned_count_{0};

  std::atomic<uint64_t> declared_bytes_{0};
  // For each vector field, the versions that have a vector in that field.
  std::vector<VersionSet> versions_with_vector_;
  // Maps each point id, even of a deleted point, to its latest version number. IdTable calls its
  // values slots, but here they are version numbers.
  IdTable latest_versions_;
  // Indexed by version number, from 1: the point's id and its previous version (0 if none).
  std::deque<PointId> ids_{PointId()};
  std::vector<uint32_t> previous_version_{0};
  VersionSet visible_;

  // [vector field][slot] -> version, or 0 if not yet assigned. Modified by the writer and read
  // without a lock.
  std::vector<index::TypedSlabArray<std::atomic<uint32_t>>> version_by_slot_;
  std::vector<std::vector<index::Slot>> slot_by_version_;  // [vector field][version] -> slot.
  uint32_t last_put_version_ = 0;
  std::vector<VersionSet> tenant_slots_;  // See ReadView::slots. It replaces `version_by_slot_`.

  mutable Mutex view_mutex_;
  ReadViewPtr latest_view_ ABSL_GUARDED_BY(view_mutex_);
  // True if PublishedView() was called since the last EndWriteBatch.
  mutable bool is_view_requested_ ABSL_GUARDED_BY(view_mutex_) = false;
};

class PayloadIndexes::PendingColumns {
 public:
  // Versions from this number on have not been added yet.
  uint32_t end() const { return end_; }

 private:
  friend class PayloadIndexes;

  Columns columns_;
  std::vector<std::string> oversized_;  // Paths dropped for lack of memory.
  uint32_t end_ = 0;
};

template <typename Visit>
Status PayloadIndexes::ForEachRecord(const VersionSet& numbers, const ReadView& view,
                                     Visit&& visit) const {
  std::vector<std::pair<uint32_t, PointId>> points;
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(numbers.cardinality() * work::kStep));
  {
    const std::shared_lock lock(mutex_);
    for (const uint32_t number : numbers) points.emplace_back(number, ids_[number]);
  }
  std::vector<std::string> keys;
  for (size_t first = 0; first < points.size(); first += kRecordsPerRead) {
    const size_t count = std::min(kRecordsPerRead, points.size() - first);
    keys.clear();
    for (size_t i = first; i < first + count; ++i) keys.push_back(points[i].second.Key());
    VECTRON_ASSIGN_OR_RETURN(const auto records, store_.ReadRecords(keys, view.store.get()));
    for (size_t i = 0; i < count; ++i) {
      if (!records[i].has_value()) continue;
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kRecord + records[i]->size()));
      VECTRON_ASSIGN_OR_RETURN(const RecordView record, DecodeRecord(*records[i]));
      const auto& [number, id] = points[first + i];
      VECTRON_RETURN_IF_ERROR(visit(number, id, record));
    }
  }
  return OkStatus();
}

}  // namespace vectron::shard
