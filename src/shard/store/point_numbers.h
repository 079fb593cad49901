#pragma once

#include <absl/functional/function_ref.h>

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "index/common/live_numbers.h"
#include "shard/store/record.h"
#include "shard/store/store.h"

namespace vectron::shard {

// Each write of a point gets the next number (index::Number) of its replica, in the same batch as
// the point. Indexes refer to points only by number, so an index entry never changes. Numbers are
// not replicated: two replicas have the same ones only if one is a snapshot of the other.
//
// The store maps each point's key to its live number and back. It also has a bitmap of the live
// numbers, so that they are known at startup without a scan.

using index::LiveNumbers;
using index::LiveNumbersPtr;
using index::NumberSet;

// One version of a point, as the indexes receive it. It owns nothing.
struct NumberedPoint {
  Number number = 0;
  const PointId* id = nullptr;
  std::string_view key;
  RecordView record;

  // The rest is known only when the write is applied.
  Number previous = 0;                                // The number that it replaces, or 0.
  const std::vector<NamedVector>* vectors = nullptr;  // Null if the write did not change them.
  std::optional<size_t> relocated_field = {};         // See WriteStage::Relocate.
};

// What one write batch does to the numbers.
struct PointChanges {
  std::vector<NumberedPoint> points;  // In ascending order.
  NumberSet dead;
};

// The error for a number whose point the store does not have.
Status MissingRecordError(const Store& store);

// Reads the numbers as of a snapshot, or the current ones. Not thread-safe.
class NumberReader {
 public:
  // `end` is the next number as of `snapshot`. Given that, KeyOf fills the store's cache.
  explicit NumberReader(const Store* store, const storage::Snapshot* snapshot = nullptr,
                        Number end = 0)
      : store_(*store), snapshot_(snapshot), end_(end) {}

  // Returns the number of each point, or 0 if it does not exist.
  StatusOr<std::vector<Number>> Find(std::span<const std::string> keys) const;
  // Returns the key of a live number's point, which is valid until the next call. For a dead
  // number, it returns that or an empty key.
  StatusOr<std::string_view> KeyOf(Number number);
  // Like KeyOf, with one read for all keys that are not cached.
  StatusOr<std::vector<std::string>> KeysOf(std::span<const Number> numbers);
  // `number` must be live.
  StatusOr<PointId> IdOf(Number number);

  StatusOr<LiveNumbers> ReadLive(const StoreState& state) const;

  // These call `visit` for each point until it returns false: in the order of the numbers, and in
  // the order of the keys of `tenant`, or of all tenants if that is empty.
  using Visitor = absl::FunctionRef<bool(Number, std::string_view key)>;
  Status ForEachByNumber(Number begin, Number end, Visitor visit) const;
  Status ForEachByKey(std::string_view tenant, std::string_view from, Visitor visit) const;

 private:
  Status LoadPage(uint64_t page_number);
  // Returns an empty key if the cache cannot tell.
  StatusOr<std::string_view> CachedKeyOf(Number number);

  const Store& store_;
  const storage::Snapshot* const snapshot_;
  const Number end_;
  index::PagePtr page_;  // The keys of some consecutive numbers. May be null.
  uint64_t page_number_ = UINT64_MAX;
  std::string key_;
};

// Adds changes of the numbers to a write batch. Not thread-safe.
class NumberWriter {
 public:
  NumberWriter(const Store* store, storage::WriteBatch* batch, Number* next)
      : store_(*store), batch_(*batch), next_(*next), begin_(*next) {}

  // `previous` is the point's number in the store, or 0.
  void Assign(std::string_view key, Number previous);
  void Remove(std::string_view key, Number previous);
  // Completes the changes, and returns the numbers that have died. Call it once.
  StatusOr<NumberSet> Finish();

 private:
  void Kill(Number number);

  const Store& store_;
  storage::WriteBatch& batch_;
  Number& next_;
  const Number begin_;
  std::vector<Number> dead_;
  std::vector<std::string> assigned_keys_;  // Those of the numbers from `begin_` on.
};

// Counts the vectors of all points. Leaves `next_number` at its default.
StatusOr<PointTotals> MeasurePoints(const Store& store, const storage::Snapshot* snapshot);

// Gives all points of a store that is not in use new numbers, recomputes its totals, and flushes
// it in the current format. It relies on nothing but the points and `next_number`.
Status NumberPointsAfresh(const Store& store);

}  // namespace vectron::shard
