#include "worker/recall_monitor.h"

#include <gtest/gtest.h>

#include "worker/testing/worker_fixture.h"

namespace vectron::worker::testing {
namespace {

using Hits = std::vector<SearchQuery::Hit>;

TEST(ScoreRecallTest, CountsTheNeighborsThatWereFound) {
  const Hits exact = {{1, PointId(1)}, {2, PointId(2)}, {3, PointId(3)}};
  const RecallScore score = ScoreRecall(exact, {{1, PointId(1)}, {4, PointId(4)}}, 3, 1);
  EXPECT_EQ(score.expected, 3);
  EXPECT_EQ(score.found, 1);
  EXPECT_EQ(ScoreRecall({}, {}, 3, 1).expected, 0);
}

TEST(ScoreRecallTest, TiedHitStandsInForOneNeighbor) {
  const Hits exact = {{1, PointId(1)}, {1, PointId(2)}};
  EXPECT_EQ(ScoreRecall(exact, {{1, PointId(9)}}, 2, 1).found, 1);
}

TEST(ScoreRecallTest, HitWithAnEstimatedScoreCountsByItsId) {
  const Hits exact = {{1, PointId(1)}};
  EXPECT_EQ(ScoreRecall(exact, {{1.5, PointId(1)}}, 1, 1).found, 1);
}

TEST(ScoreRecallTest, RanksCountAsOftenAsTheyReachTheMergedResult) {
  // One of two shards has at least one of the best two hits in 3 of 4 cases, and both in 1 of 4.
  const Hits exact = {{1, PointId(1)}, {2, PointId(2)}};
  const RecallScore score = ScoreRecall(exact, {exact[0]}, 2, 2);
  EXPECT_DOUBLE_EQ(score.expected, 1);
  EXPECT_DOUBLE_EQ(score.found, 0.75);
}

using RecallMonitorTest = WorkerFixture;

TEST_F(RecallMonitorTest, ReportsASampleOfTheSearches) {
  StartWith({Collection("c", {1})});
  ASSERT_TRUE(Upsert(1, {MakePoint(1), MakePoint(2), MakePoint(3)}).ok());
  const auto counter = [&](const std::string& name) {
    const std::string text = RenderMetrics(metrics_);
    const std::string prefix = "vectron_recall_" + name + "_total{collection=\"c\"} ";
    const size_t at = text.find(prefix);
    return at == std::string::npos ? 0 : std::stod(text.substr(at + prefix.size()));
  };
  ASSERT_TRUE(Eventually([&] {
    EXPECT_TRUE(Search(1, {0, 0, 0, 1}, /*k=*/2).ok());
    return counter("found_hits") > 0;
  }));
  EXPECT_TRUE(Eventually([&] {
    const double hit_count = 2 * counter("samples");
    return counter("expected_hits") == hit_count && counter("found_hits") == hit_count;
  }));
}

}  // namespace
}  // namespace vectron::worker::testing
