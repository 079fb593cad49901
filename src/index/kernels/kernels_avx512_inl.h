#pragma once

// Shared implementation of kernels_avx512.cc and kernels_avx512_vnni.cc. Before including this
// file, each defines MultiplyAdd(sum, a, b), which multiplies 16-bit lanes and adds adjacent
// products to the 32-bit lanes of `sum`. It also defines AddLevelProducts(sum, levels,
// coordinates), which multiplies bytes for up to kLevelRunLength components, and
// WidenLevelSums(sum), which returns the total in 32-bit lanes. The unnamed namespace gives each
// file its own copy of the functions below. See kernels.h for what they compute and for their
// parameters.

namespace vectron::index {
namespace {

inline __mmask8 TailMask4(size_t first, size_t count) {
  return static_cast<__mmask8>(count - first >= 4 ? 15 : (1 << (count - first)) - 1);
}

inline __mmask16 TailMask16(size_t remaining) {
  return static_cast<__mmask16>(remaining >= 16 ? 0xffff : (1u << remaining) - 1);
}

inline __m256i AddHalves(__m512i a) {
  return _mm256_add_epi32(_mm512_castsi512_si256(a), _mm512_extracti64x4_epi64(a, 1));
}

inline __m128i HorizontalSums(const __m512i* a) {
  const __m256i low = _mm256_hadd_epi32(AddHalves(a[0]), AddHalves(a[1]));
  const __m256i high = _mm256_hadd_epi32(AddHalves(a[2]), AddHalves(a[3]));
  const __m256i all = _mm256_hadd_epi32(low, high);
  return _mm_add_epi32(_mm256_castsi256_si128(all), _mm256_extracti128_si256(all, 1));
}

inline __m256 AddHalves(__m512 a) {
  return _mm256_add_ps(_mm512_castps512_ps256(a), _mm512_extractf32x8_ps(a, 1));
}

inline __m128 HorizontalSums(const __m512* a) {
  const __m256 low = _mm256_hadd_ps(AddHalves(a[0]), AddHalves(a[1]));
  const __m256 high = _mm256_hadd_ps(AddHalves(a[2]), AddHalves(a[3]));
  const __m256 all = _mm256_hadd_ps(low, high);
  return _mm_add_ps(_mm256_castps256_ps128(all), _mm256_extractf128_ps(all, 1));
}

inline __m512i LoadCodes(const std::byte* row, size_t d) {
  return _mm512_cvtepu8_epi16(_mm256_loadu_si256(reinterpret_cast<const __m256i*>(row + d)));
}

template <CodeMetric kMetric>
inline void CodeSums(const int16_t* query, const int16_t* weights, const std::byte* const* rows,
                     size_t count, size_t padded, uint32_t* sums) {
  for (size_t first = 0; first < count; first += 4) {
    const FourRows four(rows, first, count);
    __m512i sum[4] = {_mm512_setzero_si512(), _mm512_setzero_si512(), _mm512_setzero_si512(),
                      _mm512_setzero_si512()};
    for (size_t d = 0; d < padded; d += 32) {
      const __m512i q = _mm512_loadu_si512(query + d);
      for (size_t i = 0; i < 4; ++i) {
        __m512i left = LoadCodes(four.row[i], d);
        __m512i right = q;
        if constexpr (kMetric != CodeMetric::kDot) left = right = _mm512_sub_epi16(left, q);
        if constexpr (kMetric == CodeMetric::kL2Weighted) {
          right = _mm512_mullo_epi16(right, _mm512_loadu_si512(weights + d));
        }
        if constexpr (kMetric == CodeMetric::kL1Weighted) {
          left = _mm512_abs_epi16(left);
          right = _mm512_loadu_si512(weights + d);
        }
        sum[i] = MultiplyAdd(sum[i], left, right);
      }
    }
    _mm_mask_storeu_epi32(sums + first, TailMask4(first, count), HorizontalSums(sum));
  }
}

// The SAD (sum of absolute differences) instruction gives one 64-bit sum per 8 bytes. The sums fit
// in 32 bits, so they are accumulated with 32-bit additions.
void L1Codes(const uint8_t* query, const std::byte* const* rows, size_t count, size_t padded,
             uint32_t* sums) {
  for (size_t first = 0; first < count; first += 4) {
    const FourRows four(rows, first, count);
    __m512i sum[4] = {_mm512_setzero_si512(), _mm512_setzero_si512(), _mm512_setzero_si512(),
                      _mm512_setzero_si512()};
    for (size_t d = 0; d < padded; d += 64) {
      const __m512i q = _mm512_loadu_si512(query + d);
      for (size_t i = 0; i < 4; ++i) {
        const __m512i x = _mm512_loadu_si512(four.row[i] + d);
        sum[i] = _mm512_add_epi32(sum[i], _mm512_sad_epu8(x, q));
      }
    }
    _mm_mask_storeu_epi32(sums + first, TailMask4(first, count), HorizontalSums(sum));
  }
}

template <FloatMetric kMetric>
inline void FloatSums(const float* query, const std::byte* const* rows, size_t count,
                      size_t dimension, float* sums, float* squares) {
  for (size_t first = 0; first < count; first += 4) {
    const FourRows four(rows, first, count);
    __m512 sum[4] = {_mm512_setzero_ps(), _mm512_setzero_ps(), _mm512_setzero_ps(),
                     _mm512_setzero_ps()};
    __m512 square[4] = {_mm512_setzero_ps(), _mm512_setzero_ps(), _mm512_setzero_ps(),
                        _mm512_setzero_ps()};
    for (size_t d = 0; d < dimension; d += 16) {
      const __mmask16 mask = TailMask16(dimension - d);
      const __m512 q = _mm512_maskz_loadu_ps(mask, query + d);
      for (size_t i = 0; i < 4; ++i) {
        const __m512 x =
            _mm512_maskz_loadu_ps(mask, reinterpret_cast<const float*>(four.row[i]) + d);
        if constexpr (kMetric == FloatMetric::kL2) {
          const __m512 difference = _mm512_sub_ps(x, q);
          sum[i] = _mm512_fmadd_ps(difference, difference, sum[i]);
        } else if constexpr (kMetric == FloatMetric::kL1) {
          sum[i] = _mm512_add_ps(sum[i], _mm512_abs_ps(_mm512_sub_ps(x, q)));
        } else {
          sum[i] = _mm512_fmadd_ps(x, q, sum[i]);
        }
        if constexpr (kMetric == FloatMetric::kDotNorm)
          square[i] = _mm512_fmadd_ps(x, x, square[i]);
      }
    }
    const __mmask8 mask = TailMask4(first, count);
    _mm_mask_storeu_ps(sums + first, mask, HorizontalSums(sum));
    if constexpr (kMetric == FloatMetric::kDotNorm) {
      _mm_mask_storeu_ps(squares + first, mask, HorizontalSums(square));
    }
  }
}

size_t Encode(const float* vector, const float* low, const float* inverse_step, size_t dimension,
              uint8_t* code) {
  size_t out_of_range = 0;
  for (size_t d = 0; d < dimension; d += 16) {
    const __mmask16 mask = TailMask16(dimension - d);
    const __m512 scaled = _mm512_mul_ps(_mm512_sub_ps(_mm512_maskz_loadu_ps(mask, vector + d),
                                                      _mm512_maskz_loadu_ps(mask, low + d)),
                                        _mm512_maskz_loadu_ps(mask, inverse_step + d));
    const unsigned below = _mm512_cmp_ps_mask(scaled, _mm512_set1_ps(-0.5f), _CMP_LT_OQ);
    const unsigned above = _mm512_cmp_ps_mask(scaled, _mm512_set1_ps(255.5f), _CMP_GT_OQ);
    out_of_range += static_cast<size_t>(__builtin_popcount(below | above));
    const __m512 clipped =
        _mm512_min_ps(_mm512_max_ps(scaled, _mm512_setzero_ps()), _mm512_set1_ps(255.0f));
    _mm_mask_storeu_epi8(code + d, mask, _mm512_cvtepi32_epi8(_mm512_cvtps_epi32(clipped)));
  }
  return out_of_range;
}

ScaledQuerySums SumScaledQuery(const float* query, const float* low, const float* step,
                               size_t dimension) {
  __m512 largest = _mm512_setzero_ps();
  __m512 total = _mm512_setzero_ps();
  __m512 offset = _mm512_setzero_ps();
  for (size_t d = 0; d < dimension; d += 16) {
    const __mmask16 mask = TailMask16(dimension - d);
    const __m512 q = _mm512_maskz_loadu_ps(mask, query + d);
    const __m512 factor = _mm512_abs_ps(_mm512_mul_ps(q, _mm512_maskz_loadu_ps(mask, step + d)));
    largest = _mm512_max_ps(factor, largest);
    total = _mm512_add_ps(total, factor);
    offset = _mm512_fmadd_ps(q, _mm512_maskz_loadu_ps(mask, low + d), offset);
  }
  alignas(64) float lanes[3][16];
  _mm512_store_ps(lanes[0], largest);
  _mm512_store_ps(lanes[1], total);
  _mm512_store_ps(lanes[2], offset);
  ScaledQuerySums sums = {0, 0, 0};
  for (size_t i = 0; i < 16; ++i) {
    sums.largest = lanes[0][i] > sums.largest ? lanes[0][i] : sums.largest;
    sums.total += lanes[1][i];
    sums.offset += lanes[2][i];
  }
  return sums;
}

void QuantizeScaledQuery(const float* query, const float* step, float scale, size_t dimension,
                         int16_t* factors) {
  for (size_t d = 0; d < dimension; d += 16) {
    const __mmask16 mask = TailMask16(dimension - d);
    const __m512 product = _mm512_mul_ps(_mm512_maskz_loadu_ps(mask, query + d),
                                         _mm512_maskz_loadu_ps(mask, step + d));
    const __m512i wide = _mm512_cvtps_epi32(_mm512_mul_ps(product, _mm512_set1_ps(scale)));
    _mm256_mask_storeu_epi16(factors + d, mask, _mm512_cvtepi32_epi16(wide));
  }
}

// One step of a panel fills a register. Two steps at a time keep enough sums in flight.
inline void DotTile(const int16_t* rows, const int16_t* panel, size_t length, size_t stride,
                    uint32_t* products) {
  __m512i sums[2][kTileRows] = {};
  const auto step = [&](size_t d, __m512i* sum) {
    const __m512i columns = _mm512_loadu_si512(panel + d * kPanelColumns);
#pragma GCC unroll 4
    for (size_t r = 0; r < kTileRows; ++r) {
      const __m512i pair =
          _mm512_maskz_broadcastd_epi32(0xFFFF, _mm_loadu_si32(rows + r * length + d));
      sum[r] = MultiplyAdd(sum[r], pair, columns);
    }
  };
  size_t d = 0;
  for (; d + 4 <= length; d += 4) {
    step(d, sums[0]);
    step(d + 2, sums[1]);
  }
  if (d < length) step(d, sums[0]);
#pragma GCC unroll 4
  for (size_t r = 0; r < kTileRows; ++r)
    _mm512_storeu_si512(products + r * stride, _mm512_add_epi32(sums[0][r], sums[1][r]));
}

inline void DotLevelTile(const int8_t* const* rows, const uint8_t* panel, size_t length,
                         size_t stride, int32_t* products) {
  __m512i totals[kTileRows] = {};
  for (size_t first = 0; first < length; first += kLevelRunLength) {
    const size_t end = length - first < kLevelRunLength ? length : first + kLevelRunLength;
    __m512i sums[2][kTileRows] = {};
    for (size_t d = first; d < end; d += 8) {
#pragma GCC unroll 8
      for (size_t i = 0; i < 2 * kTileRows; ++i) {
        const size_t at = d + i / kTileRows * 4;
        __m512i& sum = sums[i / kTileRows][i % kTileRows];
        sum = AddLevelProducts(
            sum, _mm512_loadu_si512(panel + at * kPanelColumns),
            _mm512_maskz_broadcastd_epi32(0xFFFF, _mm_loadu_si32(rows[i % kTileRows] + at)));
      }
    }
#pragma GCC unroll 8
    for (size_t i = 0; i < 2 * kTileRows; ++i) {
      __m512i& total = totals[i % kTileRows];
      total = _mm512_add_epi32(total, WidenLevelSums(sums[i / kTileRows][i % kTileRows]));
    }
  }
#pragma GCC unroll 4
  for (size_t r = 0; r < kTileRows; ++r) _mm512_storeu_si512(products + r * stride, totals[r]);
}

void SumNibbles(const uint8_t* tables, const uint8_t* codes, size_t row_count, size_t stride,
                size_t count, uint16_t* sums) {
  const __m512i mask = _mm512_set1_epi8(15);
  for (size_t first = 0; first < count; first += 64) {
    // A 16-bit lane has two codes. `both` gets the even one's sum plus 256 times the odd one's.
    __m512i both = _mm512_setzero_si512();
    __m512i odd = _mm512_setzero_si512();
    for (size_t j = 0; j < row_count; ++j) {
      const auto* const table = reinterpret_cast<const __m128i*>(tables + 32 * j);
      const __m512i bytes = _mm512_loadu_si512(codes + j * stride + first);
      const __m512i sum = _mm512_add_epi8(
          _mm512_shuffle_epi8(_mm512_maskz_broadcast_i32x4(0xFFFF, _mm_loadu_si128(table)),
                              bytes & mask),
          _mm512_shuffle_epi8(_mm512_maskz_broadcast_i32x4(0xFFFF, _mm_loadu_si128(table + 1)),
                              _mm512_srli_epi16(bytes, 4) & mask));
      both = _mm512_add_epi16(both, sum);
      odd = _mm512_add_epi16(odd, _mm512_srli_epi16(sum, 8));
    }
    const __m512i even = _mm512_sub_epi16(both, _mm512_slli_epi16(odd, 8));
    const __m512i low = _mm512_unpacklo_epi16(even, odd);
    const __m512i high = _mm512_unpackhi_epi16(even, odd);
    _mm512_storeu_si512(sums + first, _mm512_permutex2var_epi64(
                                          low, _mm512_setr_epi64(0, 1, 8, 9, 2, 3, 10, 11), high));
    _mm512_storeu_si512(
        sums + first + 32,
        _mm512_permutex2var_epi64(low, _mm512_setr_epi64(4, 5, 12, 13, 6, 7, 14, 15), high));
  }
}

}  // namespace
}  // namespace vectron::index
