#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/budget.h"
#include "gateway/data_gateway.h"
#include "model/payload/filter_ref.h"
#include "model/payload/path.h"
#include "model/payload/predicate.h"

namespace vectron::gateway {

// Groups hits by the string and integer values of a payload field. If the field holds an array, the
// point joins the group of each element. Filling the groups may take several searches, called
// rounds: the caller passes each round's hits to Add, and searches again with NextRoundFilter.
// Not thread-safe.
class GroupCollector {
 public:
  // How to order hits from different rounds: in the order in which they were added, or by score.
  enum class Ranking { kInsertionOrder, kSmallerFirst, kLargerFirst };

  struct Options {
    PayloadPath path;
    bool merges_uuids = false;  // All spellings of the same UUID form one group.
    Ranking ranking = Ranking::kInsertionOrder;
    size_t group_count = 0;
    size_t group_size = 0;
    std::shared_ptr<Budget> budget = nullptr;  // The memory budget for the groups and their hits.
  };

  explicit GroupCollector(Options options) : options_(std::move(options)) {}

  // Adds `hits`, which must include payloads and be sorted best first. Errors: CORRUPTION if a
  // payload is not valid JSON, or the Budget's error if the work or memory limit is exceeded.
  Status Add(const std::vector<ScoredRecord>& hits);

  // Whether at least `group_count` groups exist.
  bool has_enough_groups() const { return groups_.size() >= options_.group_count; }
  // Whether there are enough groups and the best `group_count` of them are full.
  bool is_complete() const;
  // Whether a hit had a value of a type that cannot be grouped, such as 1.5 or true.
  bool has_ungrouped_values() const { return has_ungrouped_values_; }
  // The number of points that are in a group.
  size_t point_count() const { return hits_.size(); }
  // Returns the filter for the next round. It excludes points that were already seen and points of
  // groups that are full. Once `group_count` groups exist, it also excludes all points outside the
  // best `group_count` groups.
  FilterRef NextRoundFilter() const;

  // Returns the best groups. A point is copied into each of its groups, with its payload only if
  // `with_payload`. Returns RESPONSE_TOO_LARGE if the points' total size exceeds `bytes_max`.
  StatusOr<std::vector<GroupsResult::Group>> Take(bool with_payload, size_t bytes_max);

 private:
  struct Group {
    FilterValue value;
    std::vector<size_t> hits;  // Indices into hits_.
  };

  // Adds the last element of hits_ to the group for `value`. Returns false if the group is full or
  // the value cannot be grouped.
  bool AddToGroup(PayloadValue value);
  size_t result_group_count() const { return std::min(options_.group_count, groups_.size()); }

  const Options options_;
  std::vector<ScoredRecord> hits_;  // Each point once, even if it is in several groups.
  std::vector<Group> groups_;       // In the order in which their first hits were added.
  std::map<FilterValue, size_t> group_positions_;
  std::set<PointId> seen_;
  bool has_ungrouped_values_ = false;
  PayloadParser parser_;
  MemoryCharge memory_{options_.budget};
};

// Converts a group's value to a point id, if possible, for a lookup in another collection.
std::optional<PointId> PointIdOf(const AggregationValue& value);

}  // namespace vectron::gateway
