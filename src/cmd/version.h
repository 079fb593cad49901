#pragma once

#include <string>
#include <string_view>

namespace vectron::cmd {

// The release version, for example "0.1.0".
std::string_view Version();
// The git revision, with "-dirty" if there were local changes, or "unknown" if built outside a git
// checkout.
std::string_view Revision();
// Compiler and build type.
std::string_view BuildDescription();
// The widest SIMD instruction set that both this CPU and the distance kernels support.
std::string_view CpuInstructions();

// The output of `vectron version`, as text or as a JSON object.
std::string VersionText();
std::string VersionJson();

}  // namespace vectron::cmd
