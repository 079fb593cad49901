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

#include "common/budget.h"
#include "common/data_ops.h"
#include "common/error.h"
#include "common/payload/filter.h"
#include "common/payload/value_test.h"
#include "common/string_map.h"
#include "index/memory/slab_array.h"
#include "index/vector_index.h"
#include "shard/fields/column.h"
#include "shard/fields/fair_shared_mutex.h"
#include "shard/id_table.h"
#include "shard/point_index.h"
#include "shard/record.h"
#include "shard/schema.h"
#include "shard/store.h"

namespace vectron::shard {

// A stored point, as a filter sees it. All three must outlive it.
FilterSubject SubjectOf(const PointId& id, const RecordView& record, const Schema& schema);

// What the payloads of a shard's points say, in memory and by value: filters are answered from it.
// It is made when the first filter comes, with a column for each path that one looks at, and
// follows every write from then on.
//
// Every version of a point has a number of its own, under which nothing ever changes. So a filter
// is answered as of one moment, whatever is written meanwhile, without holding anybody up.
//
// Thread-safety: "writer" calls come from one thread at a time, with no other write to the shard
// under way. The rest may run beside them on any thread.
class FieldColumns final : public PointIndex::SlotObserver {
 public:
  using Numbers = Column::Numbers;

  // The shard between two writes: a filter answers for it.
  struct Moment {
    Numbers visible;
    uint32_t end = 0;  // numbers from here on are of versions that came later
    std::unique_ptr<storage::Snapshot> store;
    LogIndex applied;
    StringMap<std::shared_ptr<const Numbers>> id_sets = {};  // of NowWith
  };
  using MomentPtr = std::shared_ptr<const Moment>;
  // Columns that are being made, from the payloads of one moment after the other.
  class Draft;

  // A column that outgrows `memory` (null: no limit) is dropped, and filters on its path read the
  // payloads instead. All three arguments outlive this object.
  FieldColumns(const Store* store, const MemoryLimit* memory, const Clock* clock)
      : store_(*store), memory_(memory), clock_(*clock) {}

  // --- writer ---

  // Numbers all points there are. Once, before anything else.
  Status NumberAll(const PointIndex& index);
  // A new version of the point, whose vectors the index has or is about to get, with this as the
  // observer.
  void Put(const PointId& id, std::string_view payload);
  void Remove(const PointId& id);
  // Of the vector in this slot, which belongs to the point that was Put last.
  void OnSlot(size_t vector, index::Slot slot) override;
  // Most of it is about versions that are gone: it should be made anew.
  bool IsStale() const;
  // The present moment, which is Latest() from now on.
  MomentPtr Now(LogIndex applied);
  // The same, which only one read looks at: by name, the versions whose ids are in stored sets.
  MomentPtr NowWith(StringMap<std::shared_ptr<const Numbers>> id_sets, LogIndex applied) const;
  // After some writes: now is another moment. It costs little while nobody asks for any.
  void EndWrites(LogIndex applied);
  // What was drafted up to this moment is answered from, and follows every write.
  void Adopt(Draft draft);
  // Versions have the numbers from 1 on, before this one.
  uint32_t VersionsEnd() const { return static_cast<uint32_t>(ids_.size()); }
  const PointId& IdOf(uint32_t version) const { return ids_[version]; }
  // The one of the same point before it; 0: it is the first.
  uint32_t VersionBefore(uint32_t version) const { return before_[version]; }
  // Of a point that is or was there; 0 for others.
  uint32_t LatestOf(const PointId& id) const;

  // --- any thread ---

  // After the last writes that have ended; null if nobody has asked since: Now() has it then.
  MomentPtr Latest() const;
  // Whether filters are answered from columns at that moment, and what is at `path`, which may be
  // null.
  bool Covers(const Filter& filter, const PayloadPath* path, const Moment& moment) const;
  // The filter's fields are those with a payload index, which get a column however many others have
  // one. Those that had an index before lose theirs. Not while there is a Draft.
  void Declare(const Filter& filter);
  bool IsDeclared(const Filter& filter) const;
  // How many payloads were read for the last Draft, until it is adopted.
  uint64_t drafted_count() const { return drafted_count_.load(std::memory_order_relaxed); }
  // Of the columns that are missing for that.
  Draft Begin(const Filter& filter, const PayloadPath* path) const;
  // Adds what was written up to this moment: the first time, that is everything.
  Status Advance(const Moment& moment, Draft* draft) const;

  // The versions that pass. Errors of the store, and of this thread's budget.
  StatusOr<Numbers> Select(const Filter& filter, const Moment& moment) const;
  // Whether what is in the slot is one of `selected`, or came after the moment.
  bool Passes(const Numbers& selected, const Moment& moment, size_t vector,
              index::Slot slot) const {
    const uint32_t number = slots_[vector][slot].load(std::memory_order_acquire);
    return number == 0 || number >= moment.end || selected.contains(number);
  }
  // Whether what is in the slot is one of `selected`.
  bool Holds(const Numbers& selected, size_t vector, index::Slot slot) const {
    return selected.contains(slots_[vector][slot].load(std::memory_order_acquire));
  }
  // The slots of the versions; nothing where many are selected: Passes answers sooner then.
  std::optional<Numbers> SlotsOf(const Numbers& selected, size_t vector) const;
  // The points of those versions that were replaced by now; `count_max` of them at the most.
  std::vector<PointId> RewrittenOf(const Numbers& selected, size_t count_max) const;
  // The first `count_max` of the points from `from` on, in order.
  std::vector<PointId> PointsOf(const Numbers& selected, const std::optional<PointId>& from,
                                size_t count_max) const;

