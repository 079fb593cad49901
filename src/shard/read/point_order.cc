#include "shard/read/point_order.h"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>

#include "base/budget.h"
#include "base/interruptible_sort.h"
#include "base/random.h"
#include "index/postings/terms.h"
#include "model/payload/order.h"

namespace vectron::shard {
namespace {

// Keeps the `count_max` least items that it is given.
template <typename T, typename Less = std::less<>>
class LeastItems {
 public:
  explicit LeastItems(size_t count_max, Less less = {}) : count_max_(count_max), less_(less) {}

  template <typename U>
  void Add(const U& item) {
    if (heap_.size() == count_max_) {
      if (heap_.empty() || !less_(item, heap_.front())) return;
      std::pop_heap(heap_.begin(), heap_.end(), less_);
      heap_.pop_back();
    }
    heap_.emplace_back(item);
    std::push_heap(heap_.begin(), heap_.end(), less_);
  }
  StatusOr<std::vector<T>> TakeSorted() {
    if (!InterruptibleSort(&heap_, less_)) return CheckBudget();
    return std::move(heap_);
  }

 private:
  const size_t count_max_;
  const Less less_;
  std::vector<T> heap_;  // The greatest is on top.
};

// Looks for the first selected points among the first points by id. Returns nullopt if it has not
// found them after `step_count_max`.
StatusOr<std::optional<std::vector<std::string>>> WalkKeys(ReadContext& context,
                                                           std::string_view tenant,
                                                           const NumberSet& selected,
                                                           std::string_view from, size_t count_max,
                                                           uint64_t step_count_max) {
  std::vector<std::string> keys;
  uint64_t step_count = 0;
  VECTRON_RETURN_IF_ERROR(
      context.numbers().ForEachByKey(tenant, from, [&](Number number, std::string_view key) {
        if (selected.Contains(number)) keys.emplace_back(key);
        return keys.size() < count_max && ++step_count < step_count_max;
      }));
  return step_count < step_count_max ? std::optional(std::move(keys)) : std::nullopt;
}

struct ValueEntry {
  OrderValue value;
  Number number = 0;
};

// Collects the values that may be among the first, from runs that are each in order.
class ValueCollector {
 public:
  ValueCollector(const NumberSet* selected, const OrderBy* order, size_t count_max)
      : selected_(*selected), order_(*order), count_max_(count_max) {}

  // Takes the first values of one type in one segment, and those that equal the last of them.
  template <typename Value>
  Status AddRun(const index::Segment& segment, const std::string& scope, index::ValueTag tag) {
    const OrderValue start =
        order_.start_from.value_or(order_.is_descending ? HUGE_VAL : -HUGE_VAL);
    const std::string prefix = scope + index::ValueTerm(tag);
    const std::string first =
        scope +
        index::ValueTerm(tag, index::OrdinalOf(SaturatingCast<Value>(ToExactNumber(start))));
    index::TermCursor cursor(&segment);
    order_.is_descending ? cursor.SeekBefore(first + '\0') : cursor.Seek(first);
    const size_t size_before = entries_.size();
    for (; cursor.valid() && cursor.term().starts_with(prefix) &&
           entries_.size() - size_before < count_max_;
         order_.is_descending ? cursor.Previous() : cursor.Next()) {
      const OrderValue value = index::FromOrdinal<Value>(index::LastOrdinalOf(cursor.term()));
      if (IsBefore(value, start)) continue;
      if (bound_.has_value() && IsBefore(*bound_, value)) break;
      postings_.clear();
      cursor.list().AppendPostings(&postings_);
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup + postings_.size() * work::kStep));
      for (const index::Posting& posting : postings_) {
        const Number number = index::NumberAt(segment.range(), posting.low);
        if (selected_.Contains(number)) entries_.push_back({value, number});
      }
    }
    VECTRON_RETURN_IF_ERROR(cursor.status());
    return entries_.size() / 2 > std::max(count_max_, trimmed_size_) ? Trim() : OkStatus();
  }

  // Keeps the first values, and all that equal the last of them.
  Status Trim() {
    // A value such as 2.0 is there as a double and as an integer, and the double must stay.
    const auto rank = [](const ValueEntry& entry) {
      return std::pair(entry.number, !std::holds_alternative<double>(entry.value));
    };
    const auto is_before = [&](const ValueEntry& a, const ValueEntry& b) {
      return IsBefore(a.value, b.value) || (!IsBefore(b.value, a.value) && rank(a) < rank(b));
    };
    if (!InterruptibleSort(&entries_, is_before)) return CheckBudget();
    const auto is_same = [&](const ValueEntry& a, const ValueEntry& b) {
      return a.number == b.number && !IsBefore(a.value, b.value);
    };
    entries_.erase(std::unique(entries_.begin(), entries_.end(), is_same), entries_.end());
    if (count_max_ > 0 && entries_.size() >= count_max_) {
      bound_ = entries_[count_max_ - 1].value;
      std::erase_if(entries_,
                    [&](const ValueEntry& entry) { return IsBefore(*bound_, entry.value); });
    }
    trimmed_size_ = entries_.size();
    return OkStatus();
  }

