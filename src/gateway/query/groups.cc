#include "gateway/query/groups.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "common/json_object.h"
#include "common/payload/uuid.h"
#include "gateway/query/query_filter.h"

namespace vectron::gateway {

bool GroupCollector::Place(PayloadValue value) {
  std::string_view text;
  int64_t number = 0;
  TallyValue key;
  if (value.get(text) == simdjson::SUCCESS) {
    key = std::string(text);
  } else if (value.get(number) == simdjson::SUCCESS) {
    key = number;
  } else {
    return false;
  }
  const auto [it, is_new] = places_.try_emplace(std::move(key), groups_.size());
  if (is_new) groups_.push_back({it->first, {}});
  std::vector<size_t>& hits = groups_[it->second].hits;
  const size_t hit = hits_.size() - 1;
  const bool is_there = !hits.empty() && hits.back() == hit;  // it has the value twice
  if (is_there || hits.size() == group_size_) return is_there;
  hits.push_back(hit);
  return true;
}

Status GroupCollector::Add(const std::vector<ScoredRecord>& hits) {
  std::vector<PayloadValue> found;
  for (const ScoredRecord& hit : hits) {
    if (!seen_.insert(hit.record.id).second) continue;
    VECTRON_ASSIGN_OR_RETURN(const PayloadValue payload, parser_.Parse(hit.record.payload));
    CollectValues(payload, path_, &found);
    if (found.empty()) continue;
    hits_.push_back(hit);
    bool is_placed = false;
    for (const PayloadValue value : found) {
      simdjson::dom::array array;
      if (value.get(array) != simdjson::SUCCESS) {
        is_placed |= Place(value);
        continue;
      }
      for (const PayloadValue element : array) is_placed |= Place(element);
    }
    if (!is_placed) hits_.pop_back();
  }
  return OkStatus();
}

bool GroupCollector::is_complete() const {
  return has_enough() &&
         std::all_of(groups_.begin(), groups_.begin() + static_cast<ptrdiff_t>(group_count_),
                     [this](const Group& group) { return group.hits.size() == group_size_; });
}

std::string GroupCollector::MatchOf(const char* how,
                                    const std::vector<const Group*>& groups) const {
  std::string filter = R"({"must":[{"key":)";
  AppendJsonString(path_.ToString(), &filter);
  filter.append(R"(,"match":{")").append(how).append(R"(":[)");
  for (const Group* group : groups) {
    if (filter.back() != '[') filter.push_back(',');
    if (const auto* text = std::get_if<std::string>(&group->value)) {
      AppendJsonString(*text, &filter);
    } else {
      filter += std::to_string(std::get<int64_t>(group->value));
    }
  }
  return filter + "]}}]}";
}

std::string GroupCollector::NextFilter() const {
  std::string has_value = R"({"must_not":[{"is_empty":{"key":)";
  AppendJsonString(path_.ToString(), &has_value);
  std::vector<std::string> filters = {has_value + "}}]}"};
  if (!seen_.empty()) filters.push_back(WithoutIds({seen_.begin(), seen_.end()}));
  std::vector<const Group*> listed;
  for (size_t i = 0; i < (has_enough() ? best_count() : groups_.size()); ++i) {
    const bool is_full = groups_[i].hits.size() == group_size_;
    if (is_full != has_enough()) listed.push_back(&groups_[i]);
  }
  if (!listed.empty()) filters.push_back(MatchOf(has_enough() ? "any" : "except", listed));
  return AllOf(filters);
}

StatusOr<std::vector<GroupsReport::Group>> GroupCollector::Take(bool has_payload,
                                                                size_t bytes_max) {
  const auto is_better = [this](size_t a, size_t b) {
    if (ranking_ == Ranking::kAsFound) return false;
    const float score = hits_[a].score;
    const float other = hits_[b].score;
    return ranking_ == Ranking::kSmallerFirst ? score < other : score > other;
  };
  groups_.resize(best_count());
  // A search for what is left may find better ones than the first did.
  for (Group& group : groups_) std::stable_sort(group.hits.begin(), group.hits.end(), is_better);
  std::stable_sort(groups_.begin(), groups_.end(), [&](const Group& a, const Group& b) {
    return is_better(a.hits.front(), b.hits.front());
  });
  if (!has_payload) {
    for (ScoredRecord& hit : hits_) hit.record.payload.clear();
  }
  size_t bytes = 0;
  std::vector<GroupsReport::Group> taken;
  for (Group& group : groups_) {
    GroupsReport::Group& shown = taken.emplace_back();
    shown.value = std::move(group.value);
    for (const size_t hit : group.hits) {
      bytes += ContentBytes(hits_[hit].record);
      if (bytes > bytes_max) {
        return MakeError(Reason::kResponseTooLarge,
                         fmt::format("the groups' points have more than {} bytes of payload and "
                                     "vectors; ask for fewer, or leave out what is not needed",
                                     bytes_max));
      }
      shown.hits.push_back(hits_[hit]);
    }
  }
  return taken;
}

std::optional<PointId> PointIdOf(const TallyValue& value) {
  if (const auto* number = std::get_if<int64_t>(&value); number != nullptr && *number >= 0) {
    return PointId(static_cast<uint64_t>(*number));
  }
  const auto* text = std::get_if<std::string>(&value);
  if (text == nullptr) return std::nullopt;
  auto id = PointId::FromString(CanonicalUuid(*text).value_or(*text));
  return id.ok() ? std::optional(*std::move(id)) : std::nullopt;
}

std::vector<PointId> PointIdsOf(const GroupsReport& report) {
  std::vector<PointId> ids;
  for (const GroupsReport::Group& group : report.groups) {
    if (auto id = PointIdOf(group.value)) ids.push_back(*std::move(id));
  }
  return ids;
}

}  // namespace vectron::gateway
