#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "base/budget.h"
#include "base/error.h"
#include "index/postings/postings.h"
#include "model/data_ops.h"
#include "model/payload/predicate.h"

namespace vectron::shard {

// Computes a StatisticsAggregation in one shard. The caller first assigns the points to their
// groups, if there are any, and then adds the values of each point once, either from a VALUES index
// or from its payload.
//
// Methods fail if the request's budget runs out, and with RESPONSE_TOO_LARGE if the groups exceed
// `bytes_max`. Not thread-safe.
class StatisticsCollector {
 public:
  // `spec` must outlive this object.
  StatisticsCollector(const StatisticsAggregation* spec, size_t bytes_max)
      : spec_(*spec), bytes_max_(bytes_max) {}

  // `postings` is a VALUES index of the field `group_by`, and `selected` are live points.
  Status AssignGroups(const index::Postings& postings, const std::vector<std::string>& scopes,
                      const index::NumberSet& selected);
  // Adds the points of `unread` that have at most one value, and removes them from it. The others
  // need their payloads, because an index does not say how often a point has a value.
  Status AddIndexed(const index::Postings& postings, const std::vector<std::string>& scopes,
                    index::NumberSet* unread);
  Status AddPayload(index::Number number, PayloadValue payload);
  // Sets `statistics` and `groups`. Call it once.
  void Finish(AggregationResult* result);

 private:
  // One element of the linked list of a point's groups.
  struct Membership {
    StatisticsGroup* group;
    size_t next;  // The position of the next element in `memberships_` plus 1, or 0 at the end.
  };

  // Returns the members of `numbers` in `lists`. The result is valid until the next call.
  std::span<const index::Number> MembersOf(std::span<const index::SegmentList> lists,
                                           const index::NumberSet& numbers);
  Status AddToGroups(index::Number number, const AggregationValue& value);
  Status AddBytes(size_t bytes);

  const StatisticsAggregation& spec_;
  const size_t bytes_max_;
  Statistics total_;
  std::map<AggregationValue, StatisticsGroup> groups_;
  size_t group_bytes_ = 0;
  absl::flat_hash_map<index::Number, size_t> first_memberships_;  // Like Membership::next.
  std::vector<Membership> memberships_;
  MemoryCharge memory_;
  // These only save allocations.
  std::vector<index::Posting> postings_;
  std::vector<index::Number> members_;
  std::vector<PayloadValue> values_;
};

}  // namespace vectron::shard
