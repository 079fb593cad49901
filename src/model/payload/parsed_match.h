#pragma once

#include "base/error.h"
#include "model/payload/filter.h"
#include "model/payload/predicate.h"

namespace vectron {

// Returns whether a point matches `filter`. Unlike Matches() in filter.h, this uses the already
// parsed `payload` instead of parsing the JSON in `input`.
StatusOr<bool> MatchesParsedPayload(const Filter& filter, const FilterInput& input,
                                    PayloadValue payload);

}  // namespace vectron
