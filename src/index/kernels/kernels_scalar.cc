// The reference implementation of the kernels, which is also the portable fallback. kernels.h
// documents each kernel and its parameters.

#include "index/kernels/kernels_common_inl.h"

namespace vectron::index {
namespace {

uint8_t Code(const std::byte* row, size_t d) { return static_cast<uint8_t>(row[d]); }
const float* Floats(const std::byte* row) { return reinterpret_cast<const float*>(row); }

template <CodeMetric kMetric>
inline void CodeSums(const int16_t* query, const int16_t* weights, const std::byte* const* rows,
                     size_t count, size_t padded, uint32_t* sums) {
  for (size_t i = 0; i < count; ++i) {
    uint32_t sum = 0;
    for (size_t d = 0; d < padded; ++d) {
      const int32_t difference = Code(rows[i], d) - query[d];
      int32_t term =
          kMetric == CodeMetric::kDot ? query[d] * Code(rows[i], d) : difference * difference;
      if constexpr (kMetric == CodeMetric::kL2Weighted) term *= weights[d];
      if constexpr (kMetric == CodeMetric::kL1Weighted)
        term = weights[d] * __builtin_abs(difference);
      sum += static_cast<uint32_t>(term);
    }
    sums[i] = sum;
  }
}

void L1Codes(const uint8_t* query, const std::byte* const* rows, size_t count, size_t padded,
             uint32_t* sums) {
  for (size_t i = 0; i < count; ++i) {
    uint32_t sum = 0;
    for (size_t d = 0; d < padded; ++d) {
      const int32_t difference = Code(rows[i], d) - query[d];
      sum += static_cast<uint32_t>(difference < 0 ? -difference : difference);
    }
    sums[i] = sum;
  }
}

// Returns term(0) + term(1) + ... using several accumulators. This keeps the rounding error small
// even with 65,535 dimensions, and lets the compiler vectorize the loop.
template <typename Term>
float Sum(size_t dimension, Term term) {
  constexpr size_t kParts = 16;
  float parts[kParts] = {};
  size_t d = 0;
  for (; d + kParts <= dimension; d += kParts) {
    for (size_t i = 0; i < kParts; ++i) parts[i] += term(d + i);
  }
  for (size_t i = 0; d < dimension; ++d, ++i) parts[i] += term(d);
  for (size_t half = kParts / 2; half > 0; half /= 2) {
    for (size_t i = 0; i < half; ++i) parts[i] += parts[i + half];
  }
  return parts[0];
}

float Square(float x) { return x * x; }

inline void DotTile(const int16_t* rows, const int16_t* panel, size_t length, size_t stride,
                    uint32_t* products) {
  for (size_t r = 0; r < kTileRows; ++r) {
    const int16_t* const row = rows + r * length;
    uint32_t sums[kPanelColumns] = {};
    for (size_t d = 0; d < length; d += 2) {
      const int16_t* const pairs = panel + d * kPanelColumns;
      for (size_t c = 0; c < kPanelColumns; ++c) {
        sums[c] += static_cast<uint32_t>(row[d] * pairs[2 * c] + row[d + 1] * pairs[2 * c + 1]);
      }
    }
    for (size_t c = 0; c < kPanelColumns; ++c) products[r * stride + c] = sums[c];
  }
}

inline void DotLevelTile(const int8_t* const* rows, const uint8_t* panel, size_t length,
                         size_t stride, int32_t* products) {
  for (size_t r = 0; r < kTileRows; ++r) {
    int32_t sums[kPanelColumns] = {};
    for (size_t d = 0; d < length; d += 4) {
      for (size_t i = 0; i < 4 * kPanelColumns; ++i)
        sums[i / 4] += rows[r][d + i % 4] * panel[d * kPanelColumns + i];
    }
    for (size_t c = 0; c < kPanelColumns; ++c) products[r * stride + c] = sums[c];
  }
}

template <FloatMetric kMetric>
inline void FloatSums(const float* query, const std::byte* const* rows, size_t count,
                      size_t dimension, float* sums, float* squares) {
  for (size_t i = 0; i < count; ++i) {
    const float* row = Floats(rows[i]);
    sums[i] = Sum(dimension, [&](size_t d) {
      if constexpr (kMetric == FloatMetric::kL2) return Square(row[d] - query[d]);
      return kMetric == FloatMetric::kL1 ? __builtin_fabsf(row[d] - query[d]) : row[d] * query[d];
    });
    if constexpr (kMetric == FloatMetric::kDotNorm)
      squares[i] = Sum(dimension, [&](size_t d) { return Square(row[d]); });
  }
}

size_t Encode(const float* vector, const float* low, const float* inverse_step, size_t dimension,
              uint8_t* code) {
  size_t out_of_range = 0;
  for (size_t d = 0; d < dimension; ++d) {
    const float scaled = (vector[d] - low[d]) * inverse_step[d];
    out_of_range += scaled < -0.5f || scaled > 255.5f;
    // This comparison order maps NaN (infinity times zero) to 0, as the SIMD kernels do.
    const float clipped = !(scaled > 0.0f) ? 0.0f : scaled > 255.0f ? 255.0f : scaled;
    code[d] = static_cast<uint8_t>(__builtin_rintf(clipped));
  }
  return out_of_range;
}

ScaledQuerySums SumScaledQuery(const float* query, const float* low, const float* step,
                               size_t dimension) {
  ScaledQuerySums sums = {0, 0, 0};
  for (size_t d = 0; d < dimension; ++d) {
    const float factor = __builtin_fabsf(query[d] * step[d]);
    if (factor > sums.largest) sums.largest = factor;
    sums.total += factor;
    sums.offset += query[d] * low[d];
  }
  return sums;
}

void QuantizeScaledQuery(const float* query, const float* step, float scale, size_t dimension,
                         int16_t* factors) {
  for (size_t d = 0; d < dimension; ++d) {
    factors[d] = static_cast<int16_t>(__builtin_rintf(query[d] * step[d] * scale));
  }
}

template <int kBits>
void PackedSums(const int8_t* query, const std::byte* const* rows, size_t count, size_t bytes,
                int32_t* sums) {
  for (size_t i = 0; i < count; ++i) {
    const auto* row = reinterpret_cast<const uint8_t*>(rows[i]);
    int32_t sum = 0;
    for (size_t j = 0; j < bytes; ++j) {
      int16_t part = 0;  // A 16-bit accumulator vectorizes better than a 32-bit one.
      for (int p = 0; p < 8 / kBits; ++p) {
        const int level = row[j] >> (p * kBits) & ((1 << kBits) - 1);
        part = static_cast<int16_t>(part + query[p * bytes + j] * level);
      }
      sum += part;
    }
    sums[i] = sum;
  }
}

void SumNibbles(const uint8_t* tables, const uint8_t* codes, size_t row_count, size_t stride,
                size_t count, uint16_t* sums) {
  for (size_t i = 0; i < count; ++i) sums[i] = 0;
  for (size_t j = 0; j < row_count; ++j, tables += 32, codes += stride) {
    for (size_t i = 0; i < count; ++i)
      sums[i] = static_cast<uint16_t>(sums[i] + tables[codes[i] & 15] + tables[16 + codes[i] / 16]);
  }
}

}  // namespace

void DotPackedPortable(const int8_t* query, const std::byte* const* rows, size_t count,
                       size_t bytes, uint32_t bits, int32_t* sums) {
  if (bits == 1) return PackedSums<1>(query, rows, count, bytes, sums);
  if (bits == 2) return PackedSums<2>(query, rows, count, bytes, sums);
  PackedSums<4>(query, rows, count, bytes, sums);
}

constexpr Kernels kScalarKernels = MakeKernels("scalar", DotPackedPortable);

}  // namespace vectron::index
