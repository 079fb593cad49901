// Compiled with -mavx2 -mfma. Called only if the CPU supports both.

#include <immintrin.h>

#include "index/kernels/kernels_common_inl.h"

namespace vectron::index {
namespace {

inline __m128i HorizontalSums(const __m256i* a) {
  const __m256i low = _mm256_hadd_epi32(a[0], a[1]);
  const __m256i high = _mm256_hadd_epi32(a[2], a[3]);
  const __m256i all = _mm256_hadd_epi32(low, high);
  return _mm_add_epi32(_mm256_castsi256_si128(all), _mm256_extracti128_si256(all, 1));
}

inline __m128 HorizontalSums(const __m256* a) {
  const __m256 low = _mm256_hadd_ps(a[0], a[1]);
  const __m256 high = _mm256_hadd_ps(a[2], a[3]);
  const __m256 all = _mm256_hadd_ps(low, high);
  return _mm_add_ps(_mm256_castps256_ps128(all), _mm256_extractf128_ps(all, 1));
}

inline __m256i LoadCodes(const std::byte* row, size_t d) {
  return _mm256_cvtepu8_epi16(_mm_loadu_si128(reinterpret_cast<const __m128i*>(row + d)));
}

inline __m256i Load(const int16_t* values, size_t d) {
  return _mm256_loadu_si256(reinterpret_cast<const __m256i*>(values + d));
}

// Returns the partial sums for 16 components.
template <CodeMetric kMetric>
inline __m256i PartialSums(__m256i x, __m256i q, const int16_t* weights, size_t d) {
  if constexpr (kMetric == CodeMetric::kDot) return _mm256_madd_epi16(x, q);
  x = _mm256_sub_epi16(x, q);
  if constexpr (kMetric == CodeMetric::kL2) return _mm256_madd_epi16(x, x);
  if constexpr (kMetric == CodeMetric::kL1Weighted) x = _mm256_abs_epi16(x);
  const __m256i w = Load(weights, d);
  return _mm256_madd_epi16(x, kMetric == CodeMetric::kL1Weighted ? w : _mm256_mullo_epi16(x, w));
}

// Two partial sums are added before accumulating, to shorten the dependency chain (docs/adr/0011).
template <CodeMetric kMetric, size_t kRows>
inline void CodeSumsForRows(const int16_t* query, const int16_t* weights,
                            const std::byte* const* rows, size_t padded, uint32_t* sums) {
  __m256i sum[4] = {};
  for (size_t d = 0; d < padded; d += 32) {
    const __m256i q[2] = {Load(query, d), Load(query, d + 16)};
    for (size_t i = 0; i < kRows; ++i) {
      const __m256i low = PartialSums<kMetric>(LoadCodes(rows[i], d), q[0], weights, d);
      const __m256i high = PartialSums<kMetric>(LoadCodes(rows[i], d + 16), q[1], weights, d + 16);
      sum[i] = _mm256_add_epi32(sum[i], _mm256_add_epi32(low, high));
    }
  }
  alignas(16) uint32_t out[4];
  _mm_store_si128(reinterpret_cast<__m128i*>(out), HorizontalSums(sum));
  for (size_t i = 0; i < kRows; ++i) sums[i] = out[i];
}

template <CodeMetric kMetric>
inline void CodeSums(const int16_t* query, const int16_t* weights, const std::byte* const* rows,
                     size_t count, size_t padded, uint32_t* sums) {
  for (; count >= 4; count -= 4, rows += 4, sums += 4) {
    CodeSumsForRows<kMetric, 4>(query, weights, rows, padded, sums);
  }
  switch (count) {
    case 3:
      return CodeSumsForRows<kMetric, 3>(query, weights, rows, padded, sums);
    case 2:
      return CodeSumsForRows<kMetric, 2>(query, weights, rows, padded, sums);
    case 1:
      return CodeSumsForRows<kMetric, 1>(query, weights, rows, padded, sums);
  }
}

// The SAD (sum of absolute differences) instruction gives one 64-bit sum per 8 bytes. The sums fit
// in 32 bits, so they are accumulated with 32-bit additions.
void L1Codes(const uint8_t* query, const std::byte* const* rows, size_t count, size_t padded,
             uint32_t* sums) {
  for (size_t first = 0; first < count; first += 4) {
    const FourRows four(rows, first, count);
    __m256i sum[4] = {};
    for (size_t d = 0; d < padded; d += 32) {
      const __m256i q = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(query + d));
      for (size_t i = 0; i < 4; ++i) {
        const __m256i x = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(four.row[i] + d));
        sum[i] = _mm256_add_epi32(sum[i], _mm256_sad_epu8(x, q));
      }
    }
    alignas(16) uint32_t out[4];
    _mm_store_si128(reinterpret_cast<__m128i*>(out), HorizontalSums(sum));
    CopyOut(out, first, count, sums);
  }
}

