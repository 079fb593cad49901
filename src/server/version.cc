#include "server/version.h"

#include "index/kernels/kernels.h"
#include "vectron_revision.h"

namespace vectron::server {

std::string_view Version() { return VECTRON_VERSION; }

std::string_view Revision() { return VECTRON_REVISION; }

std::string_view BuildDescription() {
#if defined(__clang__)
  return "clang " __clang_version__ ", " VECTRON_BUILD_TYPE;
#else
  return "gcc " __VERSION__ ", " VECTRON_BUILD_TYPE;
#endif
}

std::string_view SimdInstructionSet() { return index::BestKernels().name; }

}  // namespace vectron::server
