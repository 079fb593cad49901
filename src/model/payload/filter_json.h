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

// Compiles the JSON filter of a conditional write in an old Raft log entry (command format version
// 10 or earlier). The filter may include the settings of the payload indexes that it uses:
//   {"text_analysis":{"title":{"tokenizer":"word"}},"uuid_fields":["owner"],"must":[...]}
// This function counts toward the write's work budget, a limit on its CPU use (base/budget.h). The
// amount counted must never change, because a write fails if it exceeds the budget, and replaying
// the entry must give the original result.
StatusOr<Filter> CompileJsonFromLogEntry(std::string_view json, FilterVersion version);

}  // namespace vectron
