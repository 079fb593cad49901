#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "model/data_ops.h"

// Payload projection in the shard, so that unrequested fields use no memory in later stages.

namespace vectron {

// Selects the payload values at `paths`; no payload if there are no paths.
Select SelectPaths(std::vector<PayloadPath> paths);

// Returns a selection that includes at least everything that `a` or `b` selects. Its vector names
// are sorted.
Select UnionOf(Select a, const Select& b);

// Removes the unselected fields from `payload` (a JSON object, or "" for none). Array elements
// keep their positions, so every selected path leads to the same values as before. Fails if the
// current request's work or memory budget (base/budget.h) is exceeded.
StatusOr<std::string> ProjectPayload(std::string_view payload, const Select& select);

}  // namespace vectron
