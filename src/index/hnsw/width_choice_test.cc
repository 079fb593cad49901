#include "index/hnsw/width_choice.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "index/common/search_trace.h"
#include "index/hnsw/hnsw.h"
#include "index/testing/fake_vector_source.h"
#include "index/testing/fixtures.h"
#include "index/testing/synthetic_datasets.h"

namespace vectron::index {
namespace {

using testing::Vectors;

class WidthChoiceTest : public ::testing::Test {
 protected:
  static constexpr uint32_t kDimension = 512;

  // Returns vectors in a subspace of 12 dimensions, as embeddings nearly are. With a `spread`, they
  // differ by only that much from one of four templates.
  static Vectors Embeddings(size_t count, uint64_t seed, double spread = 0) {
    constexpr size_t kRank = 12;
    Random fixed(0);
    Vectors basis(kRank, std::vector<float>(kDimension));
    for (std::vector<float>& axis : basis)
      std::generate(axis.begin(), axis.end(), [&] { return testing::Normal(fixed); });
    Random random(seed);
    Vectors vectors(count, std::vector<float>(kDimension));
    for (std::vector<float>& vector : vectors) {
      if (spread > 0) vector = basis[random.Below(4)];
      for (const std::vector<float>& axis : basis) {
        const auto weight = static_cast<float>(testing::Normal(random) * (spread > 0 ? spread : 1));
        for (size_t d = 0; d < kDimension; ++d) vector[d] += weight * axis[d];
      }
    }
    return vectors;
  }

  void Create() { index_ = testing::MakeIndex(options_); }
  void Add(const Vectors& vectors) {
    for (const std::vector<float>& vector : vectors) {
      source_->Add(vector);
      index_->Put(vector, vectors_.size()).value();
      vectors_.push_back(vector);
    }
    Settle();
  }
  void Settle() {
    for (int i = 0; i < 2; ++i) testing::IndexAll(*index_);
    testing::FillAll(*index_);
  }
  void Reload() {
    const testing::TempFile file;
    ASSERT_EQ(index_->WriteCheckpoint(*index_->TakeSnapshot(), file.path(), 0), OkStatus());
    EXPECT_EQ(Hnsw::SavedBits(file.path()), Width().first);
    const auto vector_of = [this](Slot, uint64_t label) { return vectors_.at(label); };
    index_ = testing::LoadWithVectors(index_->options(), file.path(), vector_of).value();
  }

  using BitsAndReason = std::pair<uint32_t, std::string_view>;
  BitsAndReason Width() const {
    const WidthChoice::State state = index_->codes().width();
    return {state.bits, state.reason};
  }
  // Returns the links of layer 0, each list in order.
  std::vector<std::vector<Slot>> Links() const {
    std::vector<std::vector<Slot>> links(vectors_.size());
    for (Slot slot = 0; slot < links.size(); ++slot)
      index_->core().graph.CopyLinks(slot, 0, &links[slot]);
    return links;
  }
  // Compares with distances in doubles.
  double Recall(const Vectors& queries, const SearchOptions& options = {}) const {
    size_t found = 0;
    for (const std::vector<float>& query : queries) {
      std::vector<double> distances;
      for (const std::vector<float>& vector : vectors_)
        distances.push_back(testing::TrueDistance(options_.metric, query, vector));
      std::vector<double> sorted = distances;
      std::nth_element(sorted.begin(), sorted.begin() + 9, sorted.end());
      for (const Hit& hit : testing::SearchOrDie(*index_, query, options))
        found += distances[hit.label] <= sorted[9] + 1e-6 * std::abs(sorted[9]) + 1e-7;
    }
    return static_cast<double>(found) / 10 / static_cast<double>(queries.size());
  }

