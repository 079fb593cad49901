// Compiled with the flags of kernels_avx512.cc plus -mavx512vnni. Called only if the CPU supports
// all of those instruction sets.

#include <immintrin.h>

#include "index/kernels/kernels_common_inl.h"

namespace vectron::index {
namespace {

inline __m512i MultiplyAdd(__m512i sum, __m512i a, __m512i b) {
  return _mm512_dpwssd_epi32(sum, a, b);
}

inline __m512i AddLevelProducts(__m512i sum, __m512i levels, __m512i coordinates) {
  return _mm512_dpbusd_epi32(sum, levels, coordinates);
}

inline __m512i WidenLevelSums(__m512i sum) { return sum; }

}  // namespace
}  // namespace vectron::index

#include "index/kernels/kernels_avx512_inl.h"

namespace vectron::index {

constexpr Kernels kAvx512VnniKernels = MakeKernels("avx512vnni", DotPackedAvx2);

}  // namespace vectron::index
