#pragma once

// Code shared by kernels_neon.cc and kernels_neon_dotprod.cc. The unnamed namespace gives each file
// its own copy. Each file defines two functions before it includes this header:
// - AddSum(sum, a) adds the 16 bytes of `a` to the four lanes of `sum`.
// - AddSquares(sum, a) adds the squares of those bytes.
//
// A row is one stored vector, either floats or an 8-bit code. `padded` is the length of a code in
// bytes, including zero padding. kernels.h specifies each kernel.

namespace vectron::index {
namespace {

inline uint8x16_t LoadCodes(const std::byte* row, size_t d) {
  return vld1q_u8(reinterpret_cast<const uint8_t*>(row + d));
}

// Loads 16 query components, which are in 0..255, as bytes.
inline uint8x16_t LoadQueryBytes(const int16_t* query, size_t d) {
  return vcombine_u8(vqmovun_s16(vld1q_s16(query + d)), vqmovun_s16(vld1q_s16(query + d + 8)));
}

inline uint16x8_t LoadWeights(const int16_t* weights, size_t d) {
  return vreinterpretq_u16_s16(vld1q_s16(weights + d));
}

// Adds the products a[i] * b[i] to `sum`, two per lane.
inline uint32x4_t MultiplyAdd(uint32x4_t sum, uint16x8_t a, uint16x8_t b) {
  return vmlal_high_u16(vmlal_u16(sum, vget_low_u16(a), vget_low_u16(b)), a, b);
}

inline int32x4_t MultiplyAdd(int32x4_t sum, int16x8_t a, int16x8_t b) {
  return vmlal_high_s16(vmlal_s16(sum, vget_low_s16(a), vget_low_s16(b)), a, b);
}

// Calls add(sum, differences, d) with the absolute differences between each row and the query, 16
// components at a time.
template <typename LoadQuery, typename Add>
inline void DifferenceSums(const LoadQuery& load_query, const std::byte* const* rows, size_t count,
                           size_t padded, uint32_t* sums, const Add& add) {
  for (size_t first = 0; first < count; first += 4) {
    const FourRows four(rows, first, count);
    uint32x4_t sum[4] = {vdupq_n_u32(0), vdupq_n_u32(0), vdupq_n_u32(0), vdupq_n_u32(0)};
    for (size_t d = 0; d < padded; d += 16) {
      const uint8x16_t q = load_query(d);
      for (size_t i = 0; i < 4; ++i) {
        sum[i] = add(sum[i], vabdq_u8(LoadCodes(four.row[i], d), q), d);
      }
    }
    uint32_t out[4];
    for (size_t i = 0; i < 4; ++i) out[i] = vaddvq_u32(sum[i]);
    CopyOut(out, first, count, sums);
  }
}

inline void DotTile(const int16_t* signed_rows, const int16_t* signed_panel, size_t length,
                    size_t stride, uint32_t* products) {
  const auto* const rows = reinterpret_cast<const uint16_t*>(signed_rows);
  const auto* const panel = reinterpret_cast<const uint16_t*>(signed_panel);
  uint32x4_t sums[kTileRows][4] = {};
  for (size_t d = 0; d < length; d += 2) {
    // These loads separate component d of eight columns from component d + 1.
    const uint16x8x2_t low = vld2q_u16(panel + d * kPanelColumns);
    const uint16x8x2_t high = vld2q_u16(panel + (d + 1) * kPanelColumns);
#pragma GCC unroll 4
    for (size_t r = 0; r < kTileRows; ++r) {
#pragma GCC unroll 2
      for (size_t i = 0; i < 2; ++i) {
        const uint16_t x = rows[r * length + d + i];
        sums[r][0] = vmlal_n_u16(sums[r][0], vget_low_u16(low.val[i]), x);
        sums[r][1] = vmlal_high_n_u16(sums[r][1], low.val[i], x);
        sums[r][2] = vmlal_n_u16(sums[r][2], vget_low_u16(high.val[i]), x);
        sums[r][3] = vmlal_high_n_u16(sums[r][3], high.val[i], x);
      }
    }
  }
  for (size_t r = 0; r < kTileRows; ++r) {
    for (size_t i = 0; i < 4; ++i) vst1q_u32(products + r * stride + 4 * i, sums[r][i]);
  }
}

inline void DotLevelTile(const int8_t* const* rows, const uint8_t* panel, size_t length,
                         size_t stride, int32_t* products) {
  int32x4_t sums[kTileRows][4] = {};
  for (size_t d = 0; d < length; d += 4) {
    const int8x16x4_t levels =
        vld1q_s8_x4(reinterpret_cast<const int8_t*>(panel) + d * kPanelColumns);
#pragma GCC unroll 4
    for (size_t r = 0; r < kTileRows; ++r) {
      int32_t word = 0;
      __builtin_memcpy(&word, rows[r] + d, sizeof(word));
      const int8x16_t four = vreinterpretq_s8_s32(vdupq_n_s32(word));
#pragma GCC unroll 4
      for (size_t i = 0; i < 4; ++i) sums[r][i] = AddProducts(sums[r][i], levels.val[i], four);
    }
  }
  for (size_t r = 0; r < kTileRows; ++r) {
    for (size_t i = 0; i < 4; ++i) vst1q_s32(products + r * stride + 4 * i, sums[r][i]);
  }
}

void L1Codes(const uint8_t* query, const std::byte* const* rows, size_t count, size_t padded,
             uint32_t* sums) {
  DifferenceSums([&](size_t d) { return vld1q_u8(query + d); }, rows, count, padded, sums,
                 [](uint32x4_t sum, uint8x16_t a, size_t) { return AddSum(sum, a); });
}

inline void DotCodes(const int16_t* query, const std::byte* const* rows, size_t count,
                     size_t padded, int32_t* sums) {
  for (size_t first = 0; first < count; first += 4) {
    const FourRows four(rows, first, count);
    int32x4_t sum[4] = {vdupq_n_s32(0), vdupq_n_s32(0), vdupq_n_s32(0), vdupq_n_s32(0)};
    for (size_t d = 0; d < padded; d += 16) {
      const int16x8_t low = vld1q_s16(query + d);
      const int16x8_t high = vld1q_s16(query + d + 8);
      for (size_t i = 0; i < 4; ++i) {
        const uint8x16_t x = LoadCodes(four.row[i], d);
        sum[i] = MultiplyAdd(sum[i], low, vreinterpretq_s16_u16(vmovl_u8(vget_low_u8(x))));
        sum[i] = MultiplyAdd(sum[i], high, vreinterpretq_s16_u16(vmovl_high_u8(x)));
      }
    }
    int32_t out[4];
    for (size_t i = 0; i < 4; ++i) out[i] = vaddvq_s32(sum[i]);
    CopyOut(out, first, count, sums);
  }
}

template <CodeMetric kMetric>
inline void CodeSums(const int16_t* query, const int16_t* weights, const std::byte* const* rows,
                     size_t count, size_t padded, uint32_t* sums) {
  if constexpr (kMetric == CodeMetric::kDot)
    return DotCodes(query, rows, count, padded, reinterpret_cast<int32_t*>(sums));
  const auto add = [&](uint32x4_t sum, uint8x16_t a, size_t d) {
    if constexpr (kMetric == CodeMetric::kL2) return AddSquares(sum, a);
    const uint16x8_t halves[2] = {vmovl_u8(vget_low_u8(a)), vmovl_high_u8(a)};
    for (size_t i = 0; i < 2; ++i) {
      uint16x8_t factors = LoadWeights(weights, d + 8 * i);
      if constexpr (kMetric == CodeMetric::kL2Weighted) factors = vmulq_u16(halves[i], factors);
      sum = MultiplyAdd(sum, halves[i], factors);
    }
    return sum;
  };
  DifferenceSums([&](size_t d) { return LoadQueryBytes(query, d); }, rows, count, padded, sums,
                 add);
}

// Loads four floats starting at `d`, padded with zeros past the end.
inline float32x4_t LoadFloats(const float* values, size_t d, size_t dimension) {
  if (d + 4 <= dimension) return vld1q_f32(values + d);
  float last[4] = {0, 0, 0, 0};
  for (size_t i = 0; d + i < dimension; ++i) last[i] = values[d + i];
  return vld1q_f32(last);
}

template <FloatMetric kMetric>
inline void FloatSums(const float* query, const std::byte* const* rows, size_t count,
                      size_t dimension, float* sums, float* squares) {
  // Summing in blocks keeps the rounding error small even with 65,535 dimensions.
  constexpr size_t kBlockDimension = 4096;
  for (size_t first = 0; first < count; first += 4) {
    const FourRows four(rows, first, count);
    float sum_total[4] = {};
    float square_total[4] = {};
    for (size_t begin = 0; begin < dimension; begin += kBlockDimension) {
      const size_t end = dimension - begin < kBlockDimension ? dimension : begin + kBlockDimension;
      float32x4_t sum[4] = {vdupq_n_f32(0), vdupq_n_f32(0), vdupq_n_f32(0), vdupq_n_f32(0)};
      float32x4_t square[4] = {vdupq_n_f32(0), vdupq_n_f32(0), vdupq_n_f32(0), vdupq_n_f32(0)};
      for (size_t d = begin; d < end; d += 4) {
        const float32x4_t q = LoadFloats(query, d, dimension);
        for (size_t i = 0; i < 4; ++i) {
          const float32x4_t x =
              LoadFloats(reinterpret_cast<const float*>(four.row[i]), d, dimension);
          if constexpr (kMetric == FloatMetric::kL2) {
            const float32x4_t difference = vsubq_f32(x, q);
            sum[i] = vfmaq_f32(sum[i], difference, difference);
          } else if constexpr (kMetric == FloatMetric::kL1) {
            sum[i] = vaddq_f32(sum[i], vabdq_f32(x, q));
          } else {
            sum[i] = vfmaq_f32(sum[i], x, q);
          }
          if constexpr (kMetric == FloatMetric::kDotNorm) square[i] = vfmaq_f32(square[i], x, x);
        }
      }
      for (size_t i = 0; i < 4; ++i) {
        sum_total[i] += vaddvq_f32(sum[i]);
        square_total[i] += vaddvq_f32(square[i]);
      }
    }
    CopyOut(sum_total, first, count, sums);
    if constexpr (kMetric == FloatMetric::kDotNorm) CopyOut(square_total, first, count, squares);
  }
}

size_t Encode(const float* vector, const float* low, const float* inverse_step, size_t dimension,
              uint8_t* code) {
  uint32x4_t out_of_range = vdupq_n_u32(0);  // Accumulates -1 per out-of-range component.
  size_t d = 0;
  for (; d + 8 <= dimension; d += 8) {
    uint16x4_t words[2];
    for (size_t half = 0; half < 2; ++half) {
      const size_t at = d + 4 * half;
      const float32x4_t scaled = vmulq_f32(vsubq_f32(vld1q_f32(vector + at), vld1q_f32(low + at)),
                                           vld1q_f32(inverse_step + at));
      const uint32x4_t below = vcltq_f32(scaled, vdupq_n_f32(-0.5f));
      const uint32x4_t above = vcgtq_f32(scaled, vdupq_n_f32(255.5f));
      out_of_range = vaddq_u32(out_of_range, vorrq_u32(below, above));
      // If one operand is NaN, these intrinsics return the other.
      const float32x4_t clipped =
          vminnmq_f32(vmaxnmq_f32(scaled, vdupq_n_f32(0)), vdupq_n_f32(255));
      words[half] = vmovn_u32(vcvtnq_u32_f32(clipped));
    }
    vst1_u8(code + d, vmovn_u16(vcombine_u16(words[0], words[1])));
  }
  const auto count = static_cast<size_t>(0 - vaddvq_u32(out_of_range));
  return count +
         kScalarKernels.encode(vector + d, low + d, inverse_step + d, dimension - d, code + d);
}

ScaledQuerySums SumScaledQuery(const float* query, const float* low, const float* step,
                               size_t dimension) {
  float32x4_t largest = vdupq_n_f32(0);
  float32x4_t total = vdupq_n_f32(0);
  float32x4_t offset = vdupq_n_f32(0);
  for (size_t d = 0; d < dimension; d += 4) {
    const float32x4_t q = LoadFloats(query, d, dimension);
    const float32x4_t factor = vabsq_f32(vmulq_f32(q, LoadFloats(step, d, dimension)));
    largest = vmaxq_f32(largest, factor);
    total = vaddq_f32(total, factor);
    offset = vfmaq_f32(offset, q, LoadFloats(low, d, dimension));
  }
  return {vmaxvq_f32(largest), vaddvq_f32(total), vaddvq_f32(offset)};
}

void QuantizeScaledQuery(const float* query, const float* step, float scale, size_t dimension,
                         int16_t* factors) {
  size_t d = 0;
  for (; d + 4 <= dimension; d += 4) {
    const float32x4_t product = vmulq_f32(vld1q_f32(query + d), vld1q_f32(step + d));
    vst1_s16(factors + d, vqmovn_s32(vcvtnq_s32_f32(vmulq_n_f32(product, scale))));
  }
  kScalarKernels.quantize_scaled_query(query + d, step + d, scale, dimension - d, factors + d);
}

void SumNibbles(const uint8_t* tables, const uint8_t* codes, size_t row_count, size_t stride,
                size_t count, uint16_t* sums) {
  for (size_t first = 0; first < count; first += 16) {
    uint16x8_t low = vdupq_n_u16(0);
    uint16x8_t high = vdupq_n_u16(0);
    for (size_t j = 0; j < row_count; ++j) {
      const uint8x16_t bytes = vld1q_u8(codes + j * stride + first);
      const uint8x16_t sum =
          vaddq_u8(vqtbl1q_u8(vld1q_u8(tables + 32 * j), vandq_u8(bytes, vdupq_n_u8(15))),
                   vqtbl1q_u8(vld1q_u8(tables + 32 * j + 16), vshrq_n_u8(bytes, 4)));
      low = vaddw_u8(low, vget_low_u8(sum));
      high = vaddw_high_u8(high, sum);
    }
    vst1q_u16(sums + first, low);
    vst1q_u16(sums + first + 8, high);
  }
}

}  // namespace
}  // namespace vectron::index
