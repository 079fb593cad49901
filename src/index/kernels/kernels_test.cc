#include "index/kernels/kernels.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cfloat>
#include <cmath>
#include <functional>
#include <limits>
#include <string>
#include <vector>

#include "base/random.h"

// These tests run on every instruction set that the CPU supports, including scalar. Unsupported
// ones are reported as skipped. scripts/check-neon runs this file for ARM.

namespace vectron::index {
namespace {

constexpr size_t kDimensions[] = {1,  3,  7,   8,   15,  16,   17,   31,
                                  33, 64, 100, 128, 784, 1536, 2047, 65'535};
// The largest batch size tested.
constexpr size_t kCountMax = 9;
// Initial value of the output buffers, to detect writes past the end of a batch.
constexpr uint32_t kUntouched = 12'345;

size_t Padded(size_t dimension) { return (dimension + 63) / 64 * 64; }

class KernelsTest : public ::testing::TestWithParam<Isa> {
 protected:
  void SetUp() override {
    if (!IsaSupported(GetParam())) GTEST_SKIP() << "not supported by this processor";
  }
  const Kernels& kernels() const { return KernelsFor(GetParam()); }
};

INSTANTIATE_TEST_SUITE_P(Kernels, KernelsTest, ::testing::ValuesIn(kIsas),
                         [](const auto& info) { return std::string(IsaName(info.param)); });

// Generators for the components of a code row (a vector quantized to 0..255) and of a query
// (0..`limit`).
struct Pattern {
  const char* name;
  std::function<int(Random& random)> code;
  std::function<int(Random& random, int limit)> query;
};

int Between(Random& random, int low, int high) {
  return low + static_cast<int>(random.Below(static_cast<uint64_t>(high - low + 1)));
}

const Pattern kPatterns[] = {
    {"random", [](Random& random) { return Between(random, 0, 255); },
     [](Random& random, int limit) { return Between(random, 0, limit); }},
    {"zero rows, maximum query", [](Random&) { return 0; },
     [](Random&, int limit) { return limit; }},
    {"maximum rows, zero query", [](Random&) { return 255; }, [](Random&, int) { return 0; }},
    {"maximum rows, maximum query", [](Random&) { return 255; },
     [](Random&, int limit) { return limit; }},
    {"random extremes", [](Random& random) { return 255 * Between(random, 0, 1); },
     [](Random& random, int limit) { return limit * Between(random, 0, 1); }},
};

// Code rows with varying alignment. Each has its own allocation, so that AddressSanitizer detects
// reads past its end.
struct CodeRows {
  std::vector<std::vector<uint8_t>> memory;
  std::vector<const std::byte*> rows;

  CodeRows(Random& random, size_t dimension, const Pattern& pattern) {
    for (size_t i = 0; i < kCountMax; ++i) {
      memory.emplace_back(i + Padded(dimension), uint8_t{0});
      for (size_t d = 0; d < dimension; ++d) {
        memory.back()[i + d] = static_cast<uint8_t>(pattern.code(random));
      }
    }
    for (size_t i = 0; i < kCountMax; ++i) {
      rows.push_back(reinterpret_cast<const std::byte*>(memory[i].data() + i));
    }
  }
  int At(size_t row, size_t d) const { return static_cast<int>(rows[row][d]); }
};

// A zero-padded array that starts one element into its allocation, so that it is misaligned.
template <typename T>
struct Values {
  std::vector<T> memory;

  Values(size_t dimension, const std::function<int()>& value)
      : memory(1 + Padded(dimension), T{0}) {
    for (size_t d = 0; d < dimension; ++d) memory[1 + d] = static_cast<T>(value());
  }
  const T* data() const { return memory.data() + 1; }
  int operator[](size_t d) const { return memory[1 + d]; }
};

// Calls sums(count, out) for every batch size. Expects out[row] to be the sum of term(row, d) over
// all dimensions d.
template <typename Sum>
void ExpectSums(size_t dimension, const std::string& name,
                const std::function<void(size_t count, Sum* out)>& sums,
                const std::function<int64_t(size_t row, size_t d)>& term) {
  std::vector<int64_t> expected(kCountMax, 0);
  for (size_t i = 0; i < kCountMax; ++i) {
    for (size_t d = 0; d < dimension; ++d) expected[i] += term(i, d);
    ASSERT_LE(expected[i], std::numeric_limits<Sum>::max());
  }
  for (size_t count = 0; count <= kCountMax; ++count) {
    std::vector<Sum> out(kCountMax, kUntouched);
    sums(count, out.data());
    for (size_t i = 0; i < kCountMax; ++i) {
      // Nothing is written past the batch.
      EXPECT_EQ(out[i], i < count ? expected[i] : kUntouched)
          << dimension << " dimensions, " << name << ", row " << i << " of " << count;
    }
  }
}

// Calls `test` for each pattern, with query components of at most `limit`.
template <typename T>
void ForEachPattern(size_t dimension, int limit,
                    const std::function<void(const char* name, const CodeRows& codes,
                                             const Values<T>& query)>& test) {
  Random random(dimension);
  for (const Pattern& pattern : kPatterns) {
    const CodeRows codes(random, dimension, pattern);
    test(pattern.name, codes, Values<T>(dimension, [&] { return pattern.query(random, limit); }));
  }
}

// Returns two weight vectors: one random, and one with the largest allowed weight in every
// dimension. Each weight is at most `weight_max`, and each vector sums to at most `sum_max`. The
// tests pass the limits that kernels.h documents, above which a kernel would overflow.
std::vector<Values<int16_t>> MakeWeights(size_t dimension, size_t sum_max, int weight_max) {
  Random random(dimension);
  const int max_value =
      static_cast<int>(std::clamp<size_t>(sum_max / dimension, 1, static_cast<size_t>(weight_max)));
  return {Values<int16_t>(dimension, [&] { return Between(random, 1, max_value); }),
          Values<int16_t>(dimension, [&] { return max_value; })};
}

int64_t Square(int64_t x) { return x * x; }

TEST_P(KernelsTest, L2OfCodesIsExact) {
  for (const size_t dimension : kDimensions) {
    ForEachPattern<int16_t>(dimension, 255, [&](const char* name, const auto& codes, auto& query) {
      ExpectSums<uint32_t>(
          dimension, name,
          [&](size_t count, uint32_t* out) {
            kernels().l2_codes(query.data(), codes.rows.data(), count, Padded(dimension), out);
          },
          [&](size_t i, size_t d) { return Square(codes.At(i, d) - query[d]); });
    });
  }
}

TEST_P(KernelsTest, WeightedL2OfCodesIsExact) {
  for (const size_t dimension : kDimensions) {
    ForEachPattern<int16_t>(dimension, 255, [&](const char* name, const auto& codes, auto& query) {
      for (const auto& weights : MakeWeights(dimension, 66'051, 127)) {
        ExpectSums<uint32_t>(
            dimension, name,
            [&](size_t count, uint32_t* out) {
              kernels().l2_weighted_codes(query.data(), weights.data(), codes.rows.data(), count,
                                          Padded(dimension), out);
            },
            [&](size_t i, size_t d) { return weights[d] * Square(codes.At(i, d) - query[d]); });
      }
    });
  }
}

TEST_P(KernelsTest, L1OfCodesIsExact) {
  for (const size_t dimension : kDimensions) {
    ForEachPattern<uint8_t>(dimension, 255, [&](const char* name, const auto& codes, auto& query) {
      ExpectSums<uint32_t>(
          dimension, name,
          [&](size_t count, uint32_t* out) {
            kernels().l1_codes(query.data(), codes.rows.data(), count, Padded(dimension), out);
          },
          [&](size_t i, size_t d) { return std::abs(codes.At(i, d) - query[d]); });
    });
  }
}

TEST_P(KernelsTest, WeightedL1OfCodesIsExact) {
  for (const size_t dimension : kDimensions) {
    ForEachPattern<int16_t>(dimension, 255, [&](const char* name, const auto& codes, auto& query) {
      for (const auto& weights : MakeWeights(dimension, 16'843'009, 32'767)) {
        ExpectSums<uint32_t>(
            dimension, name,
            [&](size_t count, uint32_t* out) {
              kernels().l1_weighted_codes(query.data(), weights.data(), codes.rows.data(), count,
                                          Padded(dimension), out);
            },
            [&](size_t i, size_t d) {
              return int64_t{weights[d]} * std::abs(codes.At(i, d) - query[d]);
            });
      }
    });
  }
}

// The longest columns overflow 32 bits.
TEST_P(KernelsTest, MatrixProductIsExactModulo32Bits) {
  constexpr size_t kRowCount = 2 * kTileRows;
  constexpr size_t kColumnCount = 3 * kPanelColumns;
  Random random(1);
  for (const size_t length : {2, 6, 128, 3002}) {
    std::vector<int16_t> rows(kRowCount * length);
    for (int16_t& x : rows) x = static_cast<int16_t>(Between(random, 0, 255));
    std::vector<int16_t> panels(kColumnCount * length);
    std::vector<uint32_t> expected(kRowCount * kColumnCount);
    for (size_t c = 0; c < kColumnCount; ++c) {
      int16_t* const panel = &panels[c / kPanelColumns * kPanelColumns * length];
      for (size_t d = 0; d < length; ++d) {
        const int x = Between(random, 0, INT16_MAX);
        panel[(d / 2 * kPanelColumns + c % kPanelColumns) * 2 + d % 2] = static_cast<int16_t>(x);
        for (size_t r = 0; r < kRowCount; ++r) {
          expected[r * kColumnCount + c] += static_cast<uint32_t>(x * rows[r * length + d]);
        }
      }
    }
    std::vector<uint32_t> products(expected.size(), kUntouched);
    kernels().dot_panels(rows.data(), kRowCount, panels.data(), kColumnCount, length,
                         products.data());
    EXPECT_EQ(products, expected) << length;
  }
}

TEST_P(KernelsTest, ProductOfLevelPanelsIsExact) {
  constexpr size_t kRowCount = 2 * kTileRows;
  constexpr size_t kColumnCount = 3 * kPanelColumns;
  Random random(1);
  for (const size_t length : {32, 256, 288, 3072}) {
    // The first row and column have the extreme values, which would overflow a 16-bit sum.
    std::vector<std::vector<int8_t>> rows(kRowCount, std::vector<int8_t>(length, -15));
    std::vector<const int8_t*> pointers;
    for (std::vector<int8_t>& row : rows) {
      for (size_t d = 0; !pointers.empty() && d < length; ++d)
        row[d] = static_cast<int8_t>(Between(random, -15, 15));
      pointers.push_back(row.data());
    }
    std::vector<uint8_t> panels(kColumnCount * length);
    std::vector<int32_t> expected(kRowCount * kColumnCount);
    for (size_t c = 0; c < kColumnCount; ++c) {
      uint8_t* const panel = &panels[c / kPanelColumns * kPanelColumns * length];
      for (size_t d = 0; d < length; ++d) {
        const int x = c == 0 ? 15 : Between(random, 0, 15);
        panel[(d / 4 * kPanelColumns + c % kPanelColumns) * 4 + d % 4] = static_cast<uint8_t>(x);
        for (size_t r = 0; r < kRowCount; ++r) expected[r * kColumnCount + c] += x * rows[r][d];
      }
    }
    std::vector<int32_t> products(expected.size(), 1);
    kernels().dot_level_panels(pointers.data(), kRowCount, panels.data(), kColumnCount, length,
                               products.data());
    EXPECT_EQ(products, expected) << length;
  }
}

TEST_P(KernelsTest, SumOfNibblesIsExact) {
  Random random(1);
  for (const size_t row_count : {size_t{1}, size_t{96}, kNibbleRowsMax}) {
    for (const size_t count : {1, 15, 33, 64, 65, 200}) {
      std::vector<uint8_t> tables(32 * row_count);
      for (uint8_t& entry : tables)
        entry = count == 64 ? 127 : static_cast<uint8_t>(random.Below(128));
      std::vector<uint8_t> codes(row_count * (count + 3) + kNibbleLanesMax);
      for (uint8_t& byte : codes) byte = static_cast<uint8_t>(random.Below(256));
      std::vector<uint16_t> sums(count + kNibbleLanesMax);
      kernels().sum_nibbles(tables.data(), codes.data(), row_count, count + 3, count, sums.data());
      for (size_t i = 0; i < count; ++i) {
        int expected = 0;
        for (size_t j = 0; j < row_count; ++j) {
          const uint8_t byte = codes[j * (count + 3) + i];
          expected += tables[32 * j + byte % 16] + tables[32 * j + 16 + byte / 16];
        }
        ASSERT_EQ(sums[i], expected) << row_count << " rows, code " << i << " of " << count;
      }
    }
  }
}

TEST_P(KernelsTest, DotProductOfCodesIsExact) {
  for (const size_t dimension : kDimensions) {
    // Keeps the dot product within int32_t: 8'421'504 is INT32_MAX / 255.
    const int limit = static_cast<int>(std::min<size_t>(32'767, 8'421'504 / dimension));
    for (const int sign : {1, -1, 0}) {
      ForEachPattern<int16_t>(dimension, limit,
                              [&](const char* name, const auto& codes, const auto& magnitudes) {
                                // Test positive, negative and alternating signs.
                                size_t next = 0;
                                const Values<int16_t> query(dimension, [&] {
                                  const size_t d = next++;
                                  return magnitudes[d] * (sign != 0 ? sign : d % 2 == 0 ? 1 : -1);
                                });
                                ExpectSums<int32_t>(
                                    dimension, name,
                                    [&](size_t count, int32_t* out) {
                                      kernels().dot_codes(query.data(), codes.rows.data(), count,
                                                          Padded(dimension), out);
                                    },
                                    [&](size_t i, size_t d) { return query[d] * codes.At(i, d); });
                              });
    }
  }
}

// Float rows with varying alignment, each in its own allocation. The last row is the query.
struct FloatRows {
  std::vector<std::vector<float>> memory;
  std::vector<const std::byte*> rows;

  FloatRows(size_t dimension, const std::function<float()>& value) {
    for (size_t i = 0; i <= kCountMax; ++i) {
      memory.emplace_back(i % 5 + dimension, 0.0f);
      for (size_t d = 0; d < dimension; ++d) memory.back()[i % 5 + d] = value();
    }
    for (size_t i = 0; i <= kCountMax; ++i) {
      rows.push_back(reinterpret_cast<const std::byte*>(memory[i].data() + i % 5));
    }
  }
  double At(size_t row, size_t d) const { return reinterpret_cast<const float*>(rows[row])[d]; }
  const float* query() const { return reinterpret_cast<const float*>(rows.back()); }
};

using FloatKernel = void (*)(const float* query, const std::byte* const* rows, size_t count,
                             size_t dimension, float* sums);
using Term = double (*)(double x, double q);

// Compares a kernel with the double-precision sums of term(x, query). Also checks that overflow
// gives a non-finite result, and that a row's result does not depend on its position in the batch.
void ExpectFloatSums(FloatKernel kernel, Term term, const FloatRows& floats, size_t dimension) {
  std::vector<float> single_results(kCountMax);
  for (size_t i = 0; i < kCountMax; ++i) {
    double sum = 0;
    double magnitude = 0;
    for (size_t d = 0; d < dimension; ++d) {
      const double x = term(floats.At(i, d), floats.At(kCountMax, d));
      sum += x;
      magnitude += std::abs(x);
    }
    kernel(floats.query(), &floats.rows[i], 1, dimension, &single_results[i]);
    if (magnitude < FLT_MAX) {
      const double error = 1e-6 * (1 + std::sqrt(static_cast<double>(dimension)));
      EXPECT_NEAR(single_results[i], sum, error * magnitude + 1e-37) << dimension << ", row " << i;
    } else if (std::abs(sum) > FLT_MAX) {
      EXPECT_FALSE(std::isfinite(single_results[i])) << dimension << ", row " << i;
    }
  }
  for (size_t count = 0; count <= kCountMax; ++count) {
    std::vector<float> out(kCountMax, kUntouched);
    kernel(floats.query(), floats.rows.data(), count, dimension, out.data());
    for (size_t i = 0; i < kCountMax; ++i) {
      const float expected = i < count ? single_results[i] : kUntouched;
      EXPECT_TRUE(out[i] == expected || (std::isnan(out[i]) && std::isnan(expected)))
          << dimension << " dimensions, row " << i << " of " << count;
    }
  }
}

void ExpectFloatKernels(const Kernels& kernels, const FloatRows& floats, size_t dimension) {
  const Term product = [](double x, double q) { return x * q; };
  ExpectFloatSums(
      kernels.l2_floats, [](double x, double q) { return (x - q) * (x - q); }, floats, dimension);
  ExpectFloatSums(
      kernels.l1_floats, [](double x, double q) { return std::abs(x - q); }, floats, dimension);
  ExpectFloatSums(kernels.dot_floats, product, floats, dimension);
  for (size_t count = 0; count <= kCountMax; ++count) {
    std::vector<float> products(kCountMax, kUntouched);
    std::vector<float> squares(kCountMax, kUntouched);
    kernels.dot_norm_floats(floats.query(), floats.rows.data(), count, dimension, products.data(),
                            squares.data());
    for (size_t i = 0; i < kCountMax; ++i) {
      float expected[2] = {kUntouched, kUntouched};
      if (i < count) {
        const auto* row = reinterpret_cast<const float*>(floats.rows[i]);
        kernels.dot_floats(floats.query(), &floats.rows[i], 1, dimension, &expected[0]);
        kernels.dot_floats(row, &floats.rows[i], 1, dimension, &expected[1]);
      }
      EXPECT_TRUE(products[i] == expected[0] || std::isnan(expected[0])) << dimension;
      EXPECT_TRUE(squares[i] == expected[1] || std::isnan(expected[1])) << dimension;
    }
  }
}

TEST_P(KernelsTest, FloatKernelsAgreeWithDoubles) {
  Random random(4);
  for (const size_t dimension : kDimensions) {
    const auto number = [&] { return static_cast<float>(random.Uniform() * 20 - 10); };
    ExpectFloatKernels(kernels(), FloatRows(dimension, number), dimension);
  }
}

// A kernel that added all terms into a single float would fail this test, because the rounding
// error of each addition grows with the sum.
TEST_P(KernelsTest, LongSumsStayAccurate) {
  constexpr size_t kDimension = 65'535;
  constexpr double kErrorMax = 1e-4;
  const FloatRows floats(kDimension, [] { return 0.123f; });
  const double product = kDimension * static_cast<double>(0.123f) * 0.123f;
  float dot = 0;
  float norm[2] = {};
  kernels().dot_floats(floats.query(), floats.rows.data(), 1, kDimension, &dot);
  kernels().dot_norm_floats(floats.query(), floats.rows.data(), 1, kDimension, &norm[0], &norm[1]);
  for (const float sum : {dot, norm[0], norm[1]}) EXPECT_NEAR(sum, product, product * kErrorMax);
}

TEST_P(KernelsTest, FloatKernelsOverflowWhenExactSumExceedsFloatRange) {
  constexpr float kExtremes[] = {FLT_MAX, -FLT_MAX, 1e19f, -1e19f, 0.0f, -0.0f, FLT_MIN, 1e-45f, 1};
  Random random(6);
  for (const size_t dimension : kDimensions) {
    const auto random_extreme = [&] { return kExtremes[random.Below(std::size(kExtremes))]; };
    ExpectFloatKernels(kernels(), FloatRows(dimension, random_extreme), dimension);
    for (const float value : kExtremes) {
      ExpectFloatKernels(kernels(), FloatRows(dimension, [&] { return value; }), dimension);
    }
  }
}

// The inputs include extreme floats, and dimensions whose quantization range has zero width.
TEST_P(KernelsTest, EncodeMatchesScalarKernel) {
  constexpr float kLargest = 3.4e38f;
  Random random(5);
  for (const size_t dimension : kDimensions) {
    std::vector<float> vector(dimension);
    std::vector<float> low(dimension);
    std::vector<float> inverse_step(dimension);
    for (size_t d = 0; d < dimension; ++d) {
      vector[d] = static_cast<float>(random.Uniform() * 400 - 60);
      low[d] = static_cast<float>(random.Uniform());
      inverse_step[d] = static_cast<float>(random.Uniform());
      if (d % 7 == 3) vector[d] = d % 2 == 0 ? kLargest : -kLargest;
      if (d % 7 == 3 && d % 3 == 0) low[d] = d % 2 == 0 ? -kLargest : kLargest;
      if (d % 5 == 3) inverse_step[d] = 0;
      if (d % 11 == 5) inverse_step[d] = FLT_MAX;
      // Values halfway between two codes, and half a step outside the range.
      if (d % 4 == 2) {
        vector[d] = static_cast<float>(random.Below(258)) - 0.5f;
        low[d] = 0;
        inverse_step[d] = 1;
      }
    }
    std::vector<uint8_t> expected(dimension);
    const size_t outside =
        KernelsFor(Isa::kScalar)
            .encode(vector.data(), low.data(), inverse_step.data(), dimension, expected.data());
    for (const size_t offset : {0, 1, 5}) {
      std::vector<uint8_t> code(offset + dimension + 1, 77);
      EXPECT_EQ(kernels().encode(vector.data(), low.data(), inverse_step.data(), dimension,
                                 code.data() + offset),
                outside);
      EXPECT_EQ(code.back(), 77);
      EXPECT_TRUE(std::equal(expected.begin(), expected.end(), code.begin() + offset)) << dimension;
    }
  }
}

// The scaled query is query[d] * step[d], where `step` is the scalar quantizer's step size.
TEST_P(KernelsTest, ScaledQueryIsSummedAndQuantized) {
  Random random(7);
  for (const size_t dimension : kDimensions) {
    const auto number = [&] { return static_cast<float>(random.Uniform() * 20 - 10); };
    FloatRows floats(dimension, number);
    const auto* query = reinterpret_cast<const float*>(floats.rows[0]);
    const auto* low = reinterpret_cast<const float*>(floats.rows[1]);
    const auto* step = reinterpret_cast<const float*>(floats.rows[2]);
    const ScaledQuerySums sums = kernels().sum_scaled_query(query, low, step, dimension);
    double total = 0;
    double offset = 0;
    float largest = 0;
    for (size_t d = 0; d < dimension; ++d) {
      const float factor = std::abs(query[d] * step[d]);
      largest = std::max(largest, factor);
      total += factor;
      offset += static_cast<double>(query[d]) * low[d];
    }
    EXPECT_EQ(sums.largest, largest);
    EXPECT_NEAR(sums.total, total, total * 1e-3);
    EXPECT_NEAR(sums.offset, offset, total * 1e-3 + 1);
    for (const float scale : {4.0f, 32'766 / largest}) {
      std::vector<int16_t> expected(dimension);
      std::vector<int16_t> factors(dimension + 1, kUntouched);
      kScalarKernels.quantize_scaled_query(query, step, scale, dimension, expected.data());
      kernels().quantize_scaled_query(query, step, scale, dimension, factors.data());
      EXPECT_EQ(factors.back(), static_cast<int16_t>(kUntouched));
      factors.pop_back();
      EXPECT_EQ(factors, expected) << dimension;
      for (size_t d = 0; d < dimension; ++d) {
        EXPECT_NEAR(factors[d], static_cast<double>(query[d]) * step[d] * scale, 0.51);
      }
    }
  }
}

TEST_P(KernelsTest, OverflowingScaledQueryGivesInfiniteSums) {
  for (const size_t dimension : {1u, 8u, 17u, 100u}) {
    std::vector<float> query(dimension, 0.0f);
    query.back() = FLT_MAX;
    const std::vector<float> step(dimension, 2.0f);
    const ScaledQuerySums sums =
        kernels().sum_scaled_query(query.data(), step.data(), step.data(), dimension);
    EXPECT_TRUE(std::isinf(sums.largest));
    EXPECT_TRUE(std::isinf(sums.total));
    EXPECT_TRUE(std::isinf(sums.offset));
  }
}

TEST(Kernels, BestKernelsAreSupported) {
  bool found = false;
  for (const Isa isa : kIsas)
    found = found || (IsaSupported(isa) && &KernelsFor(isa) == &BestKernels());
  EXPECT_TRUE(found);
}

TEST(ChooseKernels, SelectsRequestedIsa) {
  const char* warning = "";
  for (const Isa isa : kIsas) {
    const Kernels& selected = ChooseKernels(IsaName(isa), &warning);
    if (IsaSupported(isa)) {
      EXPECT_EQ(&selected, &KernelsFor(isa));
      EXPECT_EQ(warning, nullptr);
    } else {
      EXPECT_STREQ(warning, "is not supported by this processor") << IsaName(isa);
    }
  }
  EXPECT_EQ(&ChooseKernels("Scalar", &warning), &kScalarKernels);
  EXPECT_EQ(warning, nullptr);
}

TEST(ChooseKernels, FallsBackToBestIsa) {
  const char* warning = "";
  const Kernels& best = ChooseKernels(nullptr, &warning);
  EXPECT_EQ(warning, nullptr);
  EXPECT_EQ(&ChooseKernels("sse9", &warning), &best);
  EXPECT_STREQ(warning, "is not a known instruction set");
  EXPECT_EQ(&ChooseKernels("", &warning), &best);
  EXPECT_STREQ(warning, "is not a known instruction set");
  // Dashes are ignored, so this name is recognized as "avx512vnni". The CPU may still lack it.
  ChooseKernels("avx512-vnni", &warning);
  if (warning != nullptr) {
    EXPECT_STRNE(warning, "is not a known instruction set");
  }
}

}  // namespace
}  // namespace vectron::index
