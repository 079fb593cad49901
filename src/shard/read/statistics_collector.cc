#include "shard/read/statistics_collector.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "index/postings/terms.h"
#include "model/payload/datetime.h"
#include "model/payload/number.h"
#include "shard/read/facet_counter.h"

namespace vectron::shard {
namespace {

using index::ValueTag;
using index::ValueTerm;

using ValueVisitor =
    absl::FunctionRef<Status(const AggregationValue&, std::span<const index::SegmentList>)>;

// Visits the values of a VALUES index that have one of `tags`.
Status ForEachValue(const index::Postings& postings, const std::vector<std::string>& scopes,
                    std::span<const ValueTag> tags, ValueVisitor visit) {
  for (const std::string& scope : scopes) {
    for (const ValueTag tag : tags) {
      const auto visit_term = [&](std::string_view term,
                                  std::span<const index::SegmentList> lists) {
        const AggregationValue value = ValueOfTerm(tag, term.substr(scope.size() + 1));
        // A number such as 2.0 also has the term of an integer.
        const bool is_repeated = tag == ValueTag::kDouble && IsIntegral(std::get<double>(value));
        return is_repeated ? OkStatus() : visit(value, lists);
      };
      VECTRON_RETURN_IF_ERROR(
          postings.ForEachTerm(index::TermRange::WithPrefix(scope + ValueTerm(tag)), visit_term));
    }
  }
  return OkStatus();
}

std::optional<AggregationValue> SummandOf(PayloadValue value, bool is_datetime) {
  if (is_datetime) {
    std::string_view text;
    if (value.get(text) != simdjson::SUCCESS) return std::nullopt;
    return ParseTimeUs(text);
  }
  if (!value.is_number()) return std::nullopt;
  const std::optional<ExactNumber> integer = IntegerOf(value);
  if (!integer.has_value()) return value.get_double().value_unsafe();
  if (*integer > INT64_MAX) return static_cast<uint64_t>(*integer);
  return static_cast<int64_t>(*integer);
}

}  // namespace

Status StatisticsCollector::AssignGroups(const index::Postings& postings,
                                         const std::vector<std::string>& scopes,
                                         const index::NumberSet& selected) {
  // Both containers can be half empty.
  constexpr size_t kMembershipBytes = 2 * (sizeof(Membership) + 2 * sizeof(index::Number));
  const auto assign = [&](const AggregationValue& value,
                          std::span<const index::SegmentList> lists) -> Status {
    const std::span<const index::Number> members = MembersOf(lists, selected);
    if (members.empty()) return OkStatus();
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(members.size() * work::kLookup));
    VECTRON_RETURN_IF_ERROR(memory_.Add(members.size() * kMembershipBytes));
    const auto [entry, is_new] = groups_.try_emplace(value, StatisticsGroup{value});
    entry->second.point_count += members.size();
    for (const index::Number number : members) {
      size_t& first = first_memberships_[number];
      memberships_.push_back({&entry->second, first});
      first = memberships_.size();
    }
    return is_new ? AddBytes(entry->second.MemoryBytes()) : OkStatus();
  };
  return ForEachValue(postings, scopes, kFacetTags, assign);
}

Status StatisticsCollector::AddIndexed(const index::Postings& postings,
                                       const std::vector<std::string>& scopes,
                                       index::NumberSet* unread) {
  static constexpr ValueTag kTimeTags[] = {ValueTag::kTime};
  static constexpr ValueTag kNumberTags[] = {ValueTag::kInteger, ValueTag::kLargeInteger,
                                             ValueTag::kDouble};
  index::NumberSet arrays;
  for (const std::string& scope : scopes) {
    index::TermRange counts = index::TermRange::WithPrefix(scope + ValueTerm(ValueTag::kCount));
    counts.begin = scope + ValueTerm(ValueTag::kCount, 2);
    VECTRON_RETURN_IF_ERROR(postings.Collect(counts, &arrays));
  }
  index::NumberSet numbers = std::exchange(*unread, *unread & arrays);
  numbers -= arrays;
  std::optional<index::PostingCounter> counter;
  const auto add = [&](const AggregationValue& value,
                       std::span<const index::SegmentList> lists) -> Status {
    if (groups_.empty()) return total_.Add(spec_, value, counter->Count(lists));
    const std::span<const index::Number> members = MembersOf(lists, numbers);
    for (const index::Number number : members) VECTRON_RETURN_IF_ERROR(AddToGroups(number, value));
    return total_.Add(spec_, value, members.size());
  };
  // The order of the values does not matter, so the terms of the segments need not be merged.
  for (const index::SegmentPtr& segment : postings.segments()) {
    const index::Postings part({segment});
    counter.emplace(part, index::LiveNumbers(), &numbers);
    VECTRON_RETURN_IF_ERROR(spec_.is_datetime ? ForEachValue(part, scopes, kTimeTags, add)
                                              : ForEachValue(part, scopes, kNumberTags, add));
  }
  return OkStatus();
}

Status StatisticsCollector::AddPayload(index::Number number, PayloadValue payload) {
  CollectValues(payload, spec_.path, &values_);
  FlattenArrays(&values_);
  for (const PayloadValue element : values_) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
    const std::optional<AggregationValue> value = SummandOf(element, spec_.is_datetime);
    if (!value.has_value()) continue;
    VECTRON_RETURN_IF_ERROR(total_.Add(spec_, *value, 1));
    VECTRON_RETURN_IF_ERROR(AddToGroups(number, *value));
  }
  return OkStatus();
}

void StatisticsCollector::Finish(AggregationResult* result) {
  result->statistics = std::move(total_);
  for (auto& [value, group] : groups_) result->groups.push_back(std::move(group));
}

std::span<const index::Number> StatisticsCollector::MembersOf(
    std::span<const index::SegmentList> lists, const index::NumberSet& numbers) {
  members_.clear();
  for (const index::SegmentList& list : lists) {
    postings_.clear();
    list.list.AppendPostings(&postings_);
    ChargeWork(postings_.size() * work::kStep);
    for (const index::Posting posting : postings_) {
      const index::Number number = index::NumberAt(list.segment->range(), posting.low);
      if (numbers.Contains(number)) members_.push_back(number);
    }
  }
  return members_;
}

Status StatisticsCollector::AddToGroups(index::Number number, const AggregationValue& value) {
  const auto first = first_memberships_.find(number);
  if (first == first_memberships_.end()) return OkStatus();
  for (size_t at = first->second; at != 0; at = memberships_[at - 1].next) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
    Statistics& statistics = memberships_[at - 1].group->statistics;
    const size_t bucket_count = statistics.buckets.size();
    VECTRON_RETURN_IF_ERROR(statistics.Add(spec_, value, 1));
    if (statistics.buckets.size() > bucket_count)
      VECTRON_RETURN_IF_ERROR(AddBytes(sizeof(statistics.buckets[0])));
  }
  return OkStatus();
}

Status StatisticsCollector::AddBytes(size_t bytes) {
  group_bytes_ += bytes;
  return group_bytes_ > bytes_max_ ? TooManyGroupsError(bytes_max_) : memory_.Add(2 * bytes);
}

}  // namespace vectron::shard
