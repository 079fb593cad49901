// Compiled with -march=armv8.2-a+dotprod. These kernels are called only if the CPU has the dot
// product instructions.

#include <arm_neon.h>

#include "index/kernels/kernels_common_inl.h"

namespace vectron::index {
namespace {

// Adds the squares of the 16 bytes of `a` to the four lanes of `sum`.
inline uint32x4_t AddSquares(uint32x4_t sum, uint8x16_t a) { return vdotq_u32(sum, a, a); }

// Adds the 16 bytes of `a` to the four lanes of `sum`.
inline uint32x4_t AddSum(uint32x4_t sum, uint8x16_t a) { return vdotq_u32(sum, a, vdupq_n_u8(1)); }

// Adds four adjacent products of small bytes to each lane of `sum`.
inline int32x4_t AddProducts(int32x4_t sum, int8x16_t a, int8x16_t b) {
  return vdotq_s32(sum, a, b);
}

}  // namespace
}  // namespace vectron::index

#include "index/kernels/kernels_neon_inl.h"

namespace vectron::index {

constexpr Kernels kNeonDotprodKernels = MakeKernels("neondotprod", DotPackedPortable);

}  // namespace vectron::index
