#pragma once

#include "common/error.h"
#include "common/payload/filter.h"
#include "common/payload/predicate.h"

namespace vectron {

// Like Matches, but takes the subject's payload in already parsed form.
StatusOr<bool> MatchesParsed(const Filter& filter, const FilterSubject& subject,
                             PayloadValue payload);

}  // namespace vectron