// Loads eight floats starting at `d`, padded with zeros past the end.
inline __m256 LoadFloats(const float* values, size_t d, size_t dimension) {
  if (d + 8 <= dimension) return _mm256_loadu_ps(values + d);
  const __m256i lane_indexes = _mm256_setr_epi32(0, 1, 2, 3, 4, 5, 6, 7);
  const __m256i mask =
      _mm256_cmpgt_epi32(_mm256_set1_epi32(static_cast<int>(dimension - d)), lane_indexes);
  return _mm256_maskload_ps(values + d, mask);
}

template <FloatMetric kMetric>
inline void FloatSums(const float* query, const std::byte* const* rows, size_t count,
                      size_t dimension, float* sums, float* squares) {
  for (size_t first = 0; first < count; first += 4) {
    const FourRows four(rows, first, count);
    __m256 sum[4] = {};
    __m256 square[4] = {};
    for (size_t d = 0; d < dimension; d += 8) {
      const __m256 q = LoadFloats(query, d, dimension);
      for (size_t i = 0; i < 4; ++i) {
        const __m256 x = LoadFloats(reinterpret_cast<const float*>(four.row[i]), d, dimension);
        if constexpr (kMetric == FloatMetric::kL2) {
          const __m256 difference = _mm256_sub_ps(x, q);
          sum[i] = _mm256_fmadd_ps(difference, difference, sum[i]);
        } else if constexpr (kMetric == FloatMetric::kL1) {
          // Clear the sign bit.
          const __m256 difference = _mm256_andnot_ps(_mm256_set1_ps(-0.0f), _mm256_sub_ps(x, q));
          sum[i] = _mm256_add_ps(sum[i], difference);
        } else {
          sum[i] = _mm256_fmadd_ps(x, q, sum[i]);
        }
        if constexpr (kMetric == FloatMetric::kDotNorm)
          square[i] = _mm256_fmadd_ps(x, x, square[i]);
      }
    }
    alignas(16) float out[4];
    _mm_store_ps(out, HorizontalSums(sum));
    CopyOut(out, first, count, sums);
    if constexpr (kMetric == FloatMetric::kDotNorm) {
      _mm_store_ps(out, HorizontalSums(square));
      CopyOut(out, first, count, squares);
    }
  }
}

size_t Encode(const float* vector, const float* low, const float* inverse_step, size_t dimension,
              uint8_t* code) {
  size_t out_of_range = 0;
  size_t d = 0;
  for (; d + 8 <= dimension; d += 8) {
    const __m256 scaled =
        _mm256_mul_ps(_mm256_sub_ps(_mm256_loadu_ps(vector + d), _mm256_loadu_ps(low + d)),
                      _mm256_loadu_ps(inverse_step + d));
    const __m256 below = _mm256_cmp_ps(scaled, _mm256_set1_ps(-0.5f), _CMP_LT_OQ);
    const __m256 above = _mm256_cmp_ps(scaled, _mm256_set1_ps(255.5f), _CMP_GT_OQ);
    out_of_range += static_cast<size_t>(
        __builtin_popcount(static_cast<unsigned>(_mm256_movemask_ps(_mm256_or_ps(below, above)))));
    const __m256 clipped =
        _mm256_min_ps(_mm256_max_ps(scaled, _mm256_setzero_ps()), _mm256_set1_ps(255.0f));
    const __m256i wide = _mm256_cvtps_epi32(clipped);
    const __m128i words =
        _mm_packus_epi32(_mm256_castsi256_si128(wide), _mm256_extracti128_si256(wide, 1));
    _mm_storel_epi64(reinterpret_cast<__m128i*>(code + d), _mm_packus_epi16(words, words));
  }
  if (d < dimension) {
    out_of_range +=
        kScalarKernels.encode(vector + d, low + d, inverse_step + d, dimension - d, code + d);
  }
  return out_of_range;
}

