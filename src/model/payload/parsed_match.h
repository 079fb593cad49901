#pragma once

#include "base/error.h"
#include "model/payload/filter.h"
#include "model/payload/predicate.h"

namespace vectron {

// Like Matches, but takes an already parsed payload.
StatusOr<bool> MatchesParsed(const Filter& filter, const FilterInput& input, PayloadValue payload);

}  // namespace vectron
