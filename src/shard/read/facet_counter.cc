#include "shard/read/facet_counter.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

#include "model/payload/number.h"
#include "model/payload/uuid.h"

namespace vectron::shard {
namespace {

using index::FromOrdinal;
using index::LastOrdinalOf;
using index::OrdinalOf;
using index::ValueTag;
using index::ValueTerm;

std::string FacetTermOf(const AggregationValue& value) {
  const ValueTag tag = kFacetTags[value.index()];
  return std::visit(
      [tag]<typename T>(const T& each) {
        if constexpr (std::is_same_v<T, std::string>) {
          return ValueTerm(tag, each);
        } else if constexpr (std::is_same_v<T, bool>) {
          return ValueTerm(tag, uint64_t{each});
        } else {
          return ValueTerm(tag, OrdinalOf(each));
        }
      },
      value);
}

}  // namespace

using index::SegmentList;
using index::TermRange;

AggregationValue ValueOfTerm(ValueTag tag, std::string_view bytes) {
  if (tag == ValueTag::kString) return std::string(bytes);
  const uint64_t ordinal = LastOrdinalOf(bytes);
  if (tag == ValueTag::kInteger || tag == ValueTag::kTime) return FromOrdinal<int64_t>(ordinal);
  if (tag == ValueTag::kDouble) return FromOrdinal<double>(ordinal);
  return tag == ValueTag::kBoolean ? AggregationValue(ordinal != 0) : AggregationValue(ordinal);
}

bool FacetCounter::IsMoreFrequent(const ValueCount& a, const ValueCount& b) {
  return a.second != b.second ? a.second > b.second : a.first < b.first;
}

size_t FacetCounter::BytesOf(const ValueCount& value_count) {
  const auto* const text = std::get_if<std::string>(&value_count.first);
  return sizeof(ValueCount) + (text == nullptr ? 0 : text->size());
}

Status FacetCounter::Count(const std::vector<std::string>& scopes, AggregationResult* result) {
  has_several_scopes_ = scopes.size() > 1;
  for (const std::string& scope : scopes) {
    if (spec_.merges_uuids) VECTRON_RETURN_IF_ERROR(CountUuids(scope));
    for (const ValueTag tag : kFacetTags) {
      if (tag == ValueTag::kDouble && !spec_.counts_fractions) continue;
      VECTRON_RETURN_IF_ERROR(CountValues(scope, tag));
    }
  }
  if (is_paged()) {
    result->counts.assign(sums_.begin(), sums_.end());
    result->next = std::move(next_);
    return OkStatus();
  }
  for (const auto& sum : sums_) VECTRON_RETURN_IF_ERROR(Keep(sum));
  std::sort(top_counts_.begin(), top_counts_.end(), IsMoreFrequent);
  result->counts = std::move(top_counts_);
  return OkStatus();
}

Status FacetCounter::CountUuids(const std::string& scope) {
  merged_uuids_.clear();
  const auto count_uuid = [&](std::string_view term, std::span<const SegmentList>) -> Status {
    const std::string& uuid = *merged_uuids_.emplace(term.substr(scope.size() + 1)).first;
    VECTRON_RETURN_IF_ERROR(uuids_memory_.Add(3 * uuid.size()));
    const std::string terms[] = {std::string(term), scope + ValueTerm(ValueTag::kString, uuid)};
    index::NumberSet numbers;
    VECTRON_RETURN_IF_ERROR(postings_.CollectTerms(terms, &numbers));
    return Add(uuid, (numbers & selected_).size());
  };
  return postings_.ForEachTerm(TermRange::WithPrefix(scope + ValueTerm(ValueTag::kUuidVariant)),
                               count_uuid);
}

Status FacetCounter::CountValues(const std::string& scope, ValueTag tag) {
  TermRange range = TermRange::WithPrefix(scope + ValueTerm(tag));
  if (spec_.from.has_value()) {
    const auto* const from_tag = kFacetTags + spec_.from->index();
    if (std::find(kFacetTags, from_tag, tag) != from_tag) return OkStatus();
    if (tag == *from_tag) range.begin = scope + FacetTermOf(*spec_.from);
  }
  bool is_page_full = false;
  const auto count = [&](std::string_view term, std::span<const SegmentList> lists) -> Status {
    AggregationValue value = ValueOfTerm(tag, term.substr(scope.size() + 1));
    is_page_full = IsAfterPage(value);
    if (is_page_full) return absl::CancelledError();  // Only an error ends ForEachTerm.
    // A number such as 2.0 is counted as an integer.
    if (tag == ValueTag::kDouble && IsIntegral(std::get<double>(value))) return OkStatus();
    if (tag == ValueTag::kString && !merged_uuids_.empty()) {
      const auto uuid = CanonicalPayloadUuid(std::get<std::string>(value));
      if (uuid.has_value() && merged_uuids_.contains(*uuid)) return OkStatus();
    }
    return Add(std::move(value), counter_.Count(lists));
  };
  const Status status = postings_.ForEachTerm(range, count);
  return is_page_full ? OkStatus() : status;
}

Status FacetCounter::Add(AggregationValue value, uint64_t count) {
  if (count == 0 || value < spec_.from || IsAfterPage(value)) return OkStatus();
  if (!has_several_scopes_ && !is_paged()) return Keep({std::move(value), count});
  const auto sum = sums_.try_emplace(sums_.end(), std::move(value), 0);
  if (sum->second == 0) sums_bytes_ += BytesOf(*sum);
  sum->second += count;
  while (is_paged() && sums_bytes_ > spec_.page_bytes_max && sums_.size() > 1) {
    const auto last = std::prev(sums_.end());
    sums_bytes_ -= BytesOf(*last);
    next_ = std::move(sums_.extract(last).key());
  }
  return sums_memory_.Add(2 * sums_bytes_ - std::min(2 * sums_bytes_, sums_memory_.bytes()));
}

Status FacetCounter::Keep(ValueCount value_count) {
  if (spec_.limit != 0 && top_counts_.size() == spec_.limit) {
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
  if (spec_.limit != 0) std::push_heap(top_counts_.begin(), top_counts_.end(), IsMoreFrequent);
  return OkStatus();
}

}  // namespace vectron::shard
