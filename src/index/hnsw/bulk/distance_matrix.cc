#include "index/hnsw/bulk/distance_matrix.h"

#include <algorithm>
#include <bit>
#include <cfloat>
#include <cmath>
#include <cstring>

#include "base/check.h"
#include "index/hnsw/memory/slab.h"

namespace vectron::index {

DistanceMatrix::DistanceMatrix(const Scorer& scorer, std::span<const Slot> columns,
                               size_t copy_bytes_max)
    : scorer_(scorer), columns_(columns), length_(RoundUp(scorer.space().dimension(), 2)) {
  column_rows_.reserve(columns.size());
  for (const Slot slot : columns) column_rows_.push_back(scorer.Row(slot));
  const Metric metric = scorer.space().metric();
  for (size_t c = 0; metric == Metric::kDot && c < columns.size(); ++c) {
    const double norm = scorer.Norm(columns[c]);
    dot_squares_.push_back(norm * norm);
    dot_factors_.push_back(1 / (norm * std::sqrt(norm)));
  }
  if (scorer.uses_low_bit_codes()) {
    const RabitqQuantizer& quantizer = *scorer.codes()->rabitq;
    if (RoundUp(columns.size(), kPanelColumns) * quantizer.panel_bytes() <= copy_bytes_max)
      quantizer.MakePanels(column_rows_, &low_bit_panels_);
  } else if (!scorer.uses_floats() && (metric == Metric::kL2 || metric == Metric::kCosine) &&
             RoundUp(columns.size(), kPanelColumns) * length_ * sizeof(int16_t) <= copy_bytes_max) {
    CopyColumns();
  }
}

void DistanceMatrix::CopyColumns() {
  constexpr size_t kPrefetchDistance = 8;
  const size_t count = columns_.size();
  squared_norms_.resize(RoundUp(count, kPanelColumns));
  auto* const panels =
      static_cast<int16_t*>(panels_.Resize(squared_norms_.size() * length_ * sizeof(int16_t)));
  const size_t length = length_;
  std::vector<int16_t> widened(length);
  const int16_t* const values = widened.data();
  for (size_t c = 0; c < count; ++c) {
    scorer_.Prefetch(column_rows_[std::min(c + kPrefetchDistance, count - 1)]);
    squared_norms_[c] = Widen(columns_[c], widened.data());
    int16_t* const column = panels + (c - c % kPanelColumns) * length + c % kPanelColumns * 2;
    for (size_t d = 0; d < length; d += 2) {
      std::memcpy(column + d * kPanelColumns, values + d, 2 * sizeof(int16_t));
    }
    if (scorer_.codes()->IsZero(scorer_.codes()->Row(columns_[c]))) zero_columns_.push_back(c);
  }
}

uint32_t DistanceMatrix::Widen(Slot slot, int16_t* out) const {
  const uint8_t* const code = scorer_.codes()->Row(slot);
  const std::vector<int16_t>& weights = scorer_.codes()->sq8->weights();
  const size_t length = length_;
  if (weights.empty()) {
    std::copy_n(code, length, out);
  } else {
    for (size_t d = 0; d < length; ++d) out[d] = static_cast<int16_t>(code[d] * weights[d]);
  }
  // A weighted norm is a distance from the code of all zeros, so the distance kernels compute it.
  thread_local std::vector<int16_t> zeros;
  const size_t padded = scorer_.row_bytes();
  if (zeros.size() < padded) zeros.resize(padded);
  const auto* const row = reinterpret_cast<const std::byte*>(code);
  const Kernels& kernels = scorer_.space().kernels();
  uint32_t squared_norm = 0;
  if (weights.empty()) {
    kernels.l2_codes(zeros.data(), &row, 1, padded, &squared_norm);
  } else {
    kernels.l2_weighted_codes(zeros.data(), weights.data(), &row, 1, padded, &squared_norm);
  }
  return squared_norm;
}

void DistanceMatrix::Compute(std::span<const Slot> rows, size_t column_count, Block* block) const {
  VECTRON_CHECK(rows.size() <= kRowsMax && column_count > 0 && column_count <= columns_.size());
  block->count_ = column_count;
  block->stride_ = RoundUp(column_count, kPanelColumns);
  if (const size_t size = kRowsMax * block->stride_; block->distances_.size() < size) {
    block->distances_.resize(size);
    block->products_.resize(size);
  }
  squared_norms_.empty() ? Score(rows, block) : Multiply(rows, block);
}

// The sum of w * (a - b)^2 equals the sums of w * a^2 and w * b^2, minus twice that of w * b * a.
// The result fits in 32 bits, so it is exact even if the terms wrap around.
void DistanceMatrix::Multiply(std::span<const Slot> rows, Block* block) const {
  const size_t stride = block->stride_;
  block->rows_.resize(kRowsMax * length_);
  std::array<uint32_t, kRowsMax> row_norms{};
  for (size_t r = 0; r < rows.size(); ++r) {
    int16_t* const row = &block->rows_[r * length_];
    row_norms[r] = Widen(rows[r], row);
    // The columns already contain the weights.
    if (!scorer_.codes()->sq8->weights().empty()) {
      std::copy_n(scorer_.codes()->Row(rows[r]), length_, row);
    }
  }
  scorer_.space().kernels().dot_panels(block->rows_.data(), RoundUp(rows.size(), kTileRows),
                                       panels_.As<int16_t>(), stride, length_,
                                       block->products_.data());
  const uint32_t* const column_norms = squared_norms_.data();
  for (size_t r = 0; r < rows.size(); ++r) {
    const uint32_t* const products = &block->products_[r * stride];
    float* const distances = &block->distances_[r * stride];
    const uint32_t row_norm = row_norms[r];
    for (size_t c = 0; c < stride; ++c) {
      // Halved, because x86 converts only signed integers to floats in one instruction.
      const uint32_t half = (row_norm + column_norms[c] - 2 * products[c]) / 2;
      distances[c] = static_cast<float>(static_cast<int32_t>(half));
    }
    for (const size_t c : zero_columns_) {
      if (c < stride) distances[c] = FLT_MAX;
    }
  }
}

void DistanceMatrix::Score(std::span<const Slot> rows, Block* block) const {
  constexpr size_t kBlockBytes = 16 << 10;
  const size_t block_columns = std::max<size_t>(kBlockBytes / scorer_.row_bytes() / 4, 1) * 4;
  for (size_t r = 0; r < rows.size(); ++r) scorer_.PrepareNode(rows[r], &block->queries_[r]);
  const bool has_panels = !low_bit_panels_.norms.empty();
  if (has_panels) {
    scorer_.codes()->rabitq->PanelDistances({block->queries_.data(), rows.size()}, low_bit_panels_,
                                            block->stride_, block->distances_.data());
  }
  for (size_t first = 0; !has_panels && first < block->count_; first += block_columns) {
    const size_t count = std::min(block_columns, block->count_ - first);
    for (size_t c = first; c < first + count; ++c) scorer_.Prefetch(column_rows_[c]);
    for (size_t r = 0; r < rows.size(); ++r) {
      float* const distances = &block->distances_[r * block->stride_ + first];
      scorer_.Distances(block->queries_[r], &column_rows_[first], count, distances);
    }
  }
  for (size_t r = 0; r < rows.size(); ++r) {
    const std::span distances(&block->distances_[r * block->stride_], block->count_);
    if (!dot_factors_.empty()) AdjustForNorms(block->queries_[r], distances);
    for (float& distance : distances) {
      distance = distance > 0 ? distance : 0.0f;
      distance = distance < FLT_MAX ? distance : FLT_MAX;
    }
  }
}

// Computes the formula of Scorer::AdjustForNorms, without divisions and roots in the loop.
void DistanceMatrix::AdjustForNorms(const PreparedQuery& row, std::span<float> distances) const {
  const double square = row.node_norm * row.node_norm;
  const double factor = 1 / (row.node_norm * std::sqrt(row.node_norm));
  const double product_weight = 2 / row.dot_scale;
  for (size_t c = 0; c < distances.size(); ++c) {
    const double squared_distance = square + dot_squares_[c] + product_weight * distances[c];
    distances[c] = static_cast<float>(
        std::clamp<double>(squared_distance * factor * dot_factors_[c], 0, FLT_MAX));
  }
}

// The low bits of each distance are replaced by the column's position in its lane. One minimum
// instruction then tracks both.
void FindLaneMinima(std::span<const float> distances, std::span<Candidate> minima) {
  using Floats = float __attribute__((vector_size(16)));
  using Bits = uint32_t __attribute__((vector_size(16)));
  constexpr size_t kWidth = 4;
  constexpr uint32_t kPositionMask = kLaneColumnsMax - 1;
  const size_t lane_count = minima.size();
  VECTRON_CHECK(distances.size() <= lane_count * kLaneColumnsMax);
  const auto lower = [](Floats best, const float* values, Bits position) {
    Bits bits;
    std::memcpy(&bits, values, sizeof(bits));
    const auto keys = reinterpret_cast<Floats>((bits & ~kPositionMask) | position);
    return keys < best ? keys : best;
  };
  for (size_t lane = 0; lane < lane_count; lane += 2 * kWidth) {
    Floats low = Floats{} + HUGE_VALF;
    Floats high = low;
    Bits position = {};
    size_t c = lane;
    for (; c + 2 * kWidth <= distances.size(); c += lane_count, position += 1) {
      low = lower(low, distances.data() + c, position);
      high = lower(high, distances.data() + c + kWidth, position);
    }
    for (size_t i = 0; i < 2 * kWidth; ++i) {
      // Floats that are not negative have the same order as their bits.
      auto key = std::bit_cast<uint32_t>(i < kWidth ? float{low[i]} : float{high[i - kWidth]});
      if (c + i < distances.size()) {
        key = std::min(key,
                       (std::bit_cast<uint32_t>(distances[c + i]) & ~kPositionMask) | position[0]);
      }
      const auto distance = std::bit_cast<float>(key & ~kPositionMask);
      const auto column = static_cast<Slot>((key & kPositionMask) * lane_count + lane + i);
      minima[lane + i] = {distance, std::isinf(distance) ? kNoSlot : column};
    }
  }
}

// std::nth_element mispredicts a branch for about every second comparison. This function instead
// bisects the range of distances, with loops that the compiler vectorizes.
void MoveNearestToFront(std::span<Candidate> candidates, size_t count) {
  thread_local std::vector<int32_t> keys;
  keys.resize(candidates.size());
  int32_t low = INT32_MAX;
  int32_t high = 0;
  for (size_t i = 0; i < candidates.size(); ++i) {
    keys[i] = std::bit_cast<int32_t>(candidates[i].distance);
    low = std::min(low, keys[i]);
    high = std::max(high, keys[i]);
  }
  // Invariant: at least `count` keys are at most `high`, and fewer are below `low`.
  while (low < high) {
    const int32_t middle = low + (high - low) / 2;
    uint32_t within = 0;
    for (const int32_t key : keys) within += key <= middle;
    low = within < count ? middle + 1 : low;
    high = within < count ? high : middle;
    if (within == count) break;
  }
  size_t tie_count = count;  // The number of keys equal to `high` that are still needed.
  for (const int32_t key : keys) tie_count -= key < high;
  size_t kept = 0;
  for (size_t i = 0; i < candidates.size(); ++i) {
    candidates[kept] = candidates[i];
    const bool is_needed_tie = (keys[i] == high) & (tie_count > 0);
    tie_count -= is_needed_tie;
    kept += (keys[i] < high) | is_needed_tie;
  }
}

}  // namespace vectron::index
