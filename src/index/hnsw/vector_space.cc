#include "index/hnsw/vector_space.h"

#include <algorithm>
#include <array>
#include <cfloat>
#include <cmath>
#include <cstring>
#include <limits>
#include <numeric>
#include <vector>

#include "index/common/dot_product_scale.h"

namespace vectron::index {

void VectorSpace::Distances(const PreparedQuery& prepared, const std::byte* const* rows,
                            size_t count, float* distances, Status* read_error) const {
  if (std::all_of(rows, rows + count, VectorStore::IsFloats)) {
    return FloatDistances(prepared, rows, count, distances);
  }
  // Converted rows should stay in the CPU's cache, but reads from the source should be many at
  // once.
  constexpr size_t kConvertedBatch = 8;
  const size_t batch_size = std::all_of(rows, rows + count, VectorStore::IsCached)
                                ? kConvertedBatch
                                : vectors_.batch_size();
  thread_local std::vector<float> copies;
  copies.resize(std::max(copies.size(), std::min(batch_size, count) * dimension()));
  std::array<const float*, VectorStore::kBatchSizeMax> vectors;
  std::array<const std::byte*, VectorStore::kBatchSizeMax> batch;
  for (size_t first = 0; first < count; first += batch_size) {
    const size_t size = std::min(batch_size, count - first);
    vectors_.Vectors({rows + first, size}, copies.data(), vectors.data(), read_error);
    for (size_t i = 0; i < size; ++i) batch[i] = reinterpret_cast<const std::byte*>(vectors[i]);
    FloatDistances(prepared, batch.data(), size, distances + first);
  }
}

double VectorSpace::Norm(const std::byte* row, Status* read_error) const {
  thread_local std::vector<float> widened;
  widened.resize(dimension());
  return NormOf(vectors_.Vector(row, widened.data(), read_error));
}

std::vector<uint8_t> CodeSet::FindZeroCode(const Sq8Quantizer& quantizer) {
  if (quantizer.metric() != Metric::kCosine) return {};
  std::vector<float> zero(quantizer.dimension());
  std::vector<uint8_t> code(quantizer.padded_bytes());
  quantizer.Encode(zero.data(), code.data());
  quantizer.Decode(code.data(), zero.data());
  // Under the cosine metric, zero vectors need special handling and are recognized by their code.
  // If the quantizer's ranges are far from the origin, the zero vector is clipped to a code that
  // unit vectors can also have. Such a code does not identify zero vectors, so return none.
  constexpr double kNormMax = 0.7;
  if (std::inner_product(zero.begin(), zero.end(), zero.begin(), 0.0) > kNormMax * kNormMax)
    return {};
  return code;
}

void Scorer::CorrectZeroDistances(const PreparedQuery& prepared, const std::byte* const* rows,
                                  size_t count, float* distances) const {
  for (size_t i = 0; i < count; ++i) {
    if (prepared.is_zero || codes_->IsZero(reinterpret_cast<const uint8_t*>(rows[i]))) {
      distances[i] =
          static_cast<float>(std::min<double>(1 / codes_->quantizer->ToHitDistance(1), FLT_MAX));
    }
  }
}

double Scorer::Norm(Slot slot) const {
  // A tiny norm in place of 0 avoids division by zero and puts a zero vector far from all others.
  constexpr double kNormMin = std::numeric_limits<float>::denorm_min();
  return std::max<double>(codes_ != nullptr
                              ? codes_->norms[slot]
                              : space_->Norm(space_->vectors().Row(slot), read_error_),
                          kNormMin);
}

void Scorer::AdjustDotDistances(const PreparedQuery& node, const Slot* slots, size_t count,
                                float* distances) const {
  // Two vectors are treated as equal if their squared distance, divided by the product of their
  // norms, is below this tolerance.
  const double tolerance = uses_floats() ? 1e-6 : 1e-4;
  for (size_t i = 0; i < count; ++i) {
    const double other = Norm(slots[i]);
    const double product = node.node_norm * other;
    const double ratio = node.node_norm / other + other / node.node_norm +
                         2 * (distances[i] / (node.dot_scale * product));
    const double adjusted = std::clamp<double>(ratio / std::sqrt(product), FLT_MIN, FLT_MAX);
    distances[i] = ratio < tolerance ? 0.0f : static_cast<float>(adjusted);
  }
}

float Scorer::DistanceLowerBound(const PreparedQuery& query, Slot slot) const {
  if (space_->metric() != Metric::kDot) return 0;
  return -static_cast<float>(std::min<double>(query.query_norm * Norm(slot), FLT_MAX));
}

float Scorer::ComparableDistance(const PreparedQuery& prepared, Slot slot, float distance) const {
  double comparable = ToHitDistance(distance);
  if (space_->metric() == Metric::kDot && prepared.node_norm == 0) {
    const double min_distance = DistanceLowerBound(prepared, slot);
    comparable = min_distance < 0 ? 2 * (1 - distance / min_distance) / Norm(slot) : 0;
  }
  return static_cast<float>(std::clamp<double>(comparable, 0, FLT_MAX));
}

void Scorer::PrepareNode(Slot slot, PreparedQuery* prepared) const {
  const double node_norm = space_->metric() == Metric::kDot ? Norm(slot) : 0;
  if (node_norm == 0 || node_norm >= DotProductScale::kScalingThreshold) {
    PrepareSlot(slot, prepared);
  } else if (uses_low_bit_codes()) {
    PrepareSlot(slot, prepared);
    prepared->dot_scale = prepared->residual.scale = 1 / node_norm;
  } else {
    thread_local std::vector<float> vector;
    thread_local std::vector<float> scratch;
    vector.resize(space_->dimension());
    if (codes_ != nullptr) {
      codes_->quantizer->Decode(codes_->Row(slot), vector.data());
    } else {
      const float* stored = space_->vectors().Vector(slot, &scratch, read_error_);
      std::copy(stored, stored + vector.size(), vector.begin());
    }
    const DotProductScale scale(Metric::kDot, vector, &scratch);
    Prepare(scale.vector().data(), prepared);
    prepared->dot_scale = scale.factor();
  }
  prepared->node_norm = node_norm;
}

void Scorer::Prepare(const float* query, PreparedQuery* prepared) const {
  prepared->node_norm = 0;
  prepared->dot_scale = 1;
  prepared->is_zero = false;
  if (space_->metric() == Metric::kDot) {
    prepared->query_norm = space_->Norm(reinterpret_cast<const std::byte*>(query), read_error_);
  }
  if (codes_ == nullptr) {
    space_->Prepare(query, prepared);
  } else if (space_->metric() != Metric::kCosine) {
    codes_->quantizer->Prepare(query, prepared);
  } else {
    thread_local std::vector<float> normalized;
    normalized.resize(space_->dimension());
    space_->Normalize(query, normalized.data());
    codes_->quantizer->Prepare(normalized.data(), prepared);
  }
}

bool Scorer::IsLossless() const {
  return codes_ == nullptr || codes_->lossless.load(std::memory_order_relaxed);
}

float Scorer::MaxCodeDistance(float distance, double error) const {
  if (codes_ != nullptr) return codes_->sq8->MaxCodeDistance(distance, error);
  // Without quantization, the only error is float rounding. Add a margin for it, because slightly
  // different distances can round to the same score.
  constexpr float kRounding = 1e-6f;
  const float unit = space_->metric() == Metric::kCosine ? 1.0f : std::abs(distance);
  return std::min(distance + kRounding * unit, FLT_MAX);
}

bool Scorer::HasExactCodeDistances(bool query_fits_in_bytes) const {
  const bool sums_differences =
      space_->metric() == Metric::kL2 || space_->metric() == Metric::kManhattan;
  return codes_ != nullptr && sums_differences && query_fits_in_bytes && IsLossless();
}

void Scorer::PrepareSlot(Slot slot, PreparedQuery* prepared) const {
  prepared->node_norm = 0;
  prepared->query_norm = 0;
  prepared->dot_scale = 1;
  prepared->is_zero = codes_ != nullptr && codes_->IsZero(codes_->Row(slot));
  if (codes_ != nullptr) {
    codes_->quantizer->PrepareCode(codes_->Row(slot), prepared);
  } else {
    thread_local std::vector<float> scratch;
    space_->Prepare(space_->vectors().Vector(slot, &scratch, read_error_), prepared);
  }
}

}  // namespace vectron::index
