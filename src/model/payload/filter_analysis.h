#pragma once

#include <string>
#include <string_view>

#include "model/payload/index.h"
#include "model/payload/path.h"

namespace vectron {

// Text and uuid indexes affect what a condition matches. Shards do not know a collection's indexes,
// so the gateway adds their options to the filter, by field path:
//   {"text_analysis":{"title":{"tokenizer":"word"}},"uuid_fields":["owner"],"must":[...]}
inline constexpr std::string_view kFilterAnalysisKey = "text_analysis";
inline constexpr std::string_view kFilterUuidFieldsKey = "uuid_fields";

// Adds the options that the conditions of `filter` need, and returns whether it changed `filter`.
// Idempotent. Leaves an invalid filter unchanged.
bool AddIndexOptions(const PayloadSchema& schema, std::string* filter);

// Whether the strings at `path` are compared as UUIDs.
bool HasUuidIndex(const PayloadSchema& schema, const PayloadPath& path);

// Returns a filter that reads every field in `schema`, using a token match for text fields.
// Evaluating it prepares everything that other filters on those fields need. Returns "" if the
// schema is empty.
std::string FilterOverIndexes(const PayloadSchema& schema);

}  // namespace vectron
