// Tests indexes with low-bit quantization (RaBitQ with 1, 2 or 4 bits per dimension).

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <cstring>
#include <functional>

#include "base/runtime.h"
#include "index/common/search_trace.h"
#include "index/hnsw/checkpoint/checkpoint_format.h"
#include "index/hnsw/hnsw.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

constexpr uint32_t kLowBitDimension = 100;

HnswOptions LowBitOptions(Quantization quantization, Metric metric) {
  HnswOptions options{.runtime = &SystemRuntime()};
  options.dimension = kLowBitDimension;
  options.metric = metric;
  options.quantization = quantization;
  options.ef_construction = 64;
  options.full_scan_threshold_components = 0;  // Use the graph even if the index is small.
  return options;
}

const CodeSet& CodesIn(const Hnsw& index) { return *index.core().codes.current(); }

class LowBitIndex : public ::testing::TestWithParam<std::pair<Quantization, Metric>> {
 protected:
  void SetUp() override {
    queries_.assign(vectors_.end() - 30, vectors_.end());
    vectors_.resize(vectors_.size() - queries_.size());
    slots_ = testing::PutAll(*index_, vectors_);
    testing::IndexAll(*index_);
    ASSERT_NE(CodesIn(*index_).rabitq, nullptr);
  }

  // Returns the recall. A hit counts only if it has the same distance as in an exact search.
  double Recall(const Hnsw& index, const SearchOptions& options) const {
    SearchOptions exact = options;
    exact.exact = true;
    size_t count = 0;
    for (const std::vector<float>& query : queries_) {
      const std::vector<Hit> truth = testing::SearchOrDie(index, query, exact);
      for (const Hit& hit : testing::SearchOrDie(index, query, options)) {
        count += static_cast<size_t>(std::count(truth.begin(), truth.end(), hit));
      }
    }
    return static_cast<double>(count) / static_cast<double>(queries_.size() * options.k);
  }

  uint64_t RescoredCount(const SearchOptions& options) const {
    const SearchTrace trace;
    EXPECT_EQ(testing::SearchOrDie(*index_, queries_[0], options).size(), options.k);
    return trace.rescored_count();
  }

  const HnswOptions options_ = LowBitOptions(GetParam().first, GetParam().second);
  const std::unique_ptr<Hnsw> index_ = testing::CreateOrDie(options_);
  testing::Vectors vectors_ = testing::ClusteredVectors(1530, kLowBitDimension, 1);
  testing::Vectors queries_;
  std::vector<Slot> slots_;
};

TEST_P(LowBitIndex, EveryFilterPlanHasHighRecallAndExactDistances) {
  SearchOptions options;
  EXPECT_GE(Recall(*index_, options), 0.95);
  options.filter = [](Slot slot) { return slot % 3 == 0; };
  for (const FilterPlan plan : {FilterPlan::kScan, FilterPlan::kTwoHop, FilterPlan::kInline}) {
    options.filter_plan = plan;
    EXPECT_GE(Recall(*index_, options), plan == FilterPlan::kScan ? 0.99 : 0.95)
        << static_cast<int>(plan);
  }
}

TEST_P(LowBitIndex, SearchOptionsControlRescoring) {
  SearchOptions options;
  EXPECT_GE(RescoredCount(options), options.k);
  EXPECT_LT(RescoredCount(options), 200u);
  options.oversampling = 20;
  EXPECT_GE(RescoredCount(options), 200u);
  for (const FilterPlan plan : {FilterPlan::kAuto, FilterPlan::kScan}) {
    options = {};
    options.filter_plan = plan;
    options.rescore = false;
    EXPECT_EQ(RescoredCount(options), 0u);
    EXPECT_LT(Recall(*index_, options), 0.1) << "estimated distances should rarely be exact";
    EXPECT_EQ(testing::SearchOrDie(*index_, vectors_[5], options)[0].slot,
              testing::SearchOrDie(*index_, vectors_[5], {})[0].slot);
    options.ignore_codes = true;
    EXPECT_GE(Recall(*index_, options), 0.95);
  }
}

TEST_P(LowBitIndex, RetrainsAfterDistributionShift) {
  const std::vector<float> centroid = CodesIn(*index_).rabitq->centroid();
  const float shift =
      std::sqrt(static_cast<float>(testing::TrueDistance(Metric::kL2, vectors_[0], centroid)));
  for (testing::Vectors* set : {&vectors_, &queries_}) {
    for (std::vector<float>& vector : *set) {
      for (float& x : vector) x += 10 * shift;
    }
  }
  for (size_t i = 0; i < slots_.size(); ++i) {
    testing::Replace(*index_, &slots_[i], vectors_[i], i);
    index_->IndexPending(1);
  }
  testing::IndexAll(*index_);
  testing::ConsolidateAll(*index_);
  EXPECT_NE(CodesIn(*index_).rabitq->centroid(), centroid);
  EXPECT_EQ(testing::CountUnreachable(*index_), 0u);
  EXPECT_GE(Recall(*index_, {}), 0.95);
}