ScaledQuerySums SumScaledQuery(const float* query, const float* low, const float* step,
                               size_t dimension) {
  __m256 largest = _mm256_setzero_ps();
  __m256 total = _mm256_setzero_ps();
  __m256 offset = _mm256_setzero_ps();
  for (size_t d = 0; d < dimension; d += 8) {
    const __m256 q = LoadFloats(query, d, dimension);
    const __m256 product = _mm256_mul_ps(q, LoadFloats(step, d, dimension));
    const __m256 factor = _mm256_andnot_ps(_mm256_set1_ps(-0.0f), product);
    largest = _mm256_max_ps(factor, largest);
    total = _mm256_add_ps(total, factor);
    offset = _mm256_fmadd_ps(q, LoadFloats(low, d, dimension), offset);
  }
  alignas(32) float lanes[3][8];
  _mm256_store_ps(lanes[0], largest);
  _mm256_store_ps(lanes[1], total);
  _mm256_store_ps(lanes[2], offset);
  ScaledQuerySums sums = {0, 0, 0};
  for (size_t i = 0; i < 8; ++i) {
    sums.largest = lanes[0][i] > sums.largest ? lanes[0][i] : sums.largest;
    sums.total += lanes[1][i];
    sums.offset += lanes[2][i];
  }
  return sums;
}

void QuantizeScaledQuery(const float* query, const float* step, float scale, size_t dimension,
                         int16_t* factors) {
  size_t d = 0;
  for (; d + 8 <= dimension; d += 8) {
    const __m256 product = _mm256_mul_ps(_mm256_loadu_ps(query + d), _mm256_loadu_ps(step + d));
    const __m256i wide = _mm256_cvtps_epi32(_mm256_mul_ps(product, _mm256_set1_ps(scale)));
    _mm_storeu_si128(
        reinterpret_cast<__m128i*>(factors + d),
        _mm_packs_epi32(_mm256_castsi256_si128(wide), _mm256_extracti128_si256(wide, 1)));
  }
  kScalarKernels.quantize_scaled_query(query + d, step + d, scale, dimension - d, factors + d);
}

// The 16-bit lanes of `part` cannot overflow. The worst case is 4-bit codes: a lane then sums 4
// products (2 bytes with 2 codes each), and each product has a magnitude of at most 15 * 128.
template <int kBits>
void PackedSums(const int8_t* query, const std::byte* const* rows, size_t count, size_t bytes,
                int32_t* sums) {
  const __m256i mask = _mm256_set1_epi8((1 << kBits) - 1);
  const __m256i ones = _mm256_set1_epi16(1);
  for (size_t first = 0; first < count; first += 4) {
    const FourRows four(rows, first, count);
    __m256i sum[4] = {};
    for (size_t j = 0; j < bytes; j += kPackedRowAlignmentBytes) {
#pragma GCC unroll 4
      for (size_t i = 0; i < 4; ++i) {
        __m256i x = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(four.row[i] + j));
        __m256i part = _mm256_setzero_si256();
#pragma GCC unroll 8
        for (size_t p = 0; p < 8 / kBits; ++p) {
          const __m256i q =
              _mm256_loadu_si256(reinterpret_cast<const __m256i*>(query + p * bytes + j));
          part = _mm256_add_epi16(part, _mm256_maddubs_epi16(_mm256_and_si256(x, mask), q));
          x = _mm256_srli_epi16(x, kBits);
        }
        sum[i] = _mm256_add_epi32(sum[i], _mm256_madd_epi16(part, ones));
      }
    }
    alignas(16) int32_t out[4];
    _mm_store_si128(reinterpret_cast<__m128i*>(out), HorizontalSums(sum));
    CopyOut(out, first, count, sums);
  }
}

inline void DotTile(const int16_t* rows, const int16_t* panel, size_t length, size_t stride,
                    uint32_t* products) {
  // With __m256i, which has 64-bit lanes, gcc 12 copies each sum to a new register in every step.
  using Sums = uint32_t __attribute__((vector_size(32)));
  Sums sums[kTileRows][2] = {};
  for (size_t d = 0; d < length; d += 2) {
    const __m256i low = Load(panel, d * kPanelColumns);
    const __m256i high = Load(panel, (d + 1) * kPanelColumns);
#pragma GCC unroll 4
    for (size_t r = 0; r < kTileRows; ++r) {
      const __m256i pair = _mm256_broadcastd_epi32(_mm_loadu_si32(rows + r * length + d));
      sums[r][0] += reinterpret_cast<Sums>(_mm256_madd_epi16(pair, low));
      sums[r][1] += reinterpret_cast<Sums>(_mm256_madd_epi16(pair, high));
    }
  }
#pragma GCC unroll 4
  for (size_t r = 0; r < kTileRows; ++r) {
    auto* const out = reinterpret_cast<__m256i*>(products + r * stride);
    _mm256_storeu_si256(out, reinterpret_cast<__m256i>(sums[r][0]));
    _mm256_storeu_si256(out + 1, reinterpret_cast<__m256i>(sums[r][1]));
  }
}

