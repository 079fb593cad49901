#include "index/common/rabitq_quantizer.h"

#include <gtest/gtest.h>

#include <cmath>
#include <numeric>

#include "index/testing/fixtures.h"
#include "index/testing/synthetic_datasets.h"

namespace vectron::index {
namespace {

std::vector<float> NormalVector(size_t dimension, Random& random) {
  std::vector<float> vector(dimension);
  for (float& x : vector) x = static_cast<float>(testing::Normal(random));
  return vector;
}

double InnerProduct(const std::vector<float>& a, const std::vector<float>& b) {
  return std::inner_product(a.begin(), a.end(), b.begin(), 0.0);
}

std::vector<uint8_t> EncodeVector(const RabitqQuantizer& quantizer,
                                  const std::vector<float>& vector) {
  std::vector<uint8_t> code(quantizer.padded_bytes());
  quantizer.Encode(vector.data(), code.data());
  EXPECT_TRUE(quantizer.IsValid(code.data()));
  return code;
}

float EstimateDistance(const Quantizer& quantizer, const PreparedQuery& from,
                       const std::vector<uint8_t>& code) {
  const auto* row = reinterpret_cast<const std::byte*>(code.data());
  float estimate = 0;
  quantizer.Distances(from, &row, 1, &estimate);
  return estimate;
}

TEST(RandomRotation, PreservesInnerProductsAndSpreadsBasisVectorsOverAllComponents) {
  Random random(1);
  for (const size_t dimension : {96, 128, 384, 992, 1056}) {
    const RandomRotation rotation(dimension);
    std::vector<float> a = NormalVector(dimension, random);
    std::vector<float> b = NormalVector(dimension, random);
    const std::vector<float> original = a;
    const double before = InnerProduct(a, b);
    rotation.Apply(a.data());
    rotation.Apply(b.data());
    EXPECT_NEAR(InnerProduct(a, b), before, 1e-3) << dimension;
    rotation.ApplyInverse(a.data());
    EXPECT_LT(testing::TrueDistance(Metric::kL2, a, original), 1e-3) << dimension;
    for (size_t d = 0; d < dimension; d += 31) {
      std::vector<float> axis(dimension);
      axis[d] = 1;
      rotation.Apply(axis.data());
      double sum = 0;
      for (const float x : axis) sum += std::abs(x);
      // After scaling by sqrt(dimension), the components should resemble standard normal variables,
      // whose mean absolute value is 0.8.
      EXPECT_NEAR(sum / std::sqrt(dimension), 0.8, 0.08) << dimension << " " << d;
    }
  }
}

// The rotation must never change, because saved codes can only be decoded with the same rotation.
TEST(RandomRotation, MatchesGoldenValues) {
  std::vector<float> vector(96);
  std::iota(vector.begin(), vector.end(), 0.0f);
  RandomRotation(vector.size()).Apply(vector.data());
  EXPECT_NEAR(vector[0], 83.230, 0.01);
  EXPECT_NEAR(vector[95], 113.117, 0.01);
}

TEST(PackedKernels, MatchTheDefinitionOnEveryInstructionSet) {
  constexpr size_t kRows = 7;
  Random random(2);
  for (const uint32_t bits : {1, 2, 4}) {
    for (const size_t bytes : {size_t{32}, size_t{96}, size_t{8192} * bits}) {
      for (const bool extreme : {false, true}) {
        std::vector<int8_t> query(bytes * 8 / bits);
        std::vector<uint8_t> codes(kRows * bytes);
        for (int8_t& x : query) x = static_cast<int8_t>(extreme ? 128 : random.Next());
        for (uint8_t& x : codes) x = static_cast<uint8_t>(extreme ? 255 : random.Next());
        std::vector<const std::byte*> rows;
        std::vector<int32_t> expected(kRows);
        for (size_t i = 0; i < kRows; ++i) {
          rows.push_back(reinterpret_cast<const std::byte*>(&codes[i * bytes]));
          for (size_t d = 0; d < query.size(); ++d) {
            expected[i] +=
                query[d] * ((codes[i * bytes + d % bytes] >> d / bytes * bits) % (1 << bits));
          }
        }
        for (const Isa isa : kIsas) {
          if (!IsaSupported(isa)) continue;
          std::vector<int32_t> sums(kRows);
          KernelsFor(isa).dot_packed(query.data(), rows.data(), kRows, bytes, bits, sums.data());
          EXPECT_EQ(sums, expected) << IsaName(isa) << " " << bits << " " << bytes;
        }
      }
    }
  }
}

// Gao et al. (2025) report that errors on unit vectors stay below 5.75 / 2^bits / sqrt(dimension)
// with a probability above 99.9%. Gao and Long (2024) show that the estimator is unbiased.
TEST(RabitqQuantizer, EstimatesAreUnbiasedAndWithinThePublishedBound) {
  constexpr size_t kDimension = 384;
  constexpr int kPairs = 1000;
  Random random(3);
  for (const uint32_t bits : {1, 2, 4}) {
    const RabitqQuantizer quantizer(Metric::kDot, bits, std::vector<float>(kDimension), 1,
                                    BestKernels());
    const double bound = 5.75 / (1 << bits) / std::sqrt(kDimension);
    for (const float correlation : {0.0f, 1.0f}) {
      double sum = 0;
      int over_bound_count = 0;
      for (int i = 0; i < kPairs; ++i) {
        const std::vector<float> vector = NormalVector(kDimension, random);
        std::vector<float> query = NormalVector(kDimension, random);
        for (size_t d = 0; d < kDimension; ++d) query[d] += correlation * vector[d];
        PreparedQuery prepared;
        quantizer.Prepare(query.data(), &prepared);
        const float estimate =
            EstimateDistance(quantizer, prepared, EncodeVector(quantizer, vector));
        // For Metric::kDot, the true distance is the negated inner product.
        const double error = (estimate + InnerProduct(vector, query)) /
                             std::sqrt(InnerProduct(vector, vector) * InnerProduct(query, query));
        sum += error;
        over_bound_count += std::abs(error) > bound;
      }
      EXPECT_LT(std::abs(sum / kPairs), bound / 25) << bits;
      EXPECT_LE(over_bound_count, 5) << bits;
    }
  }
}

TEST(RabitqQuantizer, ErrorsHaveThePredictedVarianceForEveryMetricAndMagnitude) {
  constexpr size_t kDimension = 200;
  for (const Metric metric : {Metric::kL2, Metric::kCosine, Metric::kDot}) {
    for (const auto& [bits, scale] : {std::pair(1u, 1e15f), {2u, 1e-15f}, {4u, 1.0f}}) {
      SCOPED_TRACE(std::string(MetricName(metric)) + " " + std::to_string(bits));
      testing::Vectors vectors = testing::ClusteredVectors(600, kDimension, 4, 5);
      for (std::vector<float>& vector : vectors) {
        const double factor =
            metric == Metric::kCosine ? 1 / std::sqrt(InnerProduct(vector, vector)) : scale;
        for (float& x : vector) x = static_cast<float>(x * factor);
      }
      const RabitqQuantizer quantizer = RabitqQuantizer::Train(
          metric, kDimension, bits, vectors.size(),
          [&](size_t i, float* row) { std::copy_n(vectors[i].begin(), kDimension, row); },
          BestKernels());
      double squares = 0;
      PreparedQuery prepared;
      for (size_t i = 1; i < vectors.size(); ++i) {
        const std::vector<uint8_t> code = EncodeVector(quantizer, vectors[i]);
        quantizer.Prepare(vectors[i - 1].data(), &prepared);
        const double z_score = quantizer.ZScore(
            prepared, code.data(), testing::TrueDistance(metric, vectors[i - 1], vectors[i]),
            EstimateDistance(quantizer, prepared, code));
        squares += z_score * z_score;
        std::vector<float> decoded(kDimension);
        quantizer.Decode(code.data(), decoded.data());
        ASSERT_LT(testing::TrueDistance(Metric::kCosine, decoded, vectors[i]), 0.3 / bits);
        quantizer.PrepareCode(code.data(), &prepared);
        if (metric != Metric::kDot) {
          ASSERT_EQ(EstimateDistance(quantizer, prepared, code), 0);
        }
      }
      EXPECT_NEAR(std::sqrt(squares / static_cast<double>(vectors.size())), 1, 0.2);
    }
  }
}

// A code ends with a few floats, the correction factors that the distance estimator uses.
TEST(RabitqQuantizer, RejectsACodeWithACorruptFactor) {
  const RabitqQuantizer quantizer(Metric::kL2, 1, std::vector<float>(100), 1, BestKernels());
  for (size_t offset = sizeof(float); offset <= kLowBitFactorBytes; offset += sizeof(float)) {
    std::vector<uint8_t> code = EncodeVector(quantizer, std::vector<float>(100, 1));
    std::fill_n(&code[code.size() - offset], sizeof(float), 0xff);  // NaN
    EXPECT_FALSE(quantizer.IsValid(code.data())) << offset;
  }
}

TEST(RabitqQuantizer, OutliersDoNotMoveTheCentroid) {
  testing::Vectors vectors = testing::ClusteredVectors(500, 70, 5);
  vectors[7][0] = 1e30f;
  vectors[8][0] = 1e10f;
  const RabitqQuantizer quantizer = RabitqQuantizer::Train(
      Metric::kL2, 70, 1, vectors.size(),
      [&](size_t i, float* row) { std::copy_n(vectors[i].begin(), 70, row); }, BestKernels());
  EXPECT_LT(std::abs(quantizer.centroid()[0]), 1000);
}

}  // namespace
}  // namespace vectron::index
