#pragma once

#include <string_view>

namespace vectron::api::rest {

// The Qdrant API version that is implemented. Clients compare it with their own and warn if the
// minor versions differ by more than one.
inline constexpr std::string_view kQdrantApiVersion = "1.20.0";

}  // namespace vectron::api::rest
