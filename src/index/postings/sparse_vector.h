#pragma once

#include <cstdint>
#include <span>

#include "base/error.h"

namespace vectron::index {

// Returns INVALID_ARGUMENT, calling the vector `what`, unless it has one finite weight for each
// term, and its terms are strictly ascending.
Status ValidateSparse(std::span<const uint32_t> terms, std::span<const float> weights,
                      const char* what);

}  // namespace vectron::index
