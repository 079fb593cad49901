#include "index/ivf/ivf_codes.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstring>
#include <memory>
#include <utility>

#include "base/check.h"
#include "index/common/components.h"
#include "index/common/index_file.h"

namespace vectron::index {
namespace {

// The error of an estimate falls with the root of the number of bits, so short vectors are padded.
constexpr size_t kRowSizeMin = 128;
constexpr size_t kRowSizeMultiple = 64;
// Larger components would overflow in the rotation. Clipping them affects only estimates.
constexpr float kComponentMax = 1e30f;
// Smaller ones count as zero, because their reciprocals overflow.
constexpr float kComponentMin = 1e-36f;

// What a matrix has for each code, besides the signs of the residual r = row - centroid.
enum CodeFactor : uint8_t {
  kScaleFactor,  // |r|^2 / |r|_1, by which a product with the signs estimates one with r.
  kNormFactor,   // |r|
  kAlongFactor,  // <r, centroid> / |centroid|
  kSignsFactor,  // <signs, centroid>
  kCodeFactorCount,
};

size_t FactorOffset(const IvfSpace& space, size_t count, size_t factor, size_t position) {
  return count * space.row_size() / 8 + (factor * count + position) * sizeof(float);
}

std::string EmptyCodes(const IvfSpace& space, size_t count) {
  return std::string(count * BytesPerCode(space) + kNibbleLanesMax, '\0');
}

int RoundToInt(float x) { return static_cast<int>(x + std::copysign(0.5f, x)); }

}  // namespace

IvfSpace::IvfSpace(Metric metric, size_t dimension, const Kernels& kernels)
    : MetricSpace(metric, dimension, kernels),
      rotation_(std::max(
          kRowSizeMin, (dimension + kRowSizeMultiple - 1) / kRowSizeMultiple * kRowSizeMultiple)) {}

void IvfSpace::MakeRow(const float* vector, float* row) const {
  Normalize(vector, row);
  std::fill(row + dimension(), row + row_size(), 0.0f);
  if (LargestComponent({row, dimension()}) > kComponentMax) {
    for (float& x : std::span(row, dimension())) x = std::clamp(x, -kComponentMax, kComponentMax);
  }
  rotation_.Apply(row);
}

float IvfSpace::Product(const float* a, const float* b) const {
  const auto* const bytes = reinterpret_cast<const std::byte*>(b);
  float product = 0;
  kernels().dot_floats(a, &bytes, 1, row_size(), &product);
  return product;
}

double IvfSpace::ScaleToUnit(float* row) const {
  const double norm = NormOfRow(row);
  if (norm < kComponentMin) return 0;
  const auto inverse = static_cast<float>(1 / norm);
  for (float& x : std::span(row, row_size())) x *= inverse;
  return norm;
}

Centroid::Centroid(std::span<const float> mean, double spread) {
  constexpr double kErrorPerSpreadMax = 0.1;
  const float step = std::max(LargestComponent(mean) / 127, kComponentMin);
  const double error = step * std::sqrt(static_cast<double>(mean.size()) / 12);
  if (error > kErrorPerSpreadMax * spread) {
    bytes_.assign(reinterpret_cast<const char*>(mean.data()), mean.size_bytes());
  } else {
    step_ = step;
    bytes_.resize(mean.size());
    std::transform(mean.begin(), mean.end(), bytes_.begin(),
                   [step](float x) { return static_cast<char>(128 + RoundToInt(x / step)); });
  }
  ComputeNorm();
}

Centroid::Centroid(float step, std::string bytes) : step_(step), bytes_(std::move(bytes)) {
  ComputeNorm();
}

void Centroid::ComputeNorm() {
  if (step_ == 0) {
    for (const double x : Decode()) norm_ += x * x;
    norm_ = std::sqrt(norm_);
    return;
  }
  int32_t squares = 0;
  for (const char byte : bytes_) {
    const int x = static_cast<uint8_t>(byte) - 128;
    squares += x * x;
  }
  norm_ = step_ * std::sqrt(squares);
}

std::vector<float> Centroid::Decode() const {
  std::vector<float> row(step_ == 0 ? bytes_.size() / sizeof(float) : bytes_.size());
  if (step_ == 0) {
    std::memcpy(row.data(), bytes_.data(), bytes_.size());
    return row;
  }
  std::transform(bytes_.begin(), bytes_.end(), row.begin(), [step = step_](char byte) {
    return step * static_cast<float>(static_cast<uint8_t>(byte) - 128);
  });
  return row;
}

size_t BytesPerCode(const IvfSpace& space) {
  return space.row_size() / 8 + kCodeFactorCount * sizeof(float);
}

size_t CodeCountOf(const IvfSpace& space, const PagePtr& codes) {
  return (codes->size() - kNibbleLanesMax) / BytesPerCode(space);
}

PagePtr EncodeRows(const IvfSpace& space, const Centroid& centroid,
                   std::span<const float* const> rows) {
  const size_t count = rows.size();
  const size_t size = space.row_size();
  std::string codes = EmptyCodes(space, count);
  const std::vector<float> center = centroid.Decode();
  std::vector<float> residual(size);
  std::vector<float> signs(size);
  std::vector<uint8_t> bits(size);
  for (size_t i = 0; i < count; ++i) {
    std::transform(center.begin(), center.end(), rows[i], residual.begin(),
                   [](float c, float x) { return x - c; });
    const double norm = space.ScaleToUnit(residual.data());
    std::transform(residual.begin(), residual.end(), signs.begin(),
                   [](float x) { return std::copysign(1.0f, x); });
    std::transform(residual.begin(), residual.end(), bits.begin(),
                   [](float x) { return static_cast<uint8_t>(!std::signbit(x)); });
    for (size_t j = 0; j < size / 8; ++j) {
      // The product gathers the lowest bits of eight bytes.
      const auto eight = LoadUnaligned<uint64_t>(reinterpret_cast<const char*>(&bits[8 * j]));
      codes[j * count + i] = static_cast<char>(eight * 0x0102'0408'1020'4080 >> 56);
    }
    std::array<double, kCodeFactorCount> factors{};
    if (norm > 0) {
      const double along = norm * space.Product(residual.data(), center.data());
      factors[kScaleFactor] = norm / space.Product(residual.data(), signs.data());
      factors[kNormFactor] = norm;
      factors[kAlongFactor] = centroid.norm() > 0 ? along / centroid.norm() : 0;
      factors[kSignsFactor] = space.Product(signs.data(), center.data());
    }
    for (size_t factor = 0; factor < kCodeFactorCount; ++factor) {
      const auto value = static_cast<float>(factors[factor]);
      std::memcpy(&codes[FactorOffset(space, count, factor, i)], &value, sizeof(value));
    }
  }
  return std::make_shared<const std::string>(std::move(codes));
}

float ResidualNormOf(const IvfSpace& space, const PagePtr& codes, size_t position) {
  return LoadUnaligned<float>(
      codes->data() + FactorOffset(space, CodeCountOf(space, codes), kNormFactor, position));
}

void PrefetchCodes(const IvfSpace& space, const PagePtr& codes,
                   std::span<const uint32_t> positions) {
  const size_t count = CodeCountOf(space, codes);
  const auto fetch = [&codes](size_t at) { __builtin_prefetch(codes->data() + at, 0, 2); };
  if (positions.empty() || positions.back() - positions.front() + 64 > count) {
    for (size_t at = 0; at < codes->size(); at += 64) fetch(at);
    return;
  }
  for (size_t row = 0; row < space.row_size() / 8; ++row) {
    for (size_t i = positions.front(); i < positions.back() + 64; i += 64)
      fetch(row * count + std::min<size_t>(i, positions.back()));
  }
  for (size_t factor = 0; factor < kCodeFactorCount; ++factor)
    fetch(FactorOffset(space, count, factor, positions.front()));
}

PagePtr JoinCodes(const IvfSpace& space, std::span<const CodeRange> ranges) {
  size_t total = 0;
  for (const CodeRange& range : ranges) total += range.end - range.begin;
  std::string joined = EmptyCodes(space, total);
  size_t position = 0;
  for (const auto& [codes, begin, end] : ranges) {
    const size_t count = CodeCountOf(space, codes);
    for (size_t j = 0; j < space.row_size() / 8; ++j)
      std::memcpy(&joined[j * total + position], codes->data() + j * count + begin, end - begin);
    for (size_t factor = 0; factor < kCodeFactorCount; ++factor) {
      std::memcpy(&joined[FactorOffset(space, total, factor, position)],
                  codes->data() + FactorOffset(space, count, factor, begin),
                  (end - begin) * sizeof(float));
    }
    position += end - begin;
  }
  return std::make_shared<const std::string>(std::move(joined));
}

void Probe::Tables::Fill(std::span<const float> row) {
  entries.assign(row.size() * 4, 0);
  float widest = 0;
  low = 0;
  for (size_t d = 0; d < row.size(); d += 4) {
    const float width =
        std::abs(row[d]) + std::abs(row[d + 1]) + std::abs(row[d + 2]) + std::abs(row[d + 3]);
    widest = std::max(widest, width);
    low -= width;
  }
  step = 2.0 * widest / 127;
  if (widest < kComponentMin) return;
  const float scale = 127 / widest;
  // kBits[i][nibble] is bit i of the nibble.
  static constexpr float kBits[4][16] = {{0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1},
                                         {0, 0, 1, 1, 0, 0, 1, 1, 0, 0, 1, 1, 0, 0, 1, 1},
                                         {0, 0, 0, 0, 1, 1, 1, 1, 0, 0, 0, 0, 1, 1, 1, 1},
                                         {0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 1, 1, 1}};
  for (size_t d = 0; d < row.size(); d += 4) {
    float x[4];
    float base = 0.5f;
    for (size_t i = 0; i < 4; ++i) {
      x[i] = row[d + i] * scale;
      base += (std::abs(x[i]) - x[i]) / 2;
    }
    uint8_t* const table = &entries[4 * d];
    for (size_t n = 0; n < 16; ++n) {
      table[n] =
          static_cast<uint8_t>(static_cast<int>(base + x[0] * kBits[0][n] + x[1] * kBits[1][n] +
                                                x[2] * kBits[2][n] + x[3] * kBits[3][n]));
    }
  }
}

Probe::Probe(const IvfSpace* space, const float* row)
    : space_(*space), row_(row, space->row_size()), integers_(row_.size()) {
  std::vector<float> unit(row_.begin(), row_.end());
  norm_ = space_.ScaleToUnit(unit.data());
  if (norm_ == 0) return;
  // The magnitudes of a unit row add up to at most the root of its size. See Kernels::dot_codes.
  constexpr float kMagnitudeSumMax = 8e6f;
  const float scale = std::min(32'767 / LargestComponent(unit),
                               kMagnitudeSumMax / std::sqrt(static_cast<float>(unit.size())));
  std::transform(unit.begin(), unit.end(), integers_.begin(),
                 [scale](float x) { return static_cast<int16_t>(RoundToInt(x * scale)); });
  for (const int16_t x : integers_) integer_sum_ += x;
  integer_step_ = norm_ / scale;
  // Distances to centroids are differences of squares, and need more digits than a float has.
  std::array<double, 4> squares{};
  for (size_t d = 0; d < row_.size(); d += 4) {
    for (size_t i = 0; i < 4; ++i) squares[i] += double{row[d + i]} * row[d + i];
  }
  norm_ = std::sqrt(squares[0] + squares[1] + squares[2] + squares[3]);
}

double Probe::ProductWith(const Centroid& centroid) const {
  const char* const bytes = centroid.bytes().data();
  if (centroid.step() == 0) {
    std::array<double, 4> sums{};
    for (size_t d = 0; d < row_.size(); d += 4) {
      for (size_t i = 0; i < 4; ++i)
        sums[i] += double{row_[d + i]} * LoadUnaligned<float>(bytes + (d + i) * sizeof(float));
    }
    return sums[0] + sums[1] + sums[2] + sums[3];
  }
  const auto* const code = reinterpret_cast<const std::byte*>(bytes);
  int32_t sum = 0;
  space_.kernels().dot_codes(integers_.data(), &code, 1, row_.size(), &sum);
  return integer_step_ * centroid.step() * static_cast<double>(sum - 128 * integer_sum_);
}

double Probe::SquaredDistanceTo(const Centroid& centroid, double product) const {
  return norm_ * norm_ + centroid.norm() * centroid.norm() - 2 * product;
}

double Probe::OrthogonalNorm(const Centroid& centroid, double product) const {
  const double along = centroid.norm() > 0 ? product / centroid.norm() : 0;
  return std::sqrt(std::max(0.0, norm_ * norm_ - along * along));
}

// The row is `stretch` times the centroid, plus an orthogonal part. The product of the first with a
// residual is known, so only that of the second is estimated, and adds to the error.
Probe::Estimates& Probe::Estimate(Measure measure, const Centroid& centroid, double product,
                                  const PagePtr& codes, std::span<const uint32_t> positions) {
  const double along = centroid.norm() > 0 ? product / centroid.norm() : 0;
  const double stretch = centroid.norm() > 0 ? along / centroid.norm() : 0;
  const double orthogonal_norm = OrthogonalNorm(centroid, product);
  // The rounding error of the tables grows with the whole row, so near a centroid it would
  // dominate.
  const bool is_near = orthogonal_norm < norm_ / 8;
  if (!is_near && tables_.entries.empty()) tables_.Fill(row_);
  if (is_near && std::exchange(near_centroid_, &centroid) != &centroid) {
    std::vector<float> orthogonal = centroid.Decode();
    std::transform(row_.begin(), row_.end(), orthogonal.begin(), orthogonal.begin(),
                   [stretch](float x, float c) { return static_cast<float>(x - stretch * c); });
    near_tables_.Fill(orthogonal);
  }
  const Tables& tables = is_near ? near_tables_ : tables_;

  const size_t count = CodeCountOf(space_, codes);
  VECTRON_CHECK(positions.empty() || positions.back() < count);
  const size_t estimated_count = positions.empty() ? count : positions.size();
  estimates_.values.assign(estimated_count, 0);
  estimates_.errors.resize(estimated_count);
  sums_.resize(count + kNibbleLanesMax);
  double* __restrict const values = estimates_.values.data();
  double* __restrict const errors = estimates_.errors.data();
  for (size_t first = 0, end = row_.size() / 8; first < end; first += kNibbleRowsMax) {
    const auto sum = [&](size_t column, size_t column_count) {
      space_.kernels().sum_nibbles(
          &tables.entries[32 * first],
          reinterpret_cast<const uint8_t*>(codes->data()) + first * count + column,
          std::min(kNibbleRowsMax, end - first), count, column_count, &sums_[column]);
    };
    if (positions.empty()) {
      sum(0, count);
      for (size_t i = 0; i < count; ++i) values[i] += sums_[i];
    }
    // The kernel takes as long for one code as for this many adjacent ones.
    constexpr size_t kAdjacentCount = 32;
    for (size_t i = 0, summed_end = 0; i < positions.size(); ++i) {
      if (positions[i] >= summed_end) {
        summed_end = std::min(positions[i] + kAdjacentCount, count);
        sum(positions[i], summed_end - positions[i]);
      }
      values[i] += sums_[positions[i]];
    }
  }

  // A rotated residual has an angle to its signs whose sine is sqrt(1 - 2 / pi).
  constexpr double kSine = 0.6;
  const bool is_distance = measure == Measure::kSquaredDistance;
  const double weight = is_distance ? 2 : 1;
  const double base = is_distance ? SquaredDistanceTo(centroid, product) : -product;
  const double square_weight = is_distance ? 1 : 0;
  const double along_weight = is_distance ? 2 * (centroid.norm() - along) : -along;
  const double signs_weight = is_near ? 0 : stretch;
  const double error_weight = weight * kSine * orthogonal_norm;
  const double low = tables.low;
  const double step = tables.step;
  const char* const factors = codes->data() + FactorOffset(space_, count, 0, 0);
  const auto finish = [&](size_t i, size_t position) {
    const auto factor = [&](size_t which) -> double {
      return LoadUnaligned<float>(factors + (which * count + position) * sizeof(float));
    };
    const double with_signs = low + step * values[i] - signs_weight * factor(kSignsFactor);
    values[i] = base + square_weight * factor(kNormFactor) * factor(kNormFactor) +
                along_weight * factor(kAlongFactor) - weight * factor(kScaleFactor) * with_signs;
    errors[i] = error_weight * factor(kScaleFactor);
  };
  if (positions.empty()) {
    for (size_t i = 0; i < count; ++i) finish(i, i);
  }
  for (size_t i = 0; i < positions.size(); ++i) finish(i, positions[i]);
  return estimates_;
}

}  // namespace vectron::index
