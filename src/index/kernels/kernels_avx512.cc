// Compiled with -mavx512f -mavx512bw -mavx512vl -mavx512dq -mfma. Called only if the CPU supports
// them.

#include <immintrin.h>

#include "index/kernels/kernels_common_inl.h"

namespace vectron::index {
namespace {

inline __m512i MultiplyAdd(__m512i sum, __m512i a, __m512i b) {
  return _mm512_add_epi32(sum, _mm512_madd_epi16(a, b));
}

inline __m512i AddLevelProducts(__m512i sum, __m512i levels, __m512i coordinates) {
  return _mm512_add_epi16(sum, _mm512_maddubs_epi16(levels, coordinates));
}

inline __m512i WidenLevelSums(__m512i sum) { return _mm512_madd_epi16(sum, _mm512_set1_epi16(1)); }

}  // namespace
}  // namespace vectron::index

#include "index/kernels/kernels_avx512_inl.h"

namespace vectron::index {

constexpr Kernels kAvx512Kernels = MakeKernels("avx512", DotPackedAvx2);

}  // namespace vectron::index
