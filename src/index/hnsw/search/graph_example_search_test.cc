#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <roaring/roaring.hh>
#include <set>

#include "index/common/example_search.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using Kind = ExampleScoring::Kind;
using testing::LabelOf;
using testing::TrueDistance;
using testing::Vectors;

constexpr size_t kExampleDimension = 16;
constexpr size_t kPointCount = 4'000;

double SimilarityOf(Metric metric, const std::vector<float>& a, const std::vector<float>& b) {
  const double distance = TrueDistance(metric, a, b);
  if (metric == Metric::kL2) return -distance * distance;
  return metric == Metric::kCosine ? 1 - distance : -distance;
}
double FastSigmoid(double x) { return 0.5 * (x / (1 + std::abs(x)) + 1); }

// A recommendation or discovery query, which scores a vector by its similarity to positive and
// negative example vectors.
struct Examples {
  std::vector<float> target;  // The query vector of a discovery query. Otherwise empty.
  ExampleScoring scoring;
};

// Reference implementation of the score of one vector.
double TrueScore(Metric metric, const Examples& examples, const std::vector<float>& vector) {
  std::vector<double> positives;
  std::vector<double> negatives;
  for (const QueryVector& example : examples.scoring.positives) {
    positives.push_back(SimilarityOf(metric, example.values, vector));
  }
  for (const QueryVector& example : examples.scoring.negatives) {
    negatives.push_back(SimilarityOf(metric, example.values, vector));
  }
  double score = 0;
  switch (examples.scoring.kind) {
    case Kind::kBestScore: {
      const auto max_positive = std::max_element(positives.begin(), positives.end());
      const auto max_negative = std::max_element(negatives.begin(), negatives.end());
      if (max_negative == negatives.end()) return FastSigmoid(*max_positive);
      return max_positive != positives.end() && *max_positive > *max_negative
                 ? FastSigmoid(*max_positive)
                 : -FastSigmoid(*max_negative);
    }
    case Kind::kSumScores:
      for (const double similarity : positives) score += similarity;
      for (const double similarity : negatives) score -= similarity;
      return score;
    case Kind::kWeightedSum:
      for (size_t i = 0; i < positives.size(); ++i)
        score += examples.scoring.weights[i] * positives[i];
      return score;
    case Kind::kDiscover:
      for (size_t i = 0; i < positives.size(); ++i) score += positives[i] > negatives[i] ? 1 : -1;
      return score + FastSigmoid(SimilarityOf(metric, examples.target, vector));
    case Kind::kContext:
      for (size_t i = 0; i < positives.size(); ++i) {
        score += 2 * FastSigmoid(std::min(0.0, positives[i] - negatives[i])) - 1;
      }
      return score;
  }
  return score;
}

class ExampleSearchTest : public ::testing::TestWithParam<std::tuple<Metric, Kind>> {
 protected:
  // Builds the index. `full_scan_threshold_components` is the index size up to which searches use
  // brute force, so 0 forces graph search.
  void Fill(uint64_t full_scan_threshold_components) {
    HnswOptions options;
    options.dimension = kExampleDimension;
    options.metric = std::get<0>(GetParam());
    options.full_scan_threshold_components = full_scan_threshold_components;
    index_ = testing::CreateOrDie(options);
    vectors_ = testing::ClusteredVectors(kPointCount, kExampleDimension, 1);
    testing::PutAll(*index_, vectors_);
    testing::IndexAll(*index_);
  }
  Examples RandomExamples(Random* random) const {
    Examples examples;
    examples.scoring.kind = std::get<1>(GetParam());
    const auto random_vector = [&] { return vectors_[random->Below(kPointCount)]; };
    for (int i = 0; i < 3; ++i) examples.scoring.positives.push_back({random_vector()});
    if (examples.scoring.kind == Kind::kWeightedSum) {
      examples.scoring.weights = {0.5f, 0.2f, -0.2f};
      return examples;
    }
    for (int i = 0; i < 3; ++i) examples.scoring.negatives.push_back({random_vector()});
    if (examples.scoring.kind == Kind::kDiscover) examples.target = random_vector();
    return examples;
  }
  // Returns recall@k. Ties are common, so a hit counts as correct if it scores at least as high as
  // the true k-th best vector. Also checks the score of each hit.
  double Recall(const Examples& examples, const SearchOptions& options,
                const std::function<bool(size_t)>& passes) const {
    const Metric metric = std::get<0>(GetParam());
    std::vector<double> scores;
    for (size_t i = 0; i < kPointCount; ++i) {
      if (passes(i)) scores.push_back(TrueScore(metric, examples, vectors_[i]));
    }
    std::sort(scores.rbegin(), scores.rend());
    const ExampleQuery query(examples.target, examples.scoring);
    const auto hits = index_->SearchByExamples(query, options);
    EXPECT_TRUE(hits.ok()) << hits.status();
    EXPECT_EQ(hits->size(), options.k);
    constexpr double kTolerance = 1e-4;
    size_t found = 0;
    std::set<uint64_t> labels;
    for (const ScoredHit& hit : *hits) {
      EXPECT_TRUE(labels.insert(hit.label).second);
      const size_t i = (hit.label - LabelOf(0)) / (LabelOf(1) - LabelOf(0));
      EXPECT_TRUE(passes(i));
      EXPECT_NEAR(hit.score, TrueScore(metric, examples, vectors_[i]), kTolerance);
      if (hit.score >= scores[options.k - 1] - kTolerance) ++found;
    }
    return static_cast<double>(found) / options.k;
  }

  Vectors vectors_;
  std::unique_ptr<Hnsw> index_;
};

TEST_P(ExampleSearchTest, ScoresEveryVectorOfASmallIndex) {
  Fill(kFullScanThresholdComponents);
  Random random(2);
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(Recall(RandomExamples(&random), {.k = 10}, [](size_t) { return true; }), 1);
  }
}

TEST_P(ExampleSearchTest, GraphSearchHasHighRecall) {
  Fill(0);
  Random random(3);
  constexpr int kQueries = 40;
  double unfiltered_recall = 0;
  double filtered_recall = 0;
  Roaring even;
  for (uint32_t slot = 0; slot < kPointCount; slot += 2) even.add(slot);
  for (int i = 0; i < kQueries; ++i) {
    const Examples examples = RandomExamples(&random);
    unfiltered_recall += Recall(examples, {.k = 10}, [](size_t) { return true; });
    filtered_recall +=
        Recall(examples, {.k = 10, .filter_slots = &even.roaring, .filter_count = kPointCount / 2},
               [](size_t slot) { return slot % 2 == 0; });
  }
  EXPECT_GT(unfiltered_recall / kQueries, 0.95);
  EXPECT_GT(filtered_recall / kQueries, 0.95);
}

INSTANTIATE_TEST_SUITE_P(
    All, ExampleSearchTest,
    ::testing::Combine(::testing::Values(Metric::kL2, Metric::kCosine, Metric::kDot),
                       ::testing::Values(Kind::kBestScore, Kind::kSumScores, Kind::kDiscover,
                                         Kind::kContext, Kind::kWeightedSum)));

}  // namespace
}  // namespace vectron::index
