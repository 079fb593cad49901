#pragma once

#include <string_view>
#include <utility>

#include "base/check.h"
#include "model/payload/filter_json.h"

namespace vectron {

// Makes a filter from its REST form, which must be valid. "" and "{}" yield an empty filter.
inline FilterRef JsonFilter(std::string_view json) {
  StatusOr<FilterRef> filter = ParseFilterJson(json);
  VECTRON_CHECK_OK(filter.status());
  return *std::move(filter);
}

}  // namespace vectron
