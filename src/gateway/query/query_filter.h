#pragma once

#include <string>
#include <vector>

#include "model/point.h"

// Builds filters in the JSON format of SearchQuery::filter. An empty string matches every point.

namespace vectron::gateway {

// Returns the conjunction of `filters`.
std::string AllOf(const std::vector<std::string>& filters);
// Returns the disjunction of `filters`.
std::string AnyOf(const std::vector<std::string>& filters);
std::string WithIds(const std::vector<PointId>& ids);
std::string WithoutIds(const std::vector<PointId>& ids);

}  // namespace vectron::gateway
