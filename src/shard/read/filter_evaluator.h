#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/error.h"
#include "model/payload/filter.h"
#include "shard/read/read_context.h"
#include "shard/read/value_lookup.h"

namespace vectron::shard {

// Finds the points that match a filter, in the indexes where possible and otherwise by reading
// their payloads. A field without an index gets one (ReadContext::FindOrRequest). Not thread-safe.
class FilterEvaluator {
 public:
  // Considers only the points of `tenant`, unless that is empty.
  FilterEvaluator(ReadContext* context, std::string_view tenant)
      : context_(*context), tenant_(tenant) {}

  // Returns live numbers. Fails if the filter is invalid, on a storage error, or if the current
  // request's work or memory budget runs out.
  StatusOr<NumberSet> Select(const FilterRef& filter);

 private:
  // Each of these returns the members of `candidates` that match.
  StatusOr<NumberSet> Find(const Filter& filter, NumberSet candidates);
  StatusOr<NumberSet> FindAtLeast(const Filter& filter, const NumberSet& candidates);
  StatusOr<NumberSet> Find(const Condition& condition, const NumberSet& candidates);
  StatusOr<NumberSet> FindByField(const Condition& condition, const NumberSet& candidates);
  StatusOr<NumberSet> FindByNested(const Condition& condition, NumberSet candidates);
  StatusOr<NumberSet> FindByVector(const Condition& condition, const NumberSet& candidates);
  StatusOr<NumberSet> FindByIds(const HasId& has_id, const NumberSet& candidates);
  StatusOr<NumberSet> FindInIds(absl::FunctionRef<bool(const PointId&)> matches,
                                const NumberSet& candidates);
  StatusOr<NumberSet> FindInPayloads(const Condition& condition, const NumberSet& candidates);

  // Returns nullopt if an index is missing. Only a phrase can yield points that do not match.
  StatusOr<std::optional<NumberSet>> FindInIndexes(const FieldCondition& field,
                                                   const NumberSet& candidates);
  // Returns the numbers that `look_up` adds in any scope of the tenant.
  StatusOr<NumberSet> LookUp(const index::Postings& postings,
                             absl::FunctionRef<Status(ValueLookup&)> look_up) const;
  // Whether the condition can be evaluated without reading points.
  bool IsIndexed(const Condition& condition) const;

  ReadContext& context_;
  const std::string_view tenant_;
};

}  // namespace vectron::shard
