#include "gateway/query/groups.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "model/payload/filter_ref.h"
#include "model/payload/uuid.h"

namespace vectron::gateway {

bool GroupCollector::AddToGroup(PayloadValue value) {
  std::string_view text;
  FilterValue key;
  if (value.get(text) == simdjson::SUCCESS) {
    const auto uuid = options_.merges_uuids ? CanonicalPayloadUuid(text) : std::nullopt;
    key = uuid.value_or(std::string(text));
  } else if (const std::optional<ExactNumber> integer = IntegerOf(value)) {
    key = *integer > INT64_MAX ? FilterValue(static_cast<uint64_t>(*integer))
                               : FilterValue(static_cast<int64_t>(*integer));
  } else {
    has_ungrouped_values_ |= !value.is_null();
    return false;
  }
  const auto [it, is_new] = group_positions_.try_emplace(std::move(key), groups_.size());
  if (is_new) groups_.push_back({it->first, {}});
  std::vector<size_t>& hits = groups_[it->second].hits;
  const size_t hit = hits_.size() - 1;
  const bool is_duplicate = !hits.empty() && hits.back() == hit;  // The point has this value twice.
  if (is_duplicate || hits.size() == options_.group_size) return is_duplicate;
  hits.push_back(hit);
  return true;
}

Status GroupCollector::Add(const std::vector<ScoredRecord>& hits) {
  std::vector<PayloadValue> found;
  for (const ScoredRecord& hit : hits) {
    if (!seen_.insert(hit.record.id).second) continue;
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
    VECTRON_RETURN_IF_ERROR(memory_.Add(2 * sizeof(PointId)));
    VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser_.Parse(hit.record.payload));
    CollectValues(payload, options_.path, &found);
    if (found.empty()) continue;
    hits_.push_back(hit);
    bool is_grouped = false;
    FlattenArrays(&found);
    size_t bytes = MemoryBytes(hit);
    for (const PayloadValue value : found) {
      VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
      const size_t group_count = groups_.size();
      if (!AddToGroup(value)) continue;
      is_grouped = true;
      // Estimate the memory. A new group needs an entry in `groups_`, an entry in
      // `group_positions_` and a list of hits. An existing group needs only one more hit index.
      bytes += groups_.size() > group_count ? 3 * sizeof(Group) : sizeof(size_t);
    }
    if (is_grouped) {
      VECTRON_RETURN_IF_ERROR(memory_.Add(bytes));
    } else {
      hits_.pop_back();
    }
  }
  return OkStatus();
}

bool GroupCollector::is_complete() const {
  return has_enough_groups() &&
         std::all_of(
             groups_.begin(), groups_.begin() + static_cast<ptrdiff_t>(options_.group_count),
             [this](const Group& group) { return group.hits.size() == options_.group_size; });
}

FilterRef GroupCollector::NextRoundFilter() const {
  const std::string path = options_.path.ToString();
  std::vector<FilterRef> filters = {NonEmptyFieldFilter(path)};
  if (!seen_.empty()) filters.push_back(ExcludeIdsFilter({seen_.begin(), seen_.end()}));
  // If there are enough groups, match only points in the top groups that are not full yet.
  // Otherwise, match everything except the full groups.
  std::vector<FilterValue> group_values;
  for (size_t i = 0; i < (has_enough_groups() ? result_group_count() : groups_.size()); ++i) {
    const bool is_full = groups_[i].hits.size() == options_.group_size;
    if (is_full != has_enough_groups()) group_values.push_back(groups_[i].value);
  }
  if (!group_values.empty()) {
    filters.push_back(has_enough_groups() ? ValueInFilter(path, group_values)
                                          : ValueNotInFilter(path, group_values));
  }
  return AllOf(filters);
}

StatusOr<std::vector<GroupsResult::Group>> GroupCollector::Take(bool with_payload,
                                                                size_t bytes_max) {
  const auto is_better = [this](size_t a, size_t b) {
    if (options_.ranking == Ranking::kInsertionOrder) return false;
    const float score = hits_[a].score;
    const float other = hits_[b].score;
    return options_.ranking == Ranking::kSmallerFirst ? score < other : score > other;
  };
  groups_.resize(result_group_count());
  // The hits come from several searches, and a later search may have found better ones.
  for (Group& group : groups_) std::stable_sort(group.hits.begin(), group.hits.end(), is_better);
  std::stable_sort(groups_.begin(), groups_.end(), [&](const Group& a, const Group& b) {
    return is_better(a.hits.front(), b.hits.front());
  });
  if (!with_payload) {
    for (ScoredRecord& hit : hits_) hit.record.payload.clear();
  }
  size_t bytes = 0;
  std::vector<GroupsResult::Group> result;
  for (Group& group : groups_) {
    GroupsResult::Group& output = result.emplace_back();
    std::visit([&](auto& value) { output.value = std::move(value); }, group.value);
    for (const size_t hit : group.hits) {
      bytes += ContentBytes(hits_[hit].record);
      if (bytes > bytes_max) {
        return MakeError(Reason::kResponseTooLarge,
                         fmt::format("the groups' points have more than {} bytes of payload and "
                                     "vectors; request fewer points or select less data",
                                     bytes_max));
      }
      VECTRON_RETURN_IF_ERROR(memory_.Add(MemoryBytes(hits_[hit])));
      output.hits.push_back(hits_[hit]);
    }
  }
  return result;
}

std::optional<PointId> PointIdOf(const AggregationValue& value) {
  if (const auto* number = std::get_if<int64_t>(&value); number != nullptr && *number >= 0) {
    return PointId(static_cast<uint64_t>(*number));
  }
  if (const auto* large = std::get_if<uint64_t>(&value)) return PointId(*large);
  const auto* text = std::get_if<std::string>(&value);
  if (text == nullptr) return std::nullopt;
  auto id = PointId::FromString(CanonicalUuid(*text).value_or(*text));
  return id.ok() ? std::optional(*std::move(id)) : std::nullopt;
}

}  // namespace vectron::gateway
