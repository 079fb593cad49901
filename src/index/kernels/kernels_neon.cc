// Baseline NEON, which every 64-bit ARM CPU supports.

#include <arm_neon.h>

#include "index/kernels/kernels_common_inl.h"

namespace vectron::index {
namespace {

// kernels_neon_inl.h, included below, uses these helpers.

// Adds the squares of the 16 bytes of `a` to the four lanes of `sum`.
inline uint32x4_t AddSquares(uint32x4_t sum, uint8x16_t a) {
  sum = vpadalq_u16(sum, vmull_u8(vget_low_u8(a), vget_low_u8(a)));
  return vpadalq_u16(sum, vmull_high_u8(a, a));
}

// Adds the 16 bytes of `a` to the four lanes of `sum`.
inline uint32x4_t AddSum(uint32x4_t sum, uint8x16_t a) { return vpadalq_u16(sum, vpaddlq_u8(a)); }

// Adds four adjacent products of small bytes to each lane of `sum`.
inline int32x4_t AddProducts(int32x4_t sum, int8x16_t a, int8x16_t b) {
  return vpadalq_s16(sum,
                     vpaddq_s16(vmull_s8(vget_low_s8(a), vget_low_s8(b)), vmull_high_s8(a, b)));
}

}  // namespace
}  // namespace vectron::index

#include "index/kernels/kernels_neon_inl.h"

namespace vectron::index {

constexpr Kernels kNeonKernels = MakeKernels("neon", DotPackedPortable);

}  // namespace vectron::index
