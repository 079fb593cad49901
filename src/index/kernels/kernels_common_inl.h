#pragma once

// The code that all implementations of kernels.h share. The unnamed namespace gives each
// implementation file a copy for its own instruction set.

#include <type_traits>

#include "index/kernels/kernels.h"

namespace vectron::index {
namespace {

// Four rows starting at `first`. The last row is repeated if the batch ends early.
struct FourRows {
  const std::byte* row[4];

  FourRows(const std::byte* const* rows, size_t first, size_t count) {
    for (size_t i = 0; i < 4; ++i) row[i] = rows[first + i < count ? first + i : count - 1];
  }
};

template <typename T>
inline void CopyOut(const T* four, size_t first, size_t count, T* out) {
  for (size_t i = 0; i < 4 && first + i < count; ++i) out[first + i] = four[i];
}

enum class CodeMetric { kL2, kL2Weighted, kDot, kL1Weighted };
enum class FloatMetric { kL2, kL1, kDot, kDotNorm };

// Each implementation defines these functions. Those that are not templates are members of Kernels.
// `weights` and `squares` are null for the metrics that have none.
template <CodeMetric kMetric>
inline void CodeSums(const int16_t* query, const int16_t* weights, const std::byte* const* rows,
                     size_t count, size_t padded, uint32_t* sums);
template <FloatMetric kMetric>
inline void FloatSums(const float* query, const std::byte* const* rows, size_t count,
                      size_t dimension, float* sums, float* squares);
// These multiply kTileRows rows by one panel. The rows of `products` are `stride` apart.
inline void DotTile(const int16_t* rows, const int16_t* panel, size_t length, size_t stride,
                    uint32_t* products);
inline void DotLevelTile(const int8_t* const* rows, const uint8_t* panel, size_t length,
                         size_t stride, int32_t* products);
std::remove_pointer_t<decltype(Kernels::l1_codes)> L1Codes;
std::remove_pointer_t<decltype(Kernels::sum_nibbles)> SumNibbles;
std::remove_pointer_t<decltype(Kernels::encode)> Encode;
std::remove_pointer_t<decltype(Kernels::sum_scaled_query)> SumScaledQuery;
std::remove_pointer_t<decltype(Kernels::quantize_scaled_query)> QuantizeScaledQuery;

template <CodeMetric kMetric, typename Sum>
void UnweightedCodeSums(const int16_t* query, const std::byte* const* rows, size_t count,
                        size_t padded, Sum* sums) {
  CodeSums<kMetric>(query, nullptr, rows, count, padded, reinterpret_cast<uint32_t*>(sums));
}

template <FloatMetric kMetric>
void FloatSumsWithoutNorms(const float* query, const std::byte* const* rows, size_t count,
                           size_t dimension, float* sums) {
  FloatSums<kMetric>(query, rows, count, dimension, sums, nullptr);
}

// A 16-bit lane can add up pairs of products of levels for this many components.
inline constexpr size_t kLevelRunLength = 256;

inline void DotPanels(const int16_t* rows, size_t row_count, const int16_t* panels,
                      size_t column_count, size_t length, uint32_t* products) {
  for (size_t column = 0; column < column_count; column += kPanelColumns) {
    for (size_t row = 0; row < row_count; row += kTileRows) {
      DotTile(rows + row * length, panels + column * length, length, column_count,
              products + row * column_count + column);
    }
  }
}

inline void DotLevelPanels(const int8_t* const* rows, size_t row_count, const uint8_t* panels,
                           size_t column_count, size_t length, int32_t* products) {
  for (size_t column = 0; column < column_count; column += kPanelColumns) {
    for (size_t row = 0; row < row_count; row += kTileRows) {
      DotLevelTile(rows + row, panels + column * length, length, column_count,
                   products + row * column_count + column);
    }
  }
}

// Returns the table of the including file. An instruction set may borrow `dot_packed`.
constexpr Kernels MakeKernels(const char* name, decltype(Kernels::dot_packed) dot_packed) {
  return {.name = name,
          .l2_codes = UnweightedCodeSums<CodeMetric::kL2, uint32_t>,
          .l2_weighted_codes = CodeSums<CodeMetric::kL2Weighted>,
          .dot_codes = UnweightedCodeSums<CodeMetric::kDot, int32_t>,
          .l1_codes = L1Codes,
          .l1_weighted_codes = CodeSums<CodeMetric::kL1Weighted>,
          .dot_packed = dot_packed,
          .dot_panels = DotPanels,
          .dot_level_panels = DotLevelPanels,
          .sum_nibbles = SumNibbles,
          .l2_floats = FloatSumsWithoutNorms<FloatMetric::kL2>,
          .l1_floats = FloatSumsWithoutNorms<FloatMetric::kL1>,
          .dot_floats = FloatSumsWithoutNorms<FloatMetric::kDot>,
          .dot_norm_floats = FloatSums<FloatMetric::kDotNorm>,
          .encode = Encode,
          .sum_scaled_query = SumScaledQuery,
          .quantize_scaled_query = QuantizeScaledQuery};
}

}  // namespace
}  // namespace vectron::index
