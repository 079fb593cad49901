#pragma once

#include "base/error.h"
#include "model/payload/filter.h"
#include "model/payload/predicate.h"

namespace vectron {

// Like Matches, but takes the subject's payload in already parsed form.
StatusOr<bool> MatchesParsed(const Filter& filter, const FilterSubject& subject,
                             PayloadValue payload);

}  // namespace vectron
