#include "gateway/query/similarity_join.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <utility>

#include "base/budget.h"

namespace vectron::gateway {
namespace {

using index::kPanelColumns;
using index::kTileRows;

// The columns that are multiplied at once. Their codes stay in the CPU cache for all rows.
constexpr size_t kJoinColumns = 4 * kPanelColumns;
// Covers the rounding errors of a similarity that is computed with floats.
constexpr double kRoundingMargin = 1e-3;

size_t PaddedToPanels(size_t count) {
  return (count + kPanelColumns - 1) / kPanelColumns * kPanelColumns;
}

}  // namespace

SimilarityJoin::SimilarityJoin(Metric metric, size_t dimension, std::vector<const float*> vectors)
    : kernels_(index::BestKernels()),
      metric_(metric),
      dimension_(dimension),
      length_(dimension + dimension % 2),
      vectors_(std::move(vectors)) {
  if (metric != Metric::kManhattan && !vectors_.empty()) Quantize();
}

size_t SimilarityJoin::MemoryBytes(size_t dimension, size_t count) {
  return PaddedToPanels(count) *
         (2 * (dimension + 1) * sizeof(int16_t) + sizeof(Summary) + sizeof(float*));
}

// All dimensions share one step, so that the distance between two codes needs no weights.
void SimilarityJoin::Quantize() {
  std::vector<float> low(vectors_.front(), vectors_.front() + dimension_);
  std::vector<float> high = low;
  for (const float* vector : vectors_) {
    for (size_t d = 0; d < dimension_; ++d) {
      low[d] = std::min(low[d], vector[d]);
      high[d] = std::max(high[d], vector[d]);
    }
  }
  double width = 0;
  for (size_t d = 0; d < dimension_; ++d) width = std::max(width, double{high[d]} - low[d]);
  if (width > 0) step_ = width / UINT8_MAX;
  rows_.resize(PaddedToPanels(vectors_.size()) * length_);
  panels_.resize(rows_.size());
  summaries_.resize(vectors_.size());
  for (size_t i = 0; i < vectors_.size(); ++i) {
    int16_t* const column = &panels_[(i - i % kPanelColumns) * length_ + i % kPanelColumns * 2];
    Summary& summary = summaries_[i];
    double squared_error = 0;
    double squared_norm = 0;
    for (size_t d = 0; d < dimension_; ++d) {
      const double value = vectors_[i][d];
      const auto code = static_cast<int16_t>(std::lrint((value - low[d]) / step_));
      rows_[i * length_ + d] = column[d / 2 * 2 * kPanelColumns + d % 2] = code;
      const double error = value - low[d] - code * step_;
      squared_error += error * error;
      squared_norm += value * value;
      summary.squared_code_norm += static_cast<uint32_t>(code * code);
    }
    summary.error = std::sqrt(squared_error);
    if (metric_ != Metric::kL2) summary.bias = squared_norm / 2 * (1 + kRoundingMargin);
  }
}

// For l2, the similarity is -d^2, where d is the distance. An inner product is the sum of both
// biases minus d^2 / 2.
bool SimilarityJoin::MayReach(const Summary& a, const Summary& b, uint32_t product,
                              float threshold) const {
  // The result fits in 32 bits, so it is exact even if the terms wrap around.
  const uint32_t squared_steps = a.squared_code_norm + b.squared_code_norm - 2 * product;
  const double distance = std::max(step_ * std::sqrt(squared_steps) - a.error - b.error, 0.0);
  const double weight = (metric_ == Metric::kL2 ? 1 : 0.5) * (1 - kRoundingMargin);
  return a.bias + b.bias - weight * distance * distance >= threshold;
}

Status SimilarityJoin::ForEachPair(Range rows, Range columns, std::span<const float> thresholds,
                                   Visit visit) const {
  std::array<uint32_t, kTileRows * kJoinColumns> products{};
  std::vector<size_t> candidates;
  const size_t start = std::max(columns.begin, rows.begin) / kPanelColumns * kPanelColumns;
  for (size_t left = start; left < columns.end; left += kJoinColumns) {
    const size_t right = std::min(left + kJoinColumns, columns.end);
    const size_t stride = PaddedToPanels(right - left);
    for (size_t row = rows.begin; row < std::min(rows.end, right); ++row) {
      const size_t tile_row = row % kTileRows;
      if (!panels_.empty() && (tile_row == 0 || row == rows.begin)) {
        VECTRON_RETURN_IF_ERROR(
            ChargeWorkOrFail(kTileRows * stride * work::DistanceCost(dimension_) / 4));
        kernels_.dot_panels(&rows_[(row - tile_row) * length_], kTileRows, &panels_[left * length_],
                            stride, length_, products.data());
      }
      candidates.clear();
      for (size_t column = std::max({left, columns.begin, row + 1}); column < right; ++column) {
        if (panels_.empty() || MayReach(summaries_[row], summaries_[column],
                                        products[tile_row * stride + column - left],
                                        std::min(thresholds[row], thresholds[column]))) {
          candidates.push_back(column);
        }
      }
      if (!candidates.empty()) VECTRON_RETURN_IF_ERROR(Compare(row, candidates, thresholds, visit));
    }
  }
  return OkStatus();
}

Status SimilarityJoin::Compare(size_t row, std::span<const size_t> columns,
                               std::span<const float> thresholds, Visit visit) const {
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(columns.size() * work::DistanceCost(dimension_)));
  std::array<const std::byte*, kJoinColumns> others{};
  for (size_t i = 0; i < columns.size(); ++i)
    others[i] = reinterpret_cast<const std::byte*>(vectors_[columns[i]]);
  const auto kernel = metric_ == Metric::kL2          ? kernels_.l2_floats
                      : metric_ == Metric::kManhattan ? kernels_.l1_floats
                                                      : kernels_.dot_floats;
  std::array<float, kJoinColumns> results{};
  kernel(vectors_[row], others.data(), columns.size(), dimension_, results.data());
  for (size_t i = 0; i < columns.size(); ++i) {
    const float similarity = IsBetterScore(metric_, 0, 1) ? -results[i] : results[i];
    if (similarity >= std::min(thresholds[row], thresholds[columns[i]]))
      visit(row, columns[i], similarity);
  }
  return OkStatus();
}

}  // namespace vectron::gateway
