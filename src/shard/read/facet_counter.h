#pragma once

#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/error.h"
#include "index/postings/postings.h"
#include "index/postings/terms.h"
#include "model/data_ops.h"

namespace vectron::shard {

// Indexed like the alternatives of AggregationValue, and so in the order of the values.
inline constexpr index::ValueTag kFacetTags[] = {
    index::ValueTag::kString, index::ValueTag::kInteger, index::ValueTag::kBoolean,
    index::ValueTag::kLargeInteger, index::ValueTag::kDouble};
static_assert(std::size(kFacetTags) == std::variant_size_v<AggregationValue>);

// `tag` is one of kFacetTags or kTime, and `bytes` is the part of a term that follows it.
AggregationValue ValueOfTerm(index::ValueTag tag, std::string_view bytes);

// Computes the facet counts of one payload field: for each string, number or boolean, the number of
// points that have it. Keeps either the most frequent values, or one page of consecutive values.
// Not thread-safe.
class FacetCounter {
 public:
  using ValueCount = std::pair<AggregationValue, uint64_t>;

  // Counts the `selected` points, which are live, in a VALUES index. The pointers must stay valid
  // for the lifetime of this object.
  FacetCounter(const FieldAggregation* aggregation, size_t bytes_max,
               const index::Postings* postings, const index::NumberSet* selected)
      : spec_(*aggregation),
        bytes_max_(bytes_max),
        postings_(*postings),
        selected_(*selected),
        counter_(*postings, index::LiveNumbers(), selected) {}

  // Sets `counts` and `next` of the result. Call it once. Fails with RESPONSE_TOO_LARGE if the most
  // frequent values exceed `bytes_max`, or if the request's budget runs out.
  Status Count(const std::vector<std::string>& scopes, AggregationResult* result);

 private:
  static bool IsMoreFrequent(const ValueCount& a, const ValueCount& b);
  static size_t BytesOf(const ValueCount& value_count);

  bool is_paged() const { return spec_.page_bytes_max != 0; }
  bool IsAfterPage(const AggregationValue& value) const { return next_ && value >= *next_; }

  // Counts the UUIDs that have other spellings, each with all its spellings.
  Status CountUuids(const std::string& scope);
  // Counts the values of one type, in ascending order.
  Status CountValues(const std::string& scope, index::ValueTag tag);
  Status Add(AggregationValue value, uint64_t count);
  Status Keep(ValueCount value_count);

  const FieldAggregation& spec_;
  const size_t bytes_max_;
  const index::Postings& postings_;
  const index::NumberSet& selected_;
  const index::PostingCounter counter_;

  std::set<std::string> merged_uuids_;  // Of the current scope.
  MemoryCharge uuids_memory_;
  // With several scopes, no value's count is known before the end.
  bool has_several_scopes_ = false;
  // Also holds a page, which then has all values in [spec_.from, next_) that were seen so far.
  std::map<AggregationValue, uint64_t> sums_;
  size_t sums_bytes_ = 0;
  std::optional<AggregationValue> next_;  // Only ever decreases.
  MemoryCharge sums_memory_;

  size_t bytes_ = 0;
  // The kept values. If the limit is not 0, they form a heap with the least frequent value on top.
  std::vector<ValueCount> top_counts_;
};

}  // namespace vectron::shard
