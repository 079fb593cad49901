#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "model/payload/filter.h"
#include "model/payload/predicate.h"

// The semantics of FilterVersion::kV1, used only to replay old Raft log entries. Do not fix bugs in
// these functions: a replay must reach the result that was acknowledged and that other replicas
// hold.

namespace vectron::filter_v1 {

// Accepts fewer formats than vectron::ParseTimeUs.
std::optional<int64_t> ParseTimeUs(std::string_view text);

// Sets `match->tokens`. `match->analyzer` is null if the field has no text index.
void Tokenize(MatchText* match);

// Tests one value. Unlike in later versions, ranges compare numbers as doubles, 1.0 does not equal
// 1, and a text condition on a field with no text index is a substring search.
bool ValueMatches(const ValuePredicate& predicate, PayloadValue value);

}  // namespace vectron::filter_v1