inline void DotLevelTile(const int8_t* const* rows, const uint8_t* panel, size_t length,
                         size_t stride, int32_t* products) {
  using Sums = int16_t __attribute__((vector_size(32)));
  for (size_t first = 0; first < length; first += kLevelRunLength) {
    const size_t end = length - first < kLevelRunLength ? length : first + kLevelRunLength;
    Sums sums[kTileRows][2] = {};
#pragma GCC unroll 2
    for (size_t d = first; d < end; d += 4) {
      const auto* const levels = reinterpret_cast<const __m256i*>(panel + d * kPanelColumns);
      const __m256i low = _mm256_loadu_si256(levels);
      const __m256i high = _mm256_loadu_si256(levels + 1);
#pragma GCC unroll 4
      for (size_t r = 0; r < kTileRows; ++r) {
        const __m256i four = _mm256_broadcastd_epi32(_mm_loadu_si32(rows[r] + d));
        sums[r][0] += reinterpret_cast<Sums>(_mm256_maddubs_epi16(low, four));
        sums[r][1] += reinterpret_cast<Sums>(_mm256_maddubs_epi16(high, four));
      }
    }
#pragma GCC unroll 8
    for (size_t i = 0; i < 2 * kTileRows; ++i) {
      auto* const out = reinterpret_cast<__m256i*>(products + i / 2 * stride) + i % 2;
      const __m256i sum =
          _mm256_madd_epi16(reinterpret_cast<__m256i>(sums[i / 2][i % 2]), _mm256_set1_epi16(1));
      _mm256_storeu_si256(out, first == 0 ? sum : _mm256_add_epi32(sum, _mm256_loadu_si256(out)));
    }
  }
}

void SumNibbles(const uint8_t* tables, const uint8_t* codes, size_t row_count, size_t stride,
                size_t count, uint16_t* sums) {
  const __m256i mask = _mm256_set1_epi8(15);
  for (size_t first = 0; first < count; first += 32) {
    // A 16-bit lane has two codes. `both` gets the even one's sum plus 256 times the odd one's.
    __m256i both = _mm256_setzero_si256();
    __m256i odd = _mm256_setzero_si256();
    for (size_t j = 0; j < row_count; ++j) {
      const auto* const table = reinterpret_cast<const __m128i*>(tables + 32 * j);
      const __m256i bytes =
          _mm256_loadu_si256(reinterpret_cast<const __m256i*>(codes + j * stride + first));
      const __m256i sum = _mm256_add_epi8(
          _mm256_shuffle_epi8(_mm256_broadcastsi128_si256(_mm_loadu_si128(table)), bytes & mask),
          _mm256_shuffle_epi8(_mm256_broadcastsi128_si256(_mm_loadu_si128(table + 1)),
                              _mm256_srli_epi16(bytes, 4) & mask));
      both = _mm256_add_epi16(both, sum);
      odd = _mm256_add_epi16(odd, _mm256_srli_epi16(sum, 8));
    }
    const __m256i even = _mm256_sub_epi16(both, _mm256_slli_epi16(odd, 8));
    const __m256i low = _mm256_unpacklo_epi16(even, odd);
    const __m256i high = _mm256_unpackhi_epi16(even, odd);
    auto* const out = reinterpret_cast<__m256i*>(sums + first);
    _mm256_storeu_si256(out, _mm256_permute2x128_si256(low, high, 0x20));
    _mm256_storeu_si256(out + 1, _mm256_permute2x128_si256(low, high, 0x31));
  }
}

}  // namespace

void DotPackedAvx2(const int8_t* query, const std::byte* const* rows, size_t count, size_t bytes,
                   uint32_t bits, int32_t* sums) {
  if (bits == 1) return PackedSums<1>(query, rows, count, bytes, sums);
  if (bits == 2) return PackedSums<2>(query, rows, count, bytes, sums);
  PackedSums<4>(query, rows, count, bytes, sums);
}

constexpr Kernels kAvx2Kernels = MakeKernels("avx2", DotPackedAvx2);

}  // namespace vectron::index
