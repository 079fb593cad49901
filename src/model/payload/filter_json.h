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
  kCondition,  // One condition, as in a formula.
};

// Parses and validates a client's filter. The result is empty if it has no conditions. Fails with
// LIMIT_EXCEEDED, or with INVALID_ARGUMENT and the location of the error.
StatusOr<FilterRef> ParseFilterJson(std::string_view json,
                                    FilterSyntax syntax = FilterSyntax::kFilter);

// Compiles the condition of a log entry from before shard command format 11. It may carry index
// options: {"text_analysis":{"title":{"tokenizer":"word"}},"uuid_fields":["owner"],"must":[...]}.
// The amount of work that this charges to the budget must never change: exceeding the budget fails
// the entry, and replay must reach the same result.
StatusOr<Filter> CompileLoggedJson(std::string_view json, FilterVersion version);

}  // namespace vectron
