#pragma once

#include <string>

#include "base/error.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api {

// Serializes a filter to the JSON format of SearchQuery::filter, or to "" if it has no conditions.
// Returns INVALID_ARGUMENT for an empty condition. The gateway validates paths, coordinates and the
// number of conditions.
StatusOr<std::string> ToFilter(const ::vectron::v1::Filter& filter);
StatusOr<std::string> ToCondition(const ::vectron::v1::Condition& condition);

}  // namespace vectron::api
