#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <iterator>
#include <limits>
#include <mutex>
#include <utility>

#include "base/random.h"
#include "model/payload/order.h"
#include "model/payload/uuid.h"
#include "shard/fields/payload_indexes.h"

// Value-based queries on PayloadIndexes: facet counts, ordering by a field, and sampling.

namespace vectron::shard {
namespace {

// Reading one payload takes about as long as scanning this many column values.
constexpr size_t kValuesPerPayload = 64;

// Collects the most frequent values.
class FrequentValues {
 public:
  using Counted = std::pair<AggregationValue, uint64_t>;

  // A `limit` of 0 keeps all values.
  FrequentValues(uint32_t limit, size_t bytes_max) : limit_(limit), bytes_max_(bytes_max) {}

  template <typename Value>
  Status Add(const Value& value, uint64_t count) {
    if (count == 0) return OkStatus();
    const bool is_full = limit_ != 0 && kept_.size() == limit_;
    // Most values are less frequent than those kept, so avoid copying them.
    if (is_full && count < kept_.front().second) return OkStatus();
    Counted counted(AggregationValue(value), count);
    if (is_full) {
      if (!IsBefore(counted, kept_.front())) return OkStatus();
      std::pop_heap(kept_.begin(), kept_.end(), IsBefore);
      bytes_ -= BytesOf(kept_.back());
      kept_.pop_back();
    }
    bytes_ += BytesOf(counted);
    if (bytes_ > bytes_max_) {
      return MakeError(Reason::kResponseTooLarge,
                       fmt::format("the field has too many distinct values: their counts exceed {} "
                                   "bytes; use a filter to count fewer points",
                                   bytes_max_));
    }
    kept_.push_back(std::move(counted));
    if (limit_ != 0) std::push_heap(kept_.begin(), kept_.end(), IsBefore);
    return OkStatus();
  }

  // Returns the values most frequent first, with ties broken by value.
  std::vector<Counted> Take() {
    std::sort(kept_.begin(), kept_.end(), IsBefore);
    return std::move(kept_);
  }

 private:
  static bool IsBefore(const Counted& a, const Counted& b) {
    return a.second != b.second ? a.second > b.second : a.first < b.first;
  }
  static size_t BytesOf(const Counted& counted) {
    const auto* const text = std::get_if<std::string>(&counted.first);
    return sizeof(Counted) + (text == nullptr ? 0 : text->size());
  }

  const uint32_t limit_;
  const size_t bytes_max_;
  size_t bytes_ = 0;
  std::vector<Counted> kept_;  // With a limit, a heap with the least frequent value on top.
};

Status CountStrings(const Column& column, const FieldAggregation& aggregation,
                    const Column::VersionSet& selected, FrequentValues* frequent) {
  for (const auto& [text, having] : column.strings()) {
    if (!ChargeWork(work::kLookup)) return CheckBudget();
    const auto uuid = aggregation.merges_uuids ? CanonicalUuidValue(text) : std::nullopt;
    if (uuid.has_value() && column.uuid_variants().contains(*uuid)) continue;  // counted below
    VECTRON_RETURN_IF_ERROR(frequent->Add(text, having.and_cardinality(selected)));
  }
  if (!aggregation.merges_uuids) return OkStatus();
  for (auto [uuid, having] : column.uuid_variants()) {
    if (!ChargeWork(work::kLookup)) return CheckBudget();
    const auto canonical = column.strings().find(uuid);
    if (canonical != column.strings().end()) having |= canonical->second;
    VECTRON_RETURN_IF_ERROR(frequent->Add(uuid, having.and_cardinality(selected)));
  }
  return OkStatus();
}

template <typename Integer>
Status CountIntegers(const OrderedValues<Integer>& values, const Column::VersionSet& selected,
                     FrequentValues* frequent) {
  Integer value = 0;
  uint64_t count = 0;
  Status added;
  values.Ascend(std::numeric_limits<Integer>::min(), [&](Integer next, uint32_t number) {
    if (next != value) added = frequent->Add(value, std::exchange(count, 0));
    value = next;
    if (selected.contains(number)) ++count;
    return added.ok() && ChargeWork(work::kLookup);
  });
  VECTRON_RETURN_IF_ERROR(added);
  VECTRON_RETURN_IF_ERROR(CheckBudget());
  return frequent->Add(value, count);
}

struct Entry {
  OrderValue value;
  uint32_t number = 0;
};

// Appends the first `count_max` selected entries, plus any that tie with the last one.
template <typename Value>
Status TakeFirst(const OrderedValues<Value>& values, const OrderBy& order,
                 const PayloadIndexes::VersionSet& selected, size_t count_max,
                 std::vector<Entry>* entries) {
  size_t count = 0;
  Value last{};
  const auto take = [&](Value value, uint32_t number) {
    if (!ChargeWork(work::kLookup) || (count >= count_max && value != last)) return false;
    if (!selected.contains(number)) return true;
    if (order.start_from.has_value()) {
      const OrderValue& start = *order.start_from;
      const bool is_outside =
          order.is_descending ? IsOrderedBefore(start, value) : IsOrderedBefore(value, start);
      if (is_outside) return true;
    }
    entries->push_back({value, number});
    last = value;
    ++count;
    return true;
  };
  const OrderValue start = order.start_from.value_or(order.is_descending ? HUGE_VAL : -HUGE_VAL);
  const auto from = SaturatingCast<Value>(ToExactNumber(start));
  order.is_descending ? values.Descend(from, take) : values.Ascend(from, take);
  return CheckBudget();
}

}  // namespace

template <typename Use>
Status PayloadIndexes::WithColumn(const PayloadPath& path, const VersionSet& selected,
                                  const ReadView& view, Use&& use) const {
  {
    const std::shared_lock lock(mutex_);
    const Column* const column = ColumnAt(path.ToString(), view);
    if (column != nullptr && selected.cardinality() * kValuesPerPayload >= column->value_count()) {
      return use(*column);
    }
  }
  Column column;
  PayloadParser parser;
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(ForEachRecord(
      selected, view, [&](uint32_t number, const PointId&, const RecordView& record) -> Status {
        VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser.Parse(record.payload));
        GrowthGuard unlimited;  // charged to the request's memory budget instead
        if (!column.Add(payload, path, number, &unlimited)) return CheckBudget();
        return memory.Add(column.value_bytes() - std::min(column.value_bytes(), memory.bytes()));
      }));
  const std::shared_lock lock(mutex_);
  return use(column);
}

