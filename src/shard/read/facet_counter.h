#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/error.h"
#include "index/postings/postings.h"
#include "model/data_ops.h"

namespace vectron::shard {

// Computes the facet counts of one payload field: for each string, integer or boolean value, the
// number of points that have it. Keeps the most frequent values. Not thread-safe.
class FacetCounter {
 public:
  using ValueCount = std::pair<AggregationValue, uint64_t>;

  // Counts the `selected` points, which are live, in a VALUES index. Keeps `aggregation.limit`
  // values, or all of them if the limit is 0.
  FacetCounter(const FieldAggregation& aggregation, size_t bytes_max,
               const index::Postings* postings, const index::NumberSet* selected)
      : limit_(aggregation.limit),
        merges_uuids_(aggregation.merges_uuids),
        bytes_max_(bytes_max),
        postings_(*postings),
        selected_(*selected),
        counter_(*postings, index::LiveNumbers(), selected) {}

  // Returns the values most frequent first, with ties broken by value. Call it once. Fails with
  // RESPONSE_TOO_LARGE if the kept values exceed `bytes_max`, or if the request's budget runs out.
  StatusOr<std::vector<ValueCount>> Count(const std::vector<std::string>& scopes);

 private:
  static bool IsMoreFrequent(const ValueCount& a, const ValueCount& b);
  static size_t BytesOf(const ValueCount& value_count);

  Status CountScope(const std::string& scope);
  Status CountStrings(const std::string& scope);
  Status Add(AggregationValue value, uint64_t count);
  Status Keep(ValueCount value_count);

  const uint32_t limit_;
  const bool merges_uuids_;  // Whether all spellings of a UUID count as one value.
  const size_t bytes_max_;
  const index::Postings& postings_;
  const index::NumberSet& selected_;
  const index::PostingCounter counter_;

  // With several scopes, no value's count is known before the end.
  bool has_several_scopes_ = false;
  std::map<AggregationValue, uint64_t> sums_;
  MemoryCharge memory_;

  size_t bytes_ = 0;
  // The kept values. If limit_ is not 0, they form a heap with the least frequent value on top.
  std::vector<ValueCount> top_counts_;
};

}  // namespace vectron::shard
