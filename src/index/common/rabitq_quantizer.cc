#include "index/common/rabitq_quantizer.h"

#include <algorithm>
#include <cfloat>
#include <cmath>
#include <cstring>
#include <utility>

#include "base/check.h"
#include "index/common/components.h"

namespace vectron::index {
namespace {

// A generous bound on the relative rounding error of the floats stored in each code (Factors), and
// of distances computed from unquantized floats.
constexpr double kFactorError = 1e-6;
constexpr float kQueryLevelMax = 127;
constexpr double kShrinkageSlopeMax = 1.5;  // See UndoShrinkage. A steeper cubic is not monotonic.

// The step of the uniform quantizer with the least squared error for a standard normal variable
// (J. Max, "Quantizing for Minimum Distortion", 1960), for 4 and 2 bits. A 1-bit code stores only
// the sign, so the step does not affect it.
float GridStep(uint32_t bits) { return bits == 4 ? 0.3352f : 0.9957f; }

float Saturate(double x) { return static_cast<float>(std::clamp<double>(x, -FLT_MAX, FLT_MAX)); }

// Returns the sum of a[i] * b[i]. Separate partial sums let the compiler vectorize the loop.
template <typename A, typename B>
double SumOfProducts(const A* a, const B* b, size_t count) {
  constexpr size_t kLanes = 8;
  double sums[kLanes] = {};
  size_t i = 0;
  for (; i + kLanes <= count; i += kLanes) {
    for (size_t lane = 0; lane < kLanes; ++lane) {
      sums[lane] += static_cast<double>(a[i + lane]) * b[i + lane];
    }
  }
  double total = 0;
  for (; i < count; ++i) total += static_cast<double>(a[i]) * b[i];
  for (const double sum : sums) total += sum;
  return total;
}

double Quantile(std::vector<double> values, double fraction) {
  const auto rank = static_cast<ptrdiff_t>(fraction * static_cast<double>(values.size() - 1));
  std::nth_element(values.begin(), values.begin() + rank, values.end());
  return values[static_cast<size_t>(rank)];
}

// Returns the mean of the sample without its outliers, because a single outlier could move the mean
// away from all other rows. A large outlier can mask smaller ones, so they are removed in rounds.
std::vector<float> TrimmedMean(size_t dimension, size_t count,
                               const Quantizer::TrainingRowReader& sample) {
  constexpr int kTrimRoundsMax = 4;
  constexpr double kSquareRatioMax = 100;  // Relative to the median squared distance.
  std::vector<size_t> kept(count);
  for (size_t i = 0; i < count; ++i) kept[i] = i;
  std::vector<float> row(dimension);
  std::vector<float> mean(dimension);
  std::vector<double> squares(count);
  for (int round = 0;; ++round) {
    std::vector<double> sums(dimension);
    for (const size_t i : kept) {
      sample(i, row.data());
      for (size_t d = 0; d < dimension; ++d) sums[d] += row[d];
    }
    for (size_t d = 0; d < dimension; ++d) {
      mean[d] = Saturate(sums[d] / static_cast<double>(kept.size()));
    }
    if (round == kTrimRoundsMax) return mean;
    std::vector<double> kept_squares;
    for (const size_t i : kept) {
      sample(i, row.data());
      for (size_t d = 0; d < dimension; ++d) sums[d] = static_cast<double>(row[d]) - mean[d];
      squares[i] = SumOfProducts(sums.data(), sums.data(), dimension);
      kept_squares.push_back(squares[i]);
    }
    const double limit = kSquareRatioMax * Quantile(std::move(kept_squares), 0.5);
    if (std::erase_if(kept, [&](size_t i) { return squares[i] > limit; }) == 0) return mean;
  }
}

// Estimates the cosine between two residuals from the cosine between their grid points (quantized
// directions). Quantization divides small cosines by `gains`, the product of the two codes'
// Factors::gain, and leaves a cosine of 1 unchanged. To undo this, the function uses a cubic
// polynomial that has slope `gains` at 0 and maps 1 to 1. For one-bit codes, the result is within
// 0.025 of the exact value, sin(cosine * pi / 2).
double UndoShrinkage(double cosine, double gains) {
  const double slope = std::min(gains, kShrinkageSlopeMax);
  return cosine * (slope - (slope - 1) * cosine * cosine);
}

}  // namespace

RabitqQuantizer RabitqQuantizer::Train(Metric metric, size_t dimension, uint32_t bits, size_t count,
                                       const TrainingRowReader& sample, const Kernels& kernels) {
  VECTRON_CHECK(count > 0);
  const RabitqQuantizer centered(metric, bits, TrimmedMean(dimension, count, sample), 1, kernels);
  std::vector<float> row(dimension);
  std::vector<double> residual(dimension);
  std::vector<double> radii(count);
  for (size_t i = 0; i < count; ++i) {
    sample(i, row.data());
    radii[i] = centered.ResidualRadius(centered.SplitVector(row.data(), residual.data()));
  }
  // The quantizer is retrained if many later vectors lie outside this radius. The margin makes that
  // unlikely as long as they are distributed like the sample.
  const float radius = Saturate(1.1 * Quantile(std::move(radii), 0.998));
  return RabitqQuantizer(metric, bits, centered.centroid_, radius > 0 ? radius : 1, kernels);
}

RabitqQuantizer::RabitqQuantizer(Metric metric, uint32_t bits, std::vector<float> centroid,
                                 float radius, const Kernels& kernels)
    : Quantizer(metric, centroid.size(), LowBitCodeBytes(centroid.size(), bits)),
      bits_(bits),
      packed_bytes_(padded_bytes() - sizeof(Factors)),
      plane_bytes_(RoundUp(packed_bytes_, kPackedRowAlignmentBytes)),
      kernels_(&kernels),
      centroid_(std::move(centroid)),
      axis_(centroid_.begin(), centroid_.end()),
      radius_(radius),
      distance_scale_(metric == Metric::kL2 ? 1 / (static_cast<double>(radius) * radius) : 1),
      rotation_(packed_bytes_ * 8 / bits) {
  static_assert(sizeof(Factors) == kLowBitFactorBytes);
  VECTRON_CHECK(metric != Metric::kManhattan && (bits == 1 || bits == 2 || bits == 4));
  // The kernel reads plane_bytes_ bytes of each code (see Kernels::dot_packed). The read may extend
  // into the factors, but not past the end of the code.
  VECTRON_CHECK(radius > 0 && plane_bytes_ <= padded_bytes());
  const double length = std::sqrt(SumOfProducts(axis_.data(), axis_.data(), axis_.size()));
  for (double& x : axis_) x = length > 0 ? x / length : 0;
}

// Computes in doubles, so that products and sums of floats cannot overflow or underflow.
RabitqQuantizer::Split RabitqQuantizer::SplitVector(const float* vector, double* residual) const {
  const size_t count = dimension();
  Split split;
  if (metric() == Metric::kL2) {
    for (size_t d = 0; d < count; ++d) residual[d] = static_cast<double>(vector[d]) - centroid_[d];
  } else {
    split.projection = SumOfProducts(vector, axis_.data(), count);
    for (size_t d = 0; d < count; ++d) residual[d] = vector[d] - split.projection * axis_[d];
  }
  split.norm = std::sqrt(SumOfProducts(residual, residual, count));
  return split;
}

const float* RabitqQuantizer::RotatedResidual(const float* vector, Split* split) const {
  thread_local std::vector<double> residual_buffer;
  thread_local std::vector<float> direction_buffer;
  residual_buffer.resize(dimension());
  direction_buffer.assign(rotation_.dimension(), 0);
  double* const residual = residual_buffer.data();
  float* const direction = direction_buffer.data();
  *split = SplitVector(vector, residual);
  const double inverse = split->norm > 0 ? 1 / split->norm : 0;
  for (size_t d = 0; d < dimension(); ++d) direction[d] = static_cast<float>(residual[d] * inverse);
  rotation_.Apply(direction);
  return direction;
}

double RabitqQuantizer::ResidualRadius(const Split& split) const {
  if (metric() == Metric::kL2 || split.norm == 0) return split.norm;
  return split.norm / std::hypot(split.projection, split.norm);
}

// Each component is stored as a level u in [0, max_level], which represents the odd grid coordinate
// 2u - max_level.
size_t RabitqQuantizer::Encode(const float* vector, uint8_t* code) const {
  Split split;
  const float* const direction = RotatedResidual(vector, &split);
  const size_t count = rotation_.dimension();
  const size_t bytes = packed_bytes_;
  const int max_level = (1 << bits_) - 1;
  const float middle = static_cast<float>(max_level + 1) / 2;
  const float inverse_step = std::sqrt(static_cast<float>(count)) / GridStep(bits_);
  thread_local std::vector<float> grid_buffer;
  grid_buffer.resize(count);
  float* const grid = grid_buffer.data();
  std::memset(code, 0, bytes);
  for (size_t first = 0, shift = 0; first < count; first += bytes, shift += bits_) {
    for (size_t i = 0; i < bytes; ++i) {
      const int unclamped = static_cast<int>(direction[first + i] * inverse_step + middle);
      const int level = std::min(std::max(unclamped, 0), max_level);
      code[i] = static_cast<uint8_t>(code[i] | level << shift);
      grid[first + i] = static_cast<float>(2 * level - max_level);
    }
  }
  const double length = std::sqrt(SumOfProducts(grid, grid, count));
  const double product = SumOfProducts(grid, direction, count);
  const Factors factors{.projection = Saturate(split.projection),
                        .norm = Saturate(split.norm),
                        .gain = product > 0 ? std::max(Saturate(length / product), 1.0f) : 1.0f,
                        .inverse_length = static_cast<float>(1 / length)};
  std::memcpy(code + bytes, &factors, sizeof(factors));
  return ResidualRadius(split) > radius_ ? dimension() : 0;
}

void RabitqQuantizer::Decode(const uint8_t* code, float* vector) const {
  const int max_level = (1 << bits_) - 1;
  std::vector<float> grid(rotation_.dimension());
  for (size_t first = 0, shift = 0; first < grid.size(); first += packed_bytes_, shift += bits_) {
    for (size_t i = 0; i < packed_bytes_; ++i) {
      grid[first + i] = static_cast<float>(2 * (code[i] >> shift & max_level) - max_level);
    }
  }
  rotation_.ApplyInverse(grid.data());
  const Factors factors = FactorsOf(code);
  const double scale = static_cast<double>(factors.norm) * factors.inverse_length;
  for (size_t d = 0; d < dimension(); ++d) {
    const double exact = metric() == Metric::kL2 ? centroid_[d] : factors.projection * axis_[d];
    vector[d] = Saturate(exact + scale * grid[d]);
  }
}

RabitqQuantizer::Factors RabitqQuantizer::FactorsOf(const void* code) const {
  Factors factors;
  std::memcpy(&factors, static_cast<const std::byte*>(code) + packed_bytes_, sizeof(factors));
  return factors;
}

bool RabitqQuantizer::IsValid(const uint8_t* code) const {
  const Factors row = FactorsOf(code);
  return std::isfinite(row.projection) && std::isfinite(row.norm) && row.norm >= 0 &&
         std::isfinite(row.gain) && row.gain >= 1 && row.inverse_length > 0 &&
         row.inverse_length <= 1;
}

int8_t* RabitqQuantizer::ResetQuery(const Split& split, PreparedQuery* prepared) const {
  prepared->residual = {
      .projection = split.projection, .norm = split.norm, .scale = distance_scale_};
  const size_t bytes = panel_bytes();
  void* const values = prepared->values.Resize(bytes);
  if (plane_bytes_ != packed_bytes_) std::memset(values, 0, bytes);
  return static_cast<int8_t*>(values);
}

// Rounds each component of the query to 8 bits. The rounding error is small compared with the
// quantization error of the stored codes, even at 4 bits per component.
void RabitqQuantizer::Prepare(const float* query, PreparedQuery* prepared) const {
  Split split;
  const float* direction = RotatedResidual(query, &split);
  int8_t* plane = ResetQuery(split, prepared);
  float largest = 0;
  for (size_t d = 0; d < rotation_.dimension(); ++d) {
    largest = std::max(largest, std::abs(direction[d]));
  }
  if (largest == 0) {
    std::memset(plane, 0, panel_bytes());
    return;
  }
  const float inverse_step = kQueryLevelMax / largest;
  const size_t bytes = packed_bytes_;
  int32_t sum = 0;
  for (uint32_t shift = 0; shift < 8; shift += bits_, plane += plane_bytes_, direction += bytes) {
    for (size_t i = 0; i < bytes; ++i) {
      // Rounds to the nearest integer. The cast truncates toward zero, so 128 is added first to
      // make the value positive.
      const int level = static_cast<int>(direction[i] * inverse_step + 128.5f) - 128;
      plane[i] = static_cast<int8_t>(level);
      sum += level;
    }
  }
  prepared->residual.step = 1.0 / inverse_step;
  prepared->residual.sum = sum;
}

void RabitqQuantizer::PrepareCode(const uint8_t* code, PreparedQuery* prepared) const {
  const Factors factors = FactorsOf(code);
  int8_t* plane = ResetQuery({factors.projection, factors.norm}, prepared);
  // A graph insertion calls this dozens of times, and compilers vectorize a plain loop poorly.
  using Pairs = uint16_t __attribute__((vector_size(kLowBitFactorBytes), aligned(1), may_alias));
  using Bytes = int8_t __attribute__((vector_size(kLowBitFactorBytes), aligned(1), may_alias));
  const auto max_level = static_cast<int8_t>((1 << bits_) - 1);
  const auto mask = static_cast<uint16_t>(max_level * 0x101);
  const size_t bytes = packed_bytes_;
  using Words = uint32_t __attribute__((vector_size(kLowBitFactorBytes)));
  Words total = {};
  for (uint32_t shift = 0, bits = bits_; shift < 8; shift += bits, plane += plane_bytes_) {
    Pairs level_sums = {};  // At most 30 for each of at most 2,048 steps.
    for (size_t i = 0; i < bytes; i += sizeof(Pairs)) {
      const Pairs levels = *reinterpret_cast<const Pairs*>(code + i) >> shift & mask;
      level_sums += (levels & 0xff) + (levels >> 8);
      *reinterpret_cast<Bytes*>(plane + i) = reinterpret_cast<Bytes>(levels + levels) - max_level;
    }
    total += (reinterpret_cast<Words>(level_sums) & 0xffff) +
             (reinterpret_cast<Words>(level_sums) >> 16);
  }
  const auto level_sum = static_cast<int32_t>(total[0] + total[1] + total[2] + total[3]);
  const int32_t sum = 2 * level_sum - max_level * static_cast<int32_t>(rotation_.dimension());
  prepared->residual.step = factors.inverse_length;
  prepared->residual.code_gain = factors.gain;
  prepared->residual.sum = sum;
}

double RabitqQuantizer::BaseDistance(const RabitqQueryFactors& query, const Factors& row) const {
  if (metric() == Metric::kL2) {
    return query.norm * query.norm + static_cast<double>(row.norm) * row.norm;
  }
  return (is_dot() ? 0 : 1) - query.projection * row.projection;
}

double RabitqQuantizer::CosineWeight(const RabitqQueryFactors& query, const Factors& row) const {
  return (metric() == Metric::kL2 ? 2 : 1) * query.norm * row.norm;
}

void RabitqQuantizer::Distances(const PreparedQuery& prepared, const std::byte* const* rows,
                                size_t count, float* distances) const {
  constexpr size_t kRowsPerCall = 64;
  const RabitqQueryFactors query = prepared.residual;
  const int32_t level_offset = ((1 << bits_) - 1) * query.sum;
  int32_t sums[kRowsPerCall];
  for (size_t first = 0; first < count; first += kRowsPerCall) {
    const size_t batch = std::min(count - first, kRowsPerCall);
    kernels_->dot_packed(prepared.values.As<int8_t>(), rows + first, batch, plane_bytes_, bits_,
                         sums);
    for (size_t i = 0; i < batch; ++i) {
      const Factors row = FactorsOf(rows[first + i]);
      const double cosine = (2 * sums[i] - level_offset) * query.step * row.inverse_length;
      const double base = BaseDistance(query, row);
      double distance = 0;
      if (query.code_gain == 0) {
        distance = base - CosineWeight(query, row) * cosine * row.gain;
      } else {
        distance =
            base - CosineWeight(query, row) * UndoShrinkage(cosine, query.code_gain * row.gain);
        // Round a tiny distance to 0, because the HNSW graph detects duplicate vectors by a
        // distance of exactly 0.
        if (!is_dot() && distance < kFactorError * (metric() == Metric::kL2 ? base : 1)) {
          distance = 0;
        }
      }
      distances[first + i] = Saturate(distance * query.scale);
    }
  }
}

void RabitqQuantizer::MakePanels(std::span<const std::byte* const> codes, Panels* panels) const {
  using Word = uint32_t;  // Four components of one column.
  const size_t count = RoundUp(codes.size(), kPanelColumns);
  const size_t word_count = plane_bytes_ / sizeof(Word);
  auto* out = static_cast<Word*>(panels->levels.Resize(count * panel_bytes()));
  panels->offsets.resize(count);
  panels->norms.resize(count);
  panels->inverse_lengths.resize(count);
  const double norm_scale = std::sqrt(distance_scale_);
  const Word mask = ((Word{1} << bits_) - 1) * 0x0101'0101;
  std::vector<Word> packed(word_count * kPanelColumns);
  const auto code_at = [codes](size_t c) { return codes[std::min(c, codes.size() - 1)]; };
  for (size_t first = 0; first < count; first += kPanelColumns) {
    for (size_t c = 0; c < kPanelColumns; ++c) {
      for (size_t at = 0; at < padded_bytes() + 63; at += 64)
        __builtin_prefetch(code_at(first + kPanelColumns + c) + at);
      const std::byte* const code = code_at(first + c);
      for (size_t w = 0; w < word_count; ++w)
        std::memcpy(&packed[w * kPanelColumns + c], code + w * sizeof(Word), sizeof(Word));
      const Factors factors = FactorsOf(code);
      const float norm = Saturate(factors.norm * norm_scale);
      panels->offsets[first + c] = metric() == Metric::kL2 ? -norm * norm : factors.projection;
      panels->norms[first + c] = norm;
      panels->inverse_lengths[first + c] = factors.inverse_length;
    }
    for (uint32_t shift = 0; shift < 8; shift += bits_) {
      out = std::transform(packed.begin(), packed.end(), out,
                           [shift, mask](Word word) { return word >> shift & mask; });
    }
  }
}

// The formula is that of Distances, in floats. The gains of all codes are nearly equal.
void RabitqQuantizer::PanelDistances(std::span<const PreparedQuery> rows, const Panels& panels,
                                     size_t column_count, float* distances) const {
  const int8_t* coordinates[kPanelRowsMax];
  const size_t row_count = RoundUp(rows.size(), kTileRows);
  VECTRON_CHECK(!rows.empty() && row_count <= kPanelRowsMax);
  for (size_t r = 0; r < row_count; ++r)
    coordinates[r] = rows[std::min(r, rows.size() - 1)].values.As<int8_t>();
  thread_local std::vector<int32_t> products;
  products.resize(std::max(products.size(), row_count * column_count));
  kernels_->dot_level_panels(coordinates, row_count, panels.levels.As<uint8_t>(), column_count,
                             panel_bytes(), products.data());
  const bool is_l2 = metric() == Metric::kL2;
  const float* __restrict const offsets = panels.offsets.data();
  const float* __restrict const norms = panels.norms.data();
  const float* __restrict const inverse_lengths = panels.inverse_lengths.data();
  for (size_t r = 0; r < rows.size(); ++r) {
    const RabitqQueryFactors& row = rows[r].residual;
    const double norm = row.norm * (is_l2 ? std::sqrt(row.scale) : row.scale);
    const float base = is_l2 ? Saturate(norm * norm) : is_dot() ? 0 : 1;
    const float offset_weight = is_l2 ? 1 : Saturate(row.projection * row.scale);
    const double slope = std::min(row.code_gain * row.code_gain, kShrinkageSlopeMax);
    const double weight = (is_l2 ? 2 : 1) * norm * row.step;
    const float linear = Saturate(weight * slope);
    const float cubic = Saturate(weight * (slope - 1) * row.step * row.step);
    const int32_t level_offset = ((1 << bits_) - 1) * row.sum;
    const int32_t* __restrict const sums = &products[r * column_count];
    float* __restrict const out = distances + r * column_count;
    for (size_t c = 0; c < column_count; ++c) {
      const float x = static_cast<float>(2 * sums[c] - level_offset) * inverse_lengths[c];
      out[c] = base - offset_weight * offsets[c] - norms[c] * x * (linear - cubic * x * x);
    }
  }
}

double RabitqQuantizer::SquaredDistanceInErrors(const PreparedQuery& prepared,
                                                const uint8_t* code) const {
  const RabitqQueryFactors& own = prepared.residual;
  const Factors other = FactorsOf(code);
  const double along = own.projection - other.projection;
  const double squared_distance = along * along + own.norm * own.norm +
                                  static_cast<double>(other.norm) * other.norm -
                                  2 * own.norm * other.norm * ResidualCosine(prepared, code);
  return squared_distance / (2 * own.norm * own.norm * (1 - 1 / own.code_gain));
}

double RabitqQuantizer::ResidualCosine(const PreparedQuery& prepared, const uint8_t* code) const {
  const RabitqQueryFactors& query = prepared.residual;
  const auto* row = reinterpret_cast<const std::byte*>(code);
  const Factors factors = FactorsOf(code);
  int32_t sum = 0;
  kernels_->dot_packed(prepared.values.As<int8_t>(), &row, 1, plane_bytes_, bits_, &sum);
  const int32_t product = 2 * sum - ((1 << bits_) - 1) * query.sum;
  return UndoShrinkage(product * query.step * factors.inverse_length,
                       query.code_gain * factors.gain);
}

double RabitqQuantizer::ToHitDistance(float distance) const {
  if (is_dot()) return distance;
  if (metric() == Metric::kCosine) return std::clamp(distance, 0.0f, 2.0f);
  return std::min<double>(std::sqrt(std::max(distance, 0.0f) / distance_scale_), FLT_MAX);
}

float RabitqQuantizer::FromHitDistance(double distance) const {
  return Saturate(metric() == Metric::kL2 ? distance * distance * distance_scale_ : distance);
}

float RabitqQuantizer::Norm(const uint8_t* code) const {
  const Factors factors = FactorsOf(code);
  return Saturate(std::hypot(static_cast<double>(factors.projection), factors.norm));
}

// The angle between the residuals is at least that between the query's residual and the grid point,
// less that between the grid point and its own residual.
bool RabitqQuantizer::MayBeWithin(const PreparedQuery& prepared, const uint8_t* code,
                                  double distance, float estimate) const {
  constexpr double kCosineRounding = 2e-3;
  const RabitqQueryFactors& query = prepared.residual;
  const Factors row = FactorsOf(code);
  const double base = BaseDistance(query, row);
  const double weight = CosineWeight(query, row);
  if (!(std::abs(estimate) < FLT_MAX) || row.norm == FLT_MAX ||
      std::abs(row.projection) == FLT_MAX) {
    return true;
  }
  const double rounding = RoundingOf(query, base, weight);
  double cosine_max = 1;
  if (weight > 0) {
    const double query_error =
        query.step / 2 * std::sqrt(static_cast<double>(rotation_.dimension()));
    const double with_grid = (base - estimate / query.scale + rounding) / (weight * row.gain) +
                             query_error + kCosineRounding;
    const double own = 1.0 / row.gain;
    if (with_grid < own) {
      const double outer = std::max(with_grid, -1.0);
      cosine_max = outer * own + std::sqrt((1 - outer * outer) * (1 - own * own));
    }
  }
  const double limit = metric() == Metric::kL2 ? distance * distance : distance;
  return base - weight * cosine_max - rounding <= limit + kFactorError * std::abs(limit);
}

double RabitqQuantizer::RoundingOf(const RabitqQueryFactors& query, double base,
                                   double weight) const {
  return kFactorError * (metric() == Metric::kCosine ? 1 : std::abs(base) + weight) +
         FLT_TRUE_MIN / query.scale;
}

// The scaled grid point is the residual's direction plus an orthogonal error of squared norm
// gain^2 - 1. The error points in a random direction, and only the part of the query that is
// orthogonal to the residual is affected by it (section 3.2 of Gao and Long, 2024).
double RabitqQuantizer::ZScore(const PreparedQuery& prepared, const uint8_t* code, double distance,
                               float estimate) const {
  if (std::isinf(estimate)) return HUGE_VAL;
  const RabitqQueryFactors& query = prepared.residual;
  const Factors row = FactorsOf(code);
  // Saturated values carry no information about the distance.
  if (std::abs(estimate) == FLT_MAX || row.norm == FLT_MAX || std::abs(row.projection) == FLT_MAX) {
    return 0;
  }
  const double mean = metric() == Metric::kL2 ? distance * distance : distance;
  const double base = BaseDistance(query, row);
  const double weight = CosineWeight(query, row);
  const double cosine = weight > 0 ? std::clamp((base - mean) / weight, -1.0, 1.0) : 0;
  const double gain_square = static_cast<double>(row.gain) * row.gain;
  const double variance =
      (gain_square - 1) * (1 - cosine * cosine) / static_cast<double>(rotation_.dimension() - 1) +
      gain_square * query.step * query.step / 12;
  return (estimate / query.scale - mean) /
         (weight * std::sqrt(variance) + RoundingOf(query, base, weight));
}

}  // namespace vectron::index