StatusOr<AggregationResult> PayloadIndexes::Aggregate(const FieldAggregation& aggregation,
                                                      const VersionSet& selected,
                                                      const ReadView& view,
                                                      size_t bytes_max) const {
  FrequentValues frequent(aggregation.limit, bytes_max);
  const auto count_all = [&](const Column& column) -> Status {
    VECTRON_RETURN_IF_ERROR(CountStrings(column, aggregation, selected, &frequent));
    VECTRON_RETURN_IF_ERROR(CountIntegers(column.integers(), selected, &frequent));
    VECTRON_RETURN_IF_ERROR(CountIntegers(column.large_integers(), selected, &frequent));
    for (const bool truth : {false, true}) {
      const VersionSet& having = column.having(truth);
      VECTRON_RETURN_IF_ERROR(frequent.Add(truth, having.and_cardinality(selected)));
    }
    return OkStatus();
  };
  VECTRON_RETURN_IF_ERROR(WithColumn(aggregation.path, selected, view, count_all));
  AggregationResult result;
  result.point_count = selected.cardinality();
  result.counts = frequent.Take();
  return result;
}

StatusOr<std::vector<PayloadIndexes::OrderedPoint>> PayloadIndexes::InOrder(
    const OrderBy& order, const VersionSet& selected, const ReadView& view,
    size_t count_max) const {
  std::vector<OrderedPoint> ordered;
  const auto put_in_order = [&](const Column& column) -> Status {
    std::vector<Entry> entries;
    MemoryCharge memory;
    const auto is_before = [&](const Entry& a, const Entry& b) {
      const ExactNumber x = ToExactNumber(a.value);
      const ExactNumber y = ToExactNumber(b.value);
      return x != y ? (x < y) != order.is_descending : ids_[a.number] < ids_[b.number];
    };
    const auto merge = [&](const auto& values) -> Status {
      std::vector<Entry> more;
      VECTRON_RETURN_IF_ERROR(TakeFirst(values, order, selected, count_max, &more));
      const auto end = more.begin() + static_cast<ptrdiff_t>(std::min(more.size(), count_max));
      VECTRON_RETURN_IF_ERROR(
          memory.Add(std::min(more.size(), count_max) * (sizeof(Entry) + sizeof(OrderedPoint))));
      std::partial_sort(more.begin(), end, more.end(), is_before);
      const std::vector<Entry> earlier = std::exchange(entries, {});
      std::set_union(earlier.begin(), earlier.end(), more.begin(), end, std::back_inserter(entries),
                     is_before);
      return OkStatus();
    };
    // Doubles first: 2.0 is also among the integers, and the union keeps the earlier entry.
    VECTRON_RETURN_IF_ERROR(merge(column.doubles()));
    VECTRON_RETURN_IF_ERROR(merge(column.integers()));
    VECTRON_RETURN_IF_ERROR(merge(column.large_integers()));
    VECTRON_RETURN_IF_ERROR(merge(column.times()));
    if (entries.size() > count_max) entries.resize(count_max);
    for (const Entry& entry : entries) ordered.push_back({entry.value, ids_[entry.number]});
    return OkStatus();
  };
  VECTRON_RETURN_IF_ERROR(WithColumn(order.path, selected, view, put_in_order));
  return ordered;
}

StatusOr<std::vector<PayloadIndexes::OrderedPoint>> PayloadIndexes::Sample(
    uint64_t seed, const VersionSet& selected, size_t count_max) const {
  std::vector<std::pair<int64_t, uint32_t>> first;  // max-heap
  const std::shared_lock lock(mutex_);
  for (const uint32_t number : selected) {
    if (!ChargeWork(work::kLookup)) return CheckBudget();
    const uint64_t random = Random(seed + ids_[number].RingHash()).Next();
    const std::pair<int64_t, uint32_t> entry(static_cast<int64_t>(random >> 1), number);
    if (first.size() == count_max) {
      if (entry >= first.front()) continue;
      std::pop_heap(first.begin(), first.end());
      first.pop_back();
    }
    first.push_back(entry);
    std::push_heap(first.begin(), first.end());
  }
  std::sort(first.begin(), first.end());
  std::vector<OrderedPoint> ordered;
  ordered.reserve(first.size());
  for (const auto& [random, number] : first) ordered.push_back({random, ids_[number]});
  return ordered;
}

}  // namespace vectron::shard
