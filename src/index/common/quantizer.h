#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "index/kernels/kernels.h"
#include "model/collection.h"

namespace vectron::index {

// 8-bit codes are zero-padded to a multiple of the cache line size.
inline constexpr size_t kSq8CodeAlignmentBytes = 64;
// Size of the correction factors at the end of a low-bit (RaBitQ) code. The packed components
// before them are padded to a multiple of this size.
inline constexpr size_t kLowBitFactorBytes = 16;

constexpr size_t LowBitCodeBytes(size_t dimension, uint32_t bits) {
  constexpr size_t kUnitBits = 8 * kLowBitFactorBytes;
  return ((dimension * bits + kUnitBits - 1) / kUnitBits + 1) * kLowBitFactorBytes;
}

// The inverse of BitsPerDimension, for 1, 2, 4 or 8 bits.
constexpr Quantization QuantizationOfBits(uint32_t bits) {
  using enum Quantization;
  return bits == 1 ? kRabitq1 : bits == 2 ? kRabitq2 : bits == 4 ? kRabitq4 : kSq8;
}

// Returns the memory that the code of one vector takes, or 0 without quantization.
size_t CodeBytes(Quantization requested, Metric metric, uint32_t dimension);

// A 64-byte aligned buffer for one vector in the format that a kernel expects.
class AlignedBuffer {
 public:
  void* Resize(size_t bytes);

  template <typename T>
  T* As() const {
    return reinterpret_cast<T*>(start_);
  }

 private:
  std::vector<std::byte> memory_;
  std::byte* start_ = nullptr;
};

// The scalar factors that RabitqQuantizer computes for a query or graph node. The residual is the
// part of the vector that the centroid does not account for (see rabitq_quantizer.h). The quantized
// direction of the residual is stored in PreparedQuery::values.
struct RabitqQueryFactors {
  double projection = 0;  // The component along the centroid.
  double norm = 0;        // The norm of the residual.
  double scale = 1;       // Scale factor applied to all distances.
  double step = 0;        // The quantization step of the direction's components.
  double code_gain = 0;   // RabitqQuantizer::Factors::gain if prepared from a code, otherwise 0.
  int32_t sum = 0;        // The sum of the quantized components.
};

// A query or graph node, preprocessed once and then compared with many rows (vectors or codes).
struct PreparedQuery {
  AlignedBuffer values;  // Integers when comparing with codes; otherwise floats.
  // distance = bias + scale * (the sum that the distance kernel returns)
  float bias = 0;
  float scale = 1;
  // Under the dot metric, the norm of a graph node prepared by Scorer::PrepareNode; otherwise 0.
  double node_norm = 0;
  // Norm of the query under the dot metric (Scorer::Prepare).
  double query_norm = 0;
  // Under the dot metric, the factor by which the distances from a tiny vector are scaled up to
  // avoid underflow. See DotProductScale.
  double dot_scale = 1;
  // Whether this is the code of a zero vector under cosine (Scorer::PrepareSlot).
  bool is_zero = false;
  RabitqQueryFactors residual;  // Low-bit codes only.
};

// Turns vectors into short codes and computes approximate distances to them. Vectors and queries
// must be normalized for cosine. Immutable after construction, and therefore thread-safe.
class Quantizer {
 public:
  // Reads row i of a training sample into `row`.
  using TrainingRowReader = std::function<void(size_t i, float* row)>;

  virtual ~Quantizer() = default;

  // Writes padded_bytes() bytes to `code`. Returns the number of components outside the trained
  // range.
  virtual size_t Encode(const float* vector, uint8_t* code) const = 0;
  // Writes a finite approximation of the encoded vector.
  virtual void Decode(const uint8_t* code, float* vector) const = 0;

  // After preparing a query or a code, Distances() yields approximate distances from it to the
  // codes in `rows`, and ToHitDistance() converts them to the units of Hit::distance.
  virtual void Prepare(const float* query, PreparedQuery* prepared) const = 0;
  virtual void PrepareCode(const uint8_t* code, PreparedQuery* prepared) const = 0;
  virtual void Distances(const PreparedQuery& prepared, const std::byte* const* rows, size_t count,
                         float* distances) const = 0;
  virtual double ToHitDistance(float distance) const = 0;

  // Returns the norm of the vector that `code` represents. Dot metric only.
  virtual float Norm(const uint8_t* code) const = 0;

  Metric metric() const { return metric_; }
  bool is_dot() const { return metric_ == Metric::kDot; }
  size_t dimension() const { return dimension_; }
  size_t padded_bytes() const { return padded_bytes_; }

