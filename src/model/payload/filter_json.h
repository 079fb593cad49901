#pragma once

#include <cstdint>
#include <string_view>

#include "base/error.h"
#include "model/payload/filter.h"
#include "model/payload/filter_ref.h"

// The JSON form of filters, which the REST API accepts and old Raft log entries contain.

namespace vectron {

enum class FilterSyntax : uint8_t {
  kFilter,     // An object with clauses such as "must", or null.
  kCondition,  // A single condition, as used in a scoring formula.
};

// Parses and validates a client's filter. The result is empty if it has no conditions. Fails with
// LIMIT_EXCEEDED, or with INVALID_ARGUMENT and the location of the error.
StatusOr<FilterRef> ParseFilterJson(std::string_view json,
                                    FilterSyntax syntax = FilterSyntax::kFilter);

// Compiles the JSON filter of a conditional write in a Raft log entry from before shard command
// format 11. The filter may include index options:
//   {"text_analysis":{"title":{"tokenizer":"word"}},"uuid_fields":["owner"],"must":[...]}
// The amount that this counts toward the work budget (base/budget.h) must never change. A write
// fails if it exceeds the budget, and replaying the entry must give the original result.
StatusOr<Filter> CompileJsonFromLogEntry(std::string_view json, FilterVersion version);

}  // namespace vectron
