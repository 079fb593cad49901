#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "model/data_ops.h"

// Payload projection in the shard, so that unrequested fields use no memory in later stages.

namespace vectron {

// Selects the payload values at `paths`; no payload if there are no paths.
Select SelectPaths(std::vector<PayloadPath> paths);

// A selection that covers both arguments, with its vector names sorted. It may cover more.
Select UnionOf(Select a, const Select& b);

// Removes the unselected fields from `payload` (a JSON object, or "" for none). Array elements
// keep their positions, so every selected path leads to the same values as before. Fails with
// the error of this thread's budget.
StatusOr<std::string> ProjectPayload(std::string_view payload, const Select& select);

}  // namespace vectron