  bool IsBefore(const OrderValue& a, const OrderValue& b) const {
    return order_.is_descending ? IsOrderedBefore(b, a) : IsOrderedBefore(a, b);
  }
  const std::vector<ValueEntry>& entries() const { return entries_; }

 private:
  const NumberSet& selected_;
  const OrderBy& order_;
  const size_t count_max_;
  std::vector<ValueEntry> entries_;
  size_t trimmed_size_ = 0;
  std::optional<OrderValue> bound_;  // No later value is among the first.
  std::vector<index::Posting> postings_;
};

}  // namespace

StatusOr<std::vector<OrderedPoint>> FirstById(ReadContext& context, std::string_view tenant,
                                              const NumberSet& selected,
                                              const std::optional<PointId>& from,
                                              size_t count_max) {
  const std::string from_key = from.has_value() ? from->Key() : "";
  // If many points are selected, a short walk in id order finds enough of them. One step of it
  // costs as much as looking up the keys of several selected points.
  constexpr uint64_t kLookupsPerStep = 8;
  const uint64_t step_count_max = selected.size() / kLookupsPerStep;
  std::optional<std::vector<std::string>> keys;
  if (step_count_max > count_max) {
    VECTRON_ASSIGN_OR_RETURN(
        keys, WalkKeys(context, tenant, selected, from_key, count_max, step_count_max));
  }
  if (!keys.has_value()) {
    LeastItems<std::string> least(count_max);
    for (NumberSet::Cursor it(&selected); it.valid(); it.Next()) {
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(2 * work::kStep));
      VECTRON_ASSIGN_OR_RETURN(const std::string_view key, context.numbers().KeyOf(it.number()));
      if (key >= from_key) least.Add(key);
    }
    VECTRON_ASSIGN_OR_RETURN(keys, least.TakeSorted());
  }
  std::vector<OrderedPoint> points;
  for (const std::string& key : *keys) {
    VECTRON_ASSIGN_OR_RETURN(points.emplace_back().id, PointId::FromKey(key));
  }
  return points;
}

StatusOr<std::vector<OrderedPoint>> FirstByValue(ReadContext& context,
                                                 const index::Postings& postings,
                                                 const std::vector<std::string>& scopes,
                                                 const NumberSet& selected, const OrderBy& order,
                                                 size_t count_max) {
  ValueCollector values(&selected, &order, count_max);
  for (const std::string& scope : scopes) {
    for (const index::SegmentPtr& segment : postings.segments()) {
      VECTRON_RETURN_IF_ERROR(values.AddRun<double>(*segment, scope, index::ValueTag::kDouble));
      VECTRON_RETURN_IF_ERROR(values.AddRun<int64_t>(*segment, scope, index::ValueTag::kInteger));
      VECTRON_RETURN_IF_ERROR(
          values.AddRun<uint64_t>(*segment, scope, index::ValueTag::kLargeInteger));
      VECTRON_RETURN_IF_ERROR(values.AddRun<int64_t>(*segment, scope, index::ValueTag::kTime));
    }
  }
  VECTRON_RETURN_IF_ERROR(values.Trim());
  MemoryCharge memory;
  VECTRON_RETURN_IF_ERROR(
      memory.Add(std::min(values.entries().size(), count_max) * sizeof(OrderedPoint)));
  const auto is_before = [&values](const OrderedPoint& a, const OrderedPoint& b) {
    return values.IsBefore(*a.value, *b.value) ||
           (!values.IsBefore(*b.value, *a.value) && a.id < b.id);
  };
  LeastItems<OrderedPoint, decltype(is_before)> least(count_max, is_before);
  for (const ValueEntry& entry : values.entries()) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
    VECTRON_ASSIGN_OR_RETURN(PointId id, context.numbers().IdOf(entry.number));
    least.Add(OrderedPoint{std::move(id), entry.value});
  }
  return least.TakeSorted();
}

StatusOr<std::vector<OrderedPoint>> Sample(ReadContext& context, const NumberSet& selected,
                                           uint64_t seed, size_t count_max) {
  const uint64_t offset = Random(seed + Random(context.state().shard_id().value()).Next()).Next();
  LeastItems<std::pair<int64_t, Number>> least(count_max);
  for (NumberSet::Cursor it(&selected); it.valid(); it.Next()) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(2 * work::kStep));
    least.Add(
        std::pair(static_cast<int64_t>(Random(offset + it.number()).Next() >> 1), it.number()));
  }
  VECTRON_ASSIGN_OR_RETURN(const auto first, least.TakeSorted());
  std::vector<OrderedPoint> points;
  for (const auto& [random, number] : first) {
    VECTRON_ASSIGN_OR_RETURN(PointId id, context.numbers().IdOf(number));
    points.push_back({std::move(id), random});
  }
  return points;
}

}  // namespace vectron::shard
