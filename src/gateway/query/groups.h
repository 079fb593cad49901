#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/budget.h"
#include "common/payload/path.h"
#include "common/payload/value_test.h"
#include "gateway/gateway.h"

namespace vectron::gateway {

// Gathers hits by the values that a field of their payloads has: strings and whole numbers, an
// array stands for its elements. For one thread.
class GroupCollector {
 public:
  // How hits compare that came one after the other.
  enum class Ranking { kAsFound, kSmallerFirst, kLargerFirst };

  struct Options {
    PayloadPath path;
    bool merges_uuids = false;  // all spellings of a UUID form one group
    Ranking ranking = Ranking::kAsFound;
    size_t group_count = 0;
    size_t group_size = 0;
    std::shared_ptr<Budget> budget = nullptr;  // for the groups and their hits
  };

  explicit GroupCollector(Options options) : options_(std::move(options)) {}

  // With their payloads, best first. CORRUPTION: one is no JSON. Also the budget's errors.
  Status Add(const std::vector<ScoredRecord>& hits);

  // Whether there are as many groups as wanted; and whether the best ones are full, too.
  bool has_enough() const { return groups_.size() >= options_.group_count; }
  bool is_complete() const;
  // The number of points that are in a group.
  size_t point_count() const { return hits_.size(); }
  // What may still be of use: other points than before, of groups that are not full. Once there
  // are enough groups, of the best ones only.
  std::string NextFilter() const;

  // The best groups. A point that is in several comes as often, without its payload unless it
  // `has_payload`. RESPONSE_TOO_LARGE: together they would have more than so many bytes.
  StatusOr<std::vector<GroupsReport::Group>> Take(bool has_payload, size_t bytes_max);

 private:
  struct Group {
    TallyValue value;
    std::vector<size_t> hits;  // places in hits_
  };

  // Puts the last of hits_ into the group of the value. False: it is full, or the value has none.
  bool Place(PayloadValue value);
  std::string MatchOf(const char* how, const std::vector<const Group*>& groups) const;
  size_t best_count() const { return std::min(options_.group_count, groups_.size()); }

  const Options options_;
  std::vector<ScoredRecord> hits_;  // each once, in however many groups it is
  std::vector<Group> groups_;       // as they were found, which is by their best hits
  std::map<TallyValue, size_t> places_;
  std::set<PointId> seen_;
  PayloadParser parser_;
  MemoryCharge memory_{options_.budget};
};

// For looking groups up in another collection: a group's value as an id, if it can be one.
std::optional<PointId> PointIdOf(const TallyValue& value);
std::vector<PointId> PointIdsOf(const GroupsReport& report);

}  // namespace vectron::gateway
