#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "model/data_ops.h"

// A Select lists the payload fields and vectors that a read returns. Shards remove the other
// payload fields before responding, so that those fields use no memory in the rest of the request.

namespace vectron {

// Returns a selection of the payload values at `paths`. If `paths` is empty, it selects no payload.
Select SelectPaths(std::vector<PayloadPath> paths);

// Returns a selection that includes at least everything that `a` or `b` selects. Its vector names
// are sorted.
Select UnionOf(Select a, const Select& b);

// Removes the unselected fields from `payload` (a JSON object, or "" for none). Array elements
// keep their positions, so every selected path leads to the same values as before. Fails if the
// current request's work or memory budget (base/budget.h) is exceeded.
StatusOr<std::string> ProjectPayload(std::string_view payload, const Select& select);

}  // namespace vectron
