#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "model/payload/filter.h"
#include "model/payload/predicate.h"

// The semantics of FilterVersion::kV1, used only to replay old Raft log entries. Do not fix bugs in
// these functions: replaying an entry must give the same result as when it was first applied, or
// replicas would diverge.

namespace vectron::filter_v1 {

// Accepts fewer formats than vectron::ParseTimeUs.
std::optional<int64_t> ParseTimeUs(std::string_view text);

// Splits the text of a full-text condition into `match->tokens`. `match->analyzer` is null if the
// payload field has no text index.
void Tokenize(MatchText* match);

// Returns whether `value` satisfies `predicate`. Differs from later versions in three ways:
// - Range conditions compare numbers as doubles.
// - In equality conditions, 1.0 does not equal 1.
// - A text condition on a field with no text index is a substring search.
bool ValueMatches(const ValuePredicate& predicate, PayloadValue value);

}  // namespace vectron::filter_v1
