#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/error.h"
#include "model/data_ops.h"
#include "shard/fields/column.h"
#include "shard/fields/ordered_values.h"

namespace vectron::shard {

// Computes the facet counts of one payload field: for each string, integer or boolean value, the
// number of points that have it. Keeps the most frequent values. Call Count once, then
// TakeTopCounts.
//
// Not thread-safe. The column must not be modified during Count.
class FacetCounter {
 public:
  using ValueCount = std::pair<AggregationValue, uint64_t>;

  // Keeps `aggregation.limit` values, or all of them if the limit is 0.
  FacetCounter(const FieldAggregation& aggregation, size_t bytes_max)
      : limit_(aggregation.limit), merges_uuids_(aggregation.merges_uuids), bytes_max_(bytes_max) {}

  // `column` is the field's inverted index. `selected` is a bitmap of the points to count.
  // Each write of a point gets a new version number, and the bitmap holds these numbers.
  // Returns RESPONSE_TOO_LARGE if the kept values exceed `bytes_max`. Also fails if the current
  // request's work budget (base/budget.h) runs out.
  Status Count(const Column& column, const Column::VersionSet& selected);
  // Returns the values most frequent first, with ties broken by value.
  std::vector<ValueCount> TakeTopCounts();

 private:
  static bool IsMoreFrequent(const ValueCount& a, const ValueCount& b);
  static size_t BytesOf(const ValueCount& value_count);

  template <typename Value>
  Status Add(const Value& value, uint64_t count);
  Status CountStrings(const Column& column, const Column::VersionSet& selected);
  template <typename Integer>
  Status CountIntegers(const OrderedValues<Integer>& values, const Column::VersionSet& selected);

  const uint32_t limit_;
  const bool merges_uuids_;  // Whether all spellings of a UUID count as one value.
  const size_t bytes_max_;
  size_t bytes_ = 0;
  // The kept values. If limit_ is not 0, they form a heap with the least frequent value on top.
  std::vector<ValueCount> top_counts_;
};

}  // namespace vectron::shard