  // How many of `selected` have what at a path: each counts once for a value. RESPONSE_TOO_LARGE if
  // that takes more than `bytes_max`.
  StatusOr<TallyResult> Tally(const FieldTally& tally, const Numbers& selected,
                              const Moment& moment, size_t bytes_max) const;
  struct Place {
    OrderValue value;
    PointId id;
  };
  // The first `count_max` by the numbers and dates at a path, ties by id.
  StatusOr<std::vector<Place>> InOrder(const OrderBy& order, const Numbers& selected,
                                       const Moment& moment, size_t count_max) const;
  // The same by a number that `seed` and the id make.
  StatusOr<std::vector<Place>> Sample(uint64_t seed, const Numbers& selected,
                                      size_t count_max) const;

 private:
  struct PathColumn {
    PayloadPath path;
    Column column;
    // Of all versions that are visible at a moment that does not end before this.
    uint32_t since = 0;
    GrowthGuard guard;
  };
  using Columns = absl::node_hash_map<std::string, PathColumn>;  // by path

  // Calls visit(id, payload) for each point that was stored at the snapshot; null: now.
  template <typename Visit>
  Status ForEachPayload(const storage::Snapshot* snapshot, Visit&& visit) const;
  // Adds a version to all `columns`. Erases those that it does not fit, and lists their paths.
  static void AddToAll(PayloadValue payload, uint32_t number, Columns* columns,
                       std::vector<std::string>* dropped);
  // `mutex_` is held exclusively.
  void MarkOversized(const std::vector<std::string>& paths);
  // A number for what becomes of the point now.
  uint32_t NewVersion(const PointId& id);
  // As of the moment; 0 if it was not there.
  uint32_t VersionAt(const PointId& id, const Moment& moment) const;

  // Calls visit(number, id, record) for each of these versions, as it is stored.
  template <typename Visit>
  Status ForEachRecord(const Numbers& numbers, const Moment& moment, Visit&& visit) const;
  // Whether a path may get a column, beside those there are and `drafted`. `mutex_` is held.
  bool HasRoom(const std::string& path, const Columns& drafted) const;
  // The column of a path, if it has all versions of the moment.
  const Column* ColumnAt(const std::string& path, const Moment& moment) const;
  // use(column) of the values at a path, whose column may be the one that all have or be made of
  // `selected` alone. `mutex_` is held while it runs.
  template <typename Use>
  Status WithColumn(const PayloadPath& path, const Numbers& selected, const Moment& moment,
                    Use&& use) const;

  // Which of `among` the condition holds for.
  StatusOr<Numbers> Find(const Filter& filter, Numbers among, const Moment& moment) const;
  StatusOr<Numbers> Find(const Condition& condition, const Numbers& among,
                         const Moment& moment) const;
  // By what the columns have; nothing if they do not have what it takes.
  std::optional<Numbers> FindInColumns(const Condition& condition, const Moment& moment) const;
  StatusOr<Numbers> FindSlice(const Slice& slice, const Numbers& among) const;
  // By looking at each payload.
  StatusOr<Numbers> FindInPayloads(const Condition& condition, const Numbers& among,
                                   const Moment& moment) const;

  const Store& store_;
  const MemoryLimit* const memory_;
  const Clock& clock_;

  // Held by readers while they look at one column, by the writer while it changes them.
  mutable FairSharedMutex mutex_;
  Columns columns_;
  StringSet declared_;
  StringMap<TimePoint> oversized_;  // by path: when its column may be tried again
  mutable std::atomic<uint64_t> drafted_count_{0};
  std::vector<Numbers> having_;  // by vector: the versions that have it
  IdTable latest_;               // with numbers for slots; deletions have one, too
  // By number, from 1 on: whose version it is, and the one before; 0: there was none.
  std::deque<PointId> ids_{PointId()};
  std::vector<uint32_t> before_{0};
  Numbers visible_;

  // By vector and slot: the version that is there, 0 for none yet. Written by the writer, read
  // without a lock.
  std::vector<index::TypedSlabArray<std::atomic<uint32_t>>> slots_;
  std::vector<std::vector<index::Slot>> slots_of_;  // by vector and version: the other way round
  uint32_t put_number_ = 0;

  mutable Mutex moment_mutex_;
  MomentPtr latest_moment_ ABSL_GUARDED_BY(moment_mutex_);
  // Somebody asked for it since the last writes.
  mutable bool is_moment_wanted_ ABSL_GUARDED_BY(moment_mutex_) = false;
};

class FieldColumns::Draft {
 public:
  // Versions from here on are not in it.
  uint32_t end() const { return end_; }

 private:
  friend class FieldColumns;

  Columns columns_;
  std::vector<std::string> oversized_;  // paths that were given up
  uint32_t end_ = 0;
};

template <typename Visit>
Status FieldColumns::ForEachRecord(const Numbers& numbers, const Moment& moment,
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
    VECTRON_ASSIGN_OR_RETURN(const auto records, store_.ReadRecords(keys, moment.store.get()));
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
