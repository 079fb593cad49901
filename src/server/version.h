#pragma once

#include <string_view>

namespace vectron::server {

// The release version, for example "1.0.0".
std::string_view Version();
// The git revision, with "-dirty" if there were local changes, or "unknown" if built outside a git
// checkout.
std::string_view Revision();
// Compiler and build type.
std::string_view BuildDescription();
// The instruction set of the distance kernels in use, for example "avx2" or "neon".
std::string_view SimdInstructionSet();

}  // namespace vectron::server