TEST_P(LowBitIndex, CheckpointRestoresTheSameCodesAndDetectsCorruption) {
  const testing::TempFile file;
  ASSERT_TRUE(index_->WriteCheckpoint(*index_->TakeSnapshot(), file.path(), 0).ok());
  const auto loaded = testing::LoadCopyOf(*index_, file.path());
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  const size_t bytes = CodeBytes(options_.quantization, options_.metric, kLowBitDimension);
  for (const Slot slot : slots_) {
    ASSERT_EQ(std::memcmp(CodesIn(**loaded).Row(slot), CodesIn(*index_).Row(slot), bytes), 0);
  }
  EXPECT_GE(Recall(**loaded, {}), 0.95);
  EXPECT_FALSE(Hnsw::Load(LowBitOptions(Quantization::kSq8, options_.metric), file.path()).ok());

  std::string content = testing::ReadFile(file.path());
  content[sizeof(CheckpointHeader) + sizeof(BlockHeader) + sizeof(QuantizerHeader) + 5] ^= 1;
  const testing::TempFile corrupt;
  testing::WriteFile(corrupt.path(), content);
  EXPECT_EQ(ReasonOf(Hnsw::Load(options_, corrupt.path()).status()), Reason::kCorruption);
}

INSTANTIATE_TEST_SUITE_P(BitWidths, LowBitIndex,
                         ::testing::Values(std::pair(Quantization::kRabitq1, Metric::kCosine),
                                           std::pair(Quantization::kRabitq2, Metric::kL2),
                                           std::pair(Quantization::kRabitq4, Metric::kDot)),
                         [](const auto& info) {
                           return std::string(QuantizationName(info.param.first));
                         });

TEST(LowBitRecall, IsHighOnAdversarialData) {
  struct Case {
    const char* name;
    Metric metric;
    // Maps one component. `shared` is the same for all rows with equal `row % kGroupCount`.
    std::function<float(size_t row, float value, float shared)> transform;
  };
  const Case cases[] = {
      {"varied norms", Metric::kDot,
       [](size_t row, float x, float) { return x * static_cast<float>(1 << row % 11); }},
      {"tiny products", Metric::kDot, [](size_t, float x, float) { return x * 1e-15f; }},
      {"huge distances", Metric::kL2, [](size_t, float x, float) { return x * 1e25f; }},
      {"zero vectors", Metric::kCosine,
       [](size_t row, float x, float) { return row % 7 == 0 ? 0 : x; }},
      {"duplicates", Metric::kL2, [](size_t, float, float shared) { return shared; }},
      {"near duplicates", Metric::kCosine,
       [](size_t, float x, float shared) { return shared + x / 100; }},
  };
  constexpr size_t kGroupCount = 5;
  const testing::Vectors original = testing::ClusteredVectors(1420, kLowBitDimension, 4);
  for (const Case& test_case : cases) {
    testing::Vectors vectors = original;
    for (size_t row = 0; row < vectors.size(); ++row) {
      for (size_t d = 0; d < kLowBitDimension; ++d) {
        vectors[row][d] =
            test_case.transform(row, original[row][d], original[row % kGroupCount][d]);
      }
    }
    const testing::Vectors queries(vectors.end() - 20, vectors.end());
    vectors.resize(vectors.size() - queries.size());
    const auto index =
        testing::CreateOrDie(LowBitOptions(Quantization::kRabitq1, test_case.metric));
    testing::PutAll(*index, vectors);
    testing::IndexAll(*index);
    size_t found_count = 0;
    for (const std::vector<float>& query : queries) {
      const float kth_distance =
          testing::SearchOrDie(*index, query, {.exact = true}).back().distance;
      for (const Hit& hit : testing::SearchOrDie(*index, query, {}))
        found_count += hit.distance <= kth_distance;
    }
    EXPECT_GE(found_count, 190u) << test_case.name;
  }
}

TEST(LowBitMemory, OneBitIndexOfLargeEmbeddingsFitsIn450BytesPerVector) {
  HnswOptions options = LowBitOptions(Quantization::kRabitq1, Metric::kCosine);
  options.dimension = 1536;
  options.ef_construction = 8;
  const auto index = testing::CreateOrDie(options);
  constexpr size_t kCount = 1280;
  testing::PutAll(*index, testing::ClusteredVectors(kCount, options.dimension, 2));
  testing::IndexAll(*index);
  EXPECT_LE(index->Stats().memory_bytes / kCount, 450u);
}

TEST(LowBitMemory, FallsBackToSq8ForManhattanOrLowDimension) {
  EXPECT_EQ(CodeBytes(Quantization::kRabitq1, Metric::kL2, 1536), 208u);
  EXPECT_EQ(CodeBytes(Quantization::kRabitq1, Metric::kManhattan, 1536), 1536u);
  EXPECT_EQ(CodeBytes(Quantization::kRabitq1, Metric::kL2, 64), 64u);
  const auto index =
      testing::CreateOrDie(LowBitOptions(Quantization::kRabitq1, Metric::kManhattan));
  testing::PutAll(*index, testing::ClusteredVectors(1100, kLowBitDimension, 3));
  index->IndexPending(1);
  EXPECT_NE(CodesIn(*index).sq8, nullptr);
}

}  // namespace
}  // namespace vectron::index
