#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "index/common/quantizer.h"
#include "index/common/random_rotation.h"

namespace vectron::index {

// RaBitQ with 1, 2 or 4 bits per dimension (Gao and Long, "RaBitQ: Quantizing High-Dimensional
// Vectors with a Theoretical Error Bound for Approximate Nearest Neighbor Search", SIGMOD 2024; for
// several bits, Gao et al., "Practical and Asymptotically Optimal Quantization of High-Dimensional
// Vectors in Euclidean Space for Approximate Nearest Neighbor Search", SIGMOD 2025).
//
// A vector is split into a part that is stored exactly and a residual. For l2, the residual is the
// difference from the centroid. For cosine and dot, it is the part orthogonal to the centroid. Such
// a residual is never longer than its vector, so the error of an inner product scales with the
// norms of the query and the stored vector, even if those are small.
//
// The residual is normalized, randomly rotated and rounded to a grid. The grid point gives an
// unbiased estimate of inner products with the normalized residual. For any data, the estimate's
// error is nearly normally distributed, with a known variance of order 1 / dimension.
//
// The second paper searches for the best grid step of each vector. This class instead uses the step
// that is best for normally distributed components, because rotated components are nearly normal.
//
// Unlike scalar quantization, RaBitQ does not clip vectors to a trained range. A poor centroid only
// increases the variance of the estimates, and ZScore accounts for that variance. Manhattan
// distance is not rotation-invariant and is not supported.
class RabitqQuantizer final : public Quantizer {
 public:
  // A search rescores the candidates up to this ZScore, which is the first paper's epsilon. A
  // vector that is exactly as near as the k-th hit then has a 3% chance of not being rescored.
  static constexpr double kRescoredZScoreMax = 1.9;

  // A copy of some codes, in the layout that compares them fastest with many others.
  struct Panels {
    AlignedBuffer levels;  // See Kernels::dot_level_panels.
    // The distance is linear in the first two, which are multiplied by terms of the other code.
    std::vector<float> offsets;
    std::vector<float> norms;
    std::vector<float> inverse_lengths;
  };

  // Computes centroid() and radius() from `count` >= 1 sample vectors. If the metric is cosine, the
  // vectors must be normalized.
  static RabitqQuantizer Train(Metric metric, size_t dimension, uint32_t bits, size_t count,
                               const TrainingRowReader& sample, const Kernels& kernels);
  // Restores a quantizer from saved centroid() and radius() values. They must be finite, and the
  // radius must be positive.
  RabitqQuantizer(Metric metric, uint32_t bits, std::vector<float> centroid, float radius,
                  const Kernels& kernels);

  // Quantizer::Encode returns the number of components outside the trained range, which is used to
  // decide when to retrain. This class returns dimension() if the residual is outside radius(), and
  // 0 otherwise. The code is valid in both cases.
  size_t Encode(const float* vector, uint8_t* code) const override;
  void Decode(const uint8_t* code, float* vector) const override;
  void Prepare(const float* query, PreparedQuery* prepared) const override;
  // Prepares `code` for use as a query. Distances between two codes are symmetric. They are exact
  // for equal vectors. For different vectors, they are slightly biased and have no error bound.
  void PrepareCode(const uint8_t* code, PreparedQuery* prepared) const override;
  void Distances(const PreparedQuery& prepared, const std::byte* const* rows, size_t count,
                 float* distances) const override;
  double ToHitDistance(float distance) const override;
  float Norm(const uint8_t* code) const override;
  // The inverse of ToHitDistance.
  float FromHitDistance(double distance) const;

  // Returns the z-score of `estimate`, the result of Distances() for `code`, under the hypothesis
  // that the true distance is `distance` (in the units of Hit::distance). A large value means that
  // the vector is almost certainly farther away than `distance`. `prepared` must come from Prepare.
  double ZScore(const PreparedQuery& prepared, const uint8_t* code, double distance,
                float estimate) const;

  // Returns false only if the true distance is certainly above `distance`. It relies on no
  // randomness, only on the triangle inequality for angles. The arguments are those of ZScore.
  bool MayBeWithin(const PreparedQuery& prepared, const uint8_t* code, double distance,
                   float estimate) const;

  // Returns the memory that Panels take for each code.
  size_t panel_bytes() const { return plane_bytes_ * 8 / bits_; }
  void MakePanels(std::span<const std::byte* const> codes, Panels* panels) const;
  // Like Distances, but less precise, from each of `rows` to the first `column_count` codes of
  // `panels`, which is a multiple of kPanelColumns. `rows` come from PrepareCode. The distances of
  // one row are consecutive in `distances`, and may be negative or not finite.
  void PanelDistances(std::span<const PreparedQuery> rows, const Panels& panels,
                      size_t column_count, float* distances) const;

  // Returns the squared distance between two codes, divided by the squared error of the first. The
  // result is NaN or infinite if that has no error. `prepared` comes from PrepareCode.
  double SquaredDistanceInErrors(const PreparedQuery& prepared, const uint8_t* code) const;
  // Returns the estimated cosine between the residuals of a code from PrepareCode and of `code`.
  double ResidualCosine(const PreparedQuery& prepared, const uint8_t* code) const;

  // Returns whether the floats stored at the end of `code` (see Factors) are finite and in range.
  // Used on codes loaded from a file.
  bool IsValid(const uint8_t* code) const;

  uint32_t bits() const { return bits_; }
  const std::vector<float>& centroid() const { return centroid_; }
  // An upper bound on the residual norm of nearly all training vectors. For cosine and dot, it
  // bounds the residual norm divided by the norm of the vector.
  float radius() const { return radius_; }

 private:
  // Stored after the packed components of each code.
  struct Factors {
    float projection;      // The component along the centroid. 0 for l2.
    float norm;            // The norm of the residual.
    float gain;            // 1 / the cosine between the residual and its grid point.
    float inverse_length;  // 1 / the norm of the grid point.
  };
  // A vector's component along the centroid and the norm of its residual.
  struct Split {
    double projection = 0;
    double norm = 0;
  };

  // Stores the residual of `vector` in `residual`, which has dimension() elements.
  Split SplitVector(const float* vector, double* residual) const;
  // Returns the rotated direction of the residual. It is valid until this thread's next call.
  const float* RotatedResidual(const float* vector, Split* split) const;
  // Returns the norm of the residual, divided by the norm of the vector for cosine and dot. This
  // is the value that is compared with radius().
  double ResidualRadius(const Split& split) const;
  Factors FactorsOf(const void* code) const;
  // The distance (for l2, the squared distance) is BaseDistance() - CosineWeight() * c, where c is
  // the cosine of the angle between the two residuals.
  double BaseDistance(const RabitqQueryFactors& query, const Factors& row) const;
  double CosineWeight(const RabitqQueryFactors& query, const Factors& row) const;
  // Returns a bound on the rounding error of a distance with these two terms.
  double RoundingOf(const RabitqQueryFactors& query, double base, double weight) const;
  // Initializes `prepared` from `split` and returns its buffer for the components, with zero
  // padding.
  int8_t* ResetQuery(const Split& split, PreparedQuery* prepared) const;

  uint32_t bits_;
  size_t packed_bytes_;  // The size of a code without its Factors.
  size_t plane_bytes_;   // packed_bytes_ rounded up to the unit that Kernels::dot_packed reads.
  const Kernels* kernels_;
  std::vector<float> centroid_;
  std::vector<double> axis_;  // The direction of the centroid. Unused for l2.
  float radius_;
  double distance_scale_;  // The factor that keeps squared distances within the range of floats.
  RandomRotation rotation_;
};

}  // namespace vectron::index
