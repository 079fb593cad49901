#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "index/common/metric_space.h"
#include "index/common/page_cache.h"
#include "index/common/random_rotation.h"

// The geometry of an IVF index (ivf_tree.h). It works on *rows*: vectors that have been padded and
// rotated, and scaled to unit length if the metric is cosine. Squares and products of rows are
// doubles, so that tiny and huge vectors neither underflow nor overflow.

namespace vectron::index {

// Immutable.
class IvfSpace : public MetricSpace {
 public:
  // `metric` must not be Manhattan.
  IvfSpace(Metric metric, size_t dimension, const Kernels& kernels = BestKernels());

  size_t row_size() const { return rotation_.dimension(); }
  void MakeRow(const float* vector, float* row) const;

  float Product(const float* a, const float* b) const;  // One of them must have a moderate norm.
  double NormOfRow(const float* row) const { return NormOf({row, row_size()}); }
  // Scales a row to unit length, unless it is zero. Returns its previous length.
  double ScaleToUnit(float* row) const;

 private:
  const RandomRotation rotation_;
};

// The center of a list. It takes one byte per component if that is precise enough. Immutable.
class Centroid {
 public:
  // `spread` is the typical distance of the list's rows from `mean`.
  Centroid(std::span<const float> mean, double spread);
  // `bytes` has floats if `step` is 0, and otherwise multiples of `step`, offset by 128.
  Centroid(float step, std::string bytes);

  float step() const { return step_; }
  const std::string& bytes() const { return bytes_; }
  double norm() const { return norm_; }
  std::vector<float> Decode() const;

 private:
  void ComputeNorm();

  float step_ = 0;
  double norm_ = 0;
  std::string bytes_;
};

// A matrix of codes has the 1-bit RaBitQ codes (Gao and Long, SIGMOD 2024) of the differences of
// some rows from a centroid. Each code is a column, as Kernels::sum_nibbles needs them. Four arrays
// of floats follow, and in memory also kNibbleLanesMax bytes of padding.
size_t BytesPerCode(const IvfSpace& space);
size_t CodeCountOf(const IvfSpace& space, const PagePtr& codes);
PagePtr EncodeRows(const IvfSpace& space, const Centroid& centroid,
                   std::span<const float* const> rows);
// Returns the distance of the code's row from the centroid.
float ResidualNormOf(const IvfSpace& space, const PagePtr& codes, size_t position);

// Fetches what Probe::Estimate will read into the CPU's cache.
void PrefetchCodes(const IvfSpace& space, const PagePtr& codes,
                   std::span<const uint32_t> positions);

struct CodeRange {
  PagePtr codes;
  size_t begin = 0;
  size_t end = 0;
};
PagePtr JoinCodes(const IvfSpace& space, std::span<const CodeRange> ranges);

// A row that is compared with centroids and codes. Not thread-safe.
class Probe {
 public:
  enum class Measure : uint8_t { kSquaredDistance, kNegatedProduct };
  // Of some codes of a matrix, in the same unit.
  struct Estimates {
    // Lowers each value by `count` times its error, and returns the values.
    std::span<double> Bounds(double count) {
      for (size_t i = 0; i < values.size(); ++i) values[i] -= count * errors[i];
      return values;
    }

    std::vector<double> values;
    std::vector<double> errors;  // Standard deviations.
  };

  // Both arguments must outlive this object.
  Probe(const IvfSpace* space, const float* row);

  double norm() const { return norm_; }
  double ProductWith(const Centroid& centroid) const;
  // The remaining methods take the result of ProductWith.
  double SquaredDistanceTo(const Centroid& centroid, double product) const;
  // Returns the length of the part of the row that is orthogonal to the centroid.
  double OrthogonalNorm(const Centroid& centroid, double product) const;
  // Estimates the codes at `positions`, which ascend, or all if that is empty. The result is valid
  // until the next call.
  Estimates& Estimate(Measure measure, const Centroid& centroid, double product,
                      const PagePtr& codes, std::span<const uint32_t> positions = {});

 private:
  // The product of a row with the signs of a code is `low` + `step` * the sum of its `entries`.
  struct Tables {
    void Fill(std::span<const float> row);

    std::vector<uint8_t> entries;
    double low = 0;
    double step = 0;
  };

  const IvfSpace& space_;
  const std::span<const float> row_;
  double norm_;
  std::vector<int16_t> integers_;  // The row, in multiples of `integer_step_`.
  double integer_step_ = 0;
  int64_t integer_sum_ = 0;
  Tables tables_;
  Tables near_tables_;  // For the part of the row that is orthogonal to `near_centroid_`.
  const Centroid* near_centroid_ = nullptr;
  std::vector<uint16_t> sums_;
  Estimates estimates_;
};

}  // namespace vectron::index
