#include "shard/read/facet_counter.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "index/postings/terms.h"
#include "model/payload/uuid.h"

namespace vectron::shard {

using index::SegmentList;
using index::TermRange;

bool FacetCounter::IsMoreFrequent(const ValueCount& a, const ValueCount& b) {
  return a.second != b.second ? a.second > b.second : a.first < b.first;
}

size_t FacetCounter::BytesOf(const ValueCount& value_count) {
  const auto* const text = std::get_if<std::string>(&value_count.first);
  return sizeof(ValueCount) + (text == nullptr ? 0 : text->size());
}

StatusOr<std::vector<FacetCounter::ValueCount>> FacetCounter::Count(
    const std::vector<std::string>& scopes) {
  has_several_scopes_ = scopes.size() > 1;
  for (const std::string& scope : scopes) VECTRON_RETURN_IF_ERROR(CountScope(scope));
  for (const auto& sum : sums_) VECTRON_RETURN_IF_ERROR(Keep(sum));
  std::sort(top_counts_.begin(), top_counts_.end(), IsMoreFrequent);
  return std::move(top_counts_);
}

Status FacetCounter::CountScope(const std::string& scope) {
  VECTRON_RETURN_IF_ERROR(CountStrings(scope));
  for (const index::ValueTag tag :
       {index::ValueTag::kInteger, index::ValueTag::kLargeInteger, index::ValueTag::kBoolean}) {
    const auto count = [&](std::string_view term, std::span<const SegmentList> lists) {
      const uint64_t ordinal = index::LastOrdinalOf(term);
      return Add(tag == index::ValueTag::kInteger
                     ? AggregationValue(index::FromOrdinal<int64_t>(ordinal))
                 : tag == index::ValueTag::kBoolean ? AggregationValue(ordinal != 0)
                                                    : AggregationValue(ordinal),
                 counter_.Count(lists));
    };
    VECTRON_RETURN_IF_ERROR(
        postings_.ForEachTerm(TermRange::WithPrefix(scope + index::ValueTerm(tag)), count));
  }
  return OkStatus();
}

Status FacetCounter::CountStrings(const std::string& scope) {
  // The UUIDs that have other spellings are counted first, each with all its spellings.
  std::set<std::string> merged;
  const auto count_uuid = [&](std::string_view term, std::span<const SegmentList>) -> Status {
    const std::string& uuid = *merged.emplace(term.substr(scope.size() + 1)).first;
    VECTRON_RETURN_IF_ERROR(memory_.Add(3 * uuid.size()));
    const std::string terms[] = {std::string(term),
                                 scope + index::ValueTerm(index::ValueTag::kString, uuid)};
    index::NumberSet numbers;
    VECTRON_RETURN_IF_ERROR(postings_.CollectTerms(terms, &numbers));
    return Add(uuid, (numbers & selected_).size());
  };
  if (merges_uuids_) {
    VECTRON_RETURN_IF_ERROR(postings_.ForEachTerm(
        TermRange::WithPrefix(scope + index::ValueTerm(index::ValueTag::kUuidVariant)),
        count_uuid));
  }
  const auto count_string = [&](std::string_view term, std::span<const SegmentList> lists) {
    const std::string_view text = term.substr(scope.size() + 1);
    const auto uuid = merged.empty() ? std::nullopt : CanonicalPayloadUuid(text);
    const uint64_t count = uuid.has_value() && merged.contains(*uuid) ? 0 : counter_.Count(lists);
    return count == 0 ? OkStatus() : Add(std::string(text), count);
  };
  return postings_.ForEachTerm(
      TermRange::WithPrefix(scope + index::ValueTerm(index::ValueTag::kString)), count_string);
}

Status FacetCounter::Add(AggregationValue value, uint64_t count) {
  if (count == 0) return OkStatus();
  if (!has_several_scopes_) return Keep({std::move(value), count});
  const auto [sum, is_new] = sums_.try_emplace(std::move(value), 0);
  sum->second += count;
  return is_new ? memory_.Add(2 * BytesOf(*sum)) : OkStatus();
}

Status FacetCounter::Keep(ValueCount value_count) {
  if (limit_ != 0 && top_counts_.size() == limit_) {
    if (!IsMoreFrequent(value_count, top_counts_.front())) return OkStatus();
    std::pop_heap(top_counts_.begin(), top_counts_.end(), IsMoreFrequent);
    bytes_ -= BytesOf(top_counts_.back());
    top_counts_.pop_back();
  }
  bytes_ += BytesOf(value_count);
  if (bytes_ > bytes_max_) {
    return MakeError(Reason::kResponseTooLarge,
                     fmt::format("the field has too many distinct values: their counts exceed {} "
                                 "bytes; use a filter to count fewer points",
                                 bytes_max_));
  }
  top_counts_.push_back(std::move(value_count));
  if (limit_ != 0) std::push_heap(top_counts_.begin(), top_counts_.end(), IsMoreFrequent);
  return OkStatus();
}

}  // namespace vectron::shard