  const std::shared_ptr<testing::FakeVectorSource> source_ =
      std::make_shared<testing::FakeVectorSource>();
  HnswOptions options_{.dimension = kDimension,
                       .metric = Metric::kCosine,
                       .quantization = Quantization::kAuto,
                       .narrowed_bytes_min = 1'500 * kDimension,
                       .m = 8,
                       .ef_construction = 40,
                       .vector_source = source_};
  std::unique_ptr<Hnsw> index_;
  Vectors vectors_;
};

TEST_F(WidthChoiceTest, LargeFieldGetsNarrowCodesAndNoCacheUntilItsVectorsDrift) {
  Create();
  Add(Embeddings(1'200, 1));
  EXPECT_EQ(Width(), BitsAndReason(8, "small_field"));
  EXPECT_TRUE(index_->HasVectorsInMemory());

  Add(Embeddings(800, 2));
  const BitsAndReason narrow = Width();
  EXPECT_LT(narrow.first, 8u);
  EXPECT_EQ(narrow.second, "keeps_recall");
  EXPECT_FALSE(index_->HasVectorsInMemory());
  EXPECT_GE(Recall(Embeddings(30, 3)), 0.98);
  Reload();
  EXPECT_EQ(Width(), narrow);

  Add(Embeddings(1'000, 4, /*spread=*/0.002));
  EXPECT_EQ(Width(), BitsAndReason(8, "keeps_recall"));
  EXPECT_TRUE(index_->HasVectorsInMemory());
  EXPECT_GE(Recall(Embeddings(30, 5, /*spread=*/0.002)), 0.98);
}

TEST_F(WidthChoiceTest, ShardOfALargeFieldIsJudgedAndRemembersItsChanges) {
  const std::atomic<double> share = 0.5;
  options_.collection_share = &share;
  Create();
  Add(Embeddings(1'200, 1));
  EXPECT_LT(Width().first, 8u);
  Add(Embeddings(100, 2));
  const uint16_t changed_share = index_->codes().choice().ChangedShare(1'300);
  ASSERT_GT(changed_share, 0);
  Reload();
  EXPECT_EQ(index_->codes().choice().ChangedShare(1'300), changed_share);
}

TEST_F(WidthChoiceTest, ShortVectorsAndBytesKeepEightBits) {
  options_.narrowed_bytes_min = 0;
  options_.dimension = 128;
  Create();
  Add(testing::ClusteredVectors(1'100, 128, 1));
  EXPECT_EQ(Width(), BitsAndReason(8, "no_gain"));

  options_.dimension = kDimension;
  options_.metric = Metric::kL2;
  Create();
  Add(testing::ByteVectors(1'100, kDimension, 1));
  EXPECT_EQ(Width(), BitsAndReason(8, "lossless"));
}

TEST_F(WidthChoiceTest, CodesNarrowAndWidenWithTheSameLinks) {
  options_.narrowed_bytes_min = UINT64_MAX;
  Create();
  Add(Embeddings(1'500, 1));
  const auto links = Links();
  const uint64_t wide_bytes = index_->Stats().memory_bytes;

  ASSERT_TRUE(index_->codes().Narrow());
  EXPECT_TRUE(index_->codes().width().is_narrowing);
  {
    const EpochManager::Guard slow_reader = index_->core().epochs.Enter();
    Settle();
    EXPECT_EQ(Width(), BitsAndReason(1, "exceeds_memory"));
    EXPECT_TRUE(index_->codes().width().is_narrowing) << "the old codes still take their memory";
  }
  Settle();
  EXPECT_FALSE(index_->codes().width().is_narrowing);
  EXPECT_EQ(Width(), BitsAndReason(1, "exceeds_memory"));
  EXPECT_LT(index_->Stats().memory_bytes, wide_bytes / 2);
  EXPECT_EQ(Links(), links);
  EXPECT_GE(Recall(Embeddings(30, 2)), 0.95);
  Reload();
  Settle();
  EXPECT_EQ(Width(), BitsAndReason(1, "exceeds_memory"));

  for (const uint32_t bits : {2, 4, 8}) {
    ASSERT_TRUE(index_->codes().Widen());
    Settle();
    EXPECT_EQ(Width().first, bits);
  }
  EXPECT_FALSE(index_->codes().Widen());
  EXPECT_EQ(Links(), links);
}

TEST_F(WidthChoiceTest, FirstCodesAreAbandonedIfMemoryGetsShortWhileTheyAreMade) {
  options_.narrowed_bytes_min = UINT64_MAX;
  options_.on_disk = true;
  Create();
  source_->on_read = [this] {
    if (const CodeSet* const codes = index_->codes().current()) {
      EXPECT_EQ(codes->bits(), 1u);
    } else {
      EXPECT_TRUE(index_->codes().Narrow());
    }
  };
  Add(Embeddings(1'500, 1));
  EXPECT_EQ(Width(), BitsAndReason(1, "exceeds_memory"));
  EXPECT_GE(Recall(Embeddings(30, 2)), 0.95);
}

TEST_F(WidthChoiceTest, CheckpointLoadsWithNarrowerCodesAndTheSameLinks) {
  options_.narrowed_bytes_min = UINT64_MAX;
  Create();
  Add(Embeddings(1'500, 1));
  const auto links = Links();
  for (const uint32_t bits : {4, 1}) {
    const testing::TempFile file;
    ASSERT_EQ(index_->WriteCheckpoint(*index_->TakeSnapshot(), file.path(), 0), OkStatus());
    HnswOptions options = index_->options();
    options.bits_max = bits;
    const auto vector_of = [this](Slot, uint64_t label) { return vectors_.at(label); };
    index_ = testing::LoadWithVectors(options, file.path(), vector_of).value();
    EXPECT_EQ(Width(), BitsAndReason(bits, "exceeds_memory"));
    EXPECT_EQ(Links(), links);
    EXPECT_GE(Recall(Embeddings(30, 2)), 0.95);
  }
}

TEST_F(WidthChoiceTest, ExactSearchOnNarrowCodesIsExactWithoutReadingEveryVector) {
  for (const Metric metric : {Metric::kCosine, Metric::kL2, Metric::kDot}) {
    options_.metric = metric;
    vectors_.clear();
    Create();
    Add(Embeddings(1'600, 1));
    ASSERT_LT(Width().first, 8u);
    const SearchTrace trace;
    EXPECT_EQ(Recall(Embeddings(30, 2), {.exact = true}), 1) << MetricName(metric);
    EXPECT_LT(trace.vector_read_count(), 30 * vectors_.size() / 4) << MetricName(metric);
  }
}

}  // namespace
}  // namespace vectron::index