 protected:
  Quantizer(Metric metric, size_t dimension, size_t padded_bytes)
      : metric_(metric), dimension_(dimension), padded_bytes_(padded_bytes) {}
  Quantizer(const Quantizer&) = default;
  Quantizer& operator=(const Quantizer&) = default;

  Metric metric_;
  size_t dimension_;
  size_t padded_bytes_;
};

// Scalar quantizer with 8 bits per dimension (SQ8): x[d] is approximately origin[d] + step[d] *
// code[d]. The ranges are trained on the data.
//
// For l2 and cosine (which ranks normalized vectors like l2), the steps are chosen so that
// step[d]^2 = unit * weight[d], with integer weights from 1 to 127. All weights are 1 if the
// dimensions have similar scales. The squared distance between codes a and b is then `unit` times
// the integer sum of weight[d] * (a[d] - b[d])^2. This sum is exact and needs no per-vector
// correction term, so an offset shared by all vectors cancels out however large it is. Manhattan
// works the same way, with step[d] = unit * weight[d] and weights from 1 to 32,767. Out-of-range
// vectors are clipped, which never increases their distance to an in-range query.
//
// For dot, each dimension has its own step, and the query is multiplied by the steps in advance.
// Clipping could make a search miss a vector, so the ranges must cover all vectors.
//
// All sums fit in 32 bits for any supported number of dimensions. If all components are integers in
// 0..255 (image descriptors, pixels) and the metric is not cosine, the quantizer is `integral()`:
// every origin is 0, every step is 1, and the codes are lossless.
class Sq8Quantizer final : public Quantizer {
 public:
  // Trains the ranges on `count` >= 1 rows, which must be normalized for cosine. A few outliers are
  // excluded, except under the dot metric.
  static Sq8Quantizer Train(Metric metric, size_t dimension, size_t count,
                            const TrainingRowReader& sample, const Kernels& kernels);
  // Restores a quantizer from each dimension's saved low() (minimum) and range() (width). They must
  // be finite, and ranges must not be negative.
  Sq8Quantizer(Metric metric, std::vector<float> low, std::vector<float> range, bool integral,
               const Kernels& kernels);

  // Returns the number of out-of-range components or, if integral(), of components that differ from
  // their code.
  size_t Encode(const float* vector, uint8_t* code) const override;
  void Decode(const uint8_t* code, float* vector) const override;

  void Prepare(const float* query, PreparedQuery* prepared) const override;
  void PrepareCode(const uint8_t* code, PreparedQuery* prepared) const override;
  void Distances(const PreparedQuery& prepared, const std::byte* const* rows, size_t count,
                 float* distances) const override;
  double ToHitDistance(float distance) const override;
  float Norm(const uint8_t* code) const override;

  // Returns whether `query` (normalized for cosine) is far outside the trained ranges. Clipping
  // distorts such a query so much that code distances rank its neighbors poorly.
  bool IsFarOutOfRange(const float* query) const;

  // Bounds on code distances. By the triangle inequality, the distance between two codes is at most
  // the distance between their vectors plus both rounding errors. (For all metrics except dot,
  // clipping is a projection onto the box of trained ranges and never increases a distance.)
  //
  // ErrorBound returns an upper bound on the sum of the two rounding errors, for `query` and any
  // stored vector. MaxCodeDistance takes that bound as `error`. It returns the largest value that
  // Distances() can yield for a vector whose exact distance from the query is at most `distance`.
  // `distance` is in the units of Hit::distance.
  double ErrorBound(const float* query, const PreparedQuery& prepared) const;
  float MaxCodeDistance(double distance, double error) const;

  bool integral() const { return integral_; }
  const std::vector<float>& low() const { return low_; }
  const std::vector<float>& range() const { return range_; }
  const std::vector<float>& step() const { return step_; }
  // The weight of each dimension, zero-padded like a code. Empty if all weights are 1.
  const std::vector<int16_t>& weights() const { return weights_; }

 private:
  // Whether the query code is compared directly, without widening it to int16.
  bool compares_bytes() const { return metric_ == Metric::kManhattan && weights_.empty(); }
  void ChooseSteps();
  void CenterRanges();
  void PrepareDot(const float* query, PreparedQuery* prepared) const;
  void Sums(const PreparedQuery& prepared, const std::byte* const* rows, size_t count,
            uint32_t* sums) const;

  bool integral_;
  const Kernels* kernels_;
  std::vector<float> low_;
  std::vector<float> range_;
  std::vector<float> origin_;  // The value that code 0 represents.
  std::vector<float> step_;
  std::vector<float> inverse_step_;
  std::vector<int16_t> weights_;  // Padded; empty if all are 1. Unused for dot.
  double scale_ = 1;              // Converts a kernel sum to a distance or squared distance.
};

}  // namespace vectron::index
