#include <gtest/gtest.h>

#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "model/testing/json_filter.h"
#include "shard/testing/shard_fixture.h"

// Tests specific to sparse vectors. The other shard tests also cover search, storage, log replay
// and snapshots of sparse vectors, whenever they compare a shard with ShardFixture's reference
// model.

namespace vectron::shard {
namespace {

class ShardSparseTest : public ShardFixture {
 protected:
  static Point MakeSparsePoint(uint64_t id, std::vector<uint32_t> indices,
                               std::vector<float> values, std::string payload = "") {
    return {PointId(id), {{"words", std::move(values), std::move(indices)}}, std::move(payload)};
  }
  static SearchQuery QueryFor(std::vector<uint32_t> indices, std::vector<float> values) {
    SearchQuery query;
    query.vector_name = "words";
    query.vector = std::move(values);
    query.indices = std::move(indices);
    return query;
  }

  using IdsAndScores = std::vector<std::pair<uint64_t, float>>;
  IdsAndScores Search(const SearchQuery& query, const Select& select = {}) const {
    const auto results = SearchIn(*shard_, query, select);
    EXPECT_TRUE(results.ok()) << results.status();
    IdsAndScores found;
    if (!results.ok()) return found;
    for (const ScoredRecord& result : *results) {
      found.emplace_back(result.record.id.number(), result.score);
    }
    return found;
  }
};

TEST_F(ShardSparseTest, RanksByDotProductAndOmitsDisjointVectors) {
  Start();
  ASSERT_TRUE(Upsert({MakeSparsePoint(1, {1, 5}, {1, 1}), MakeSparsePoint(2, {5}, {3}),
                      MakeSparsePoint(3, {7}, {9}), MakeSparsePoint(4, {1}, {-2}),
                      MakeSparsePoint(5, {}, {}), MakeSparsePoint(6, {1, 5}, {1, 1})})
                  .ok());
  SearchQuery query = QueryFor({1, 5, 9}, {1, 2, 1});
  EXPECT_EQ(Search(query), (IdsAndScores{{2, 6}, {1, 3}, {6, 3}, {4, -2}}));
  query.k = 2;
  EXPECT_EQ(Search(query), (IdsAndScores{{2, 6}, {1, 3}}));
  query.after = SearchQuery::Hit{3, PointId(uint64_t{1})};
  EXPECT_EQ(Search(query), (IdsAndScores{{6, 3}, {4, -2}}));
  query.after.reset();
  query.params.set_score_threshold(4.0f);
  EXPECT_EQ(Search(query), (IdsAndScores{{2, 6}}));
  EXPECT_TRUE(Search(QueryFor({}, {})).empty());
}

TEST_F(ShardSparseTest, SearchAndTermCountsApplyFiltersAndHitsIncludeVectors) {
  Start();
  Random random(1);
  std::vector<Point> points;
  for (uint64_t id = 0; id < 400; ++id) {
    const auto weight = static_cast<float>(random.Below(100'000));
    points.push_back(
        MakeSparsePoint(id, {static_cast<uint32_t>(id % 5), 90}, {1, weight},
                        "{\"group\": " + std::to_string(id % 40 == 0 ? 1 : id % 2 * 2) + "}"));
  }
  ASSERT_TRUE(Upsert(points).ok());
  SearchQuery query = QueryFor({90}, {1});
  query.k = 500;
  for (const int group : {0, 1, 2}) {
    query.filter = JsonFilter(R"({"must": [{"key": "group", "match": {"value": )" +
                              std::to_string(group) + "}}]}");
    IdsAndScores expected;
    for (const Point& point : points) {
      if (!point.payload.contains(": " + std::to_string(group))) continue;
      expected.emplace_back(point.id.number(), point.vectors[0].values[1]);
    }
    std::sort(expected.begin(), expected.end(), [](const auto& a, const auto& b) {
      return a.second != b.second ? a.second > b.second : a.first < b.first;
    });
    EXPECT_EQ(Search(query), expected);
    EXPECT_EQ(Search(query, kSelectAll), expected);

    const auto aggregation =
        AggregateIn(*shard_, {SparseIndexAggregation{"words", {0, 3, 7, 90}}, query.filter});
    ASSERT_TRUE(aggregation.ok()) << aggregation.status();
    EXPECT_EQ(aggregation->point_count, expected.size());
    std::vector<uint64_t> counts(4);
    for (const auto& [id, score] : expected) {
      counts[0] += id % 5 == 0;
      counts[1] += id % 5 == 3;
      ++counts[3];
    }
    ASSERT_EQ(aggregation->counts.size(), 4);
    for (size_t i = 0; i < 4; ++i) EXPECT_EQ(aggregation->counts[i].second, counts[i]) << i;
    EXPECT_EQ(aggregation->counts[3].first, AggregationValue(int64_t{90}));
  }
  query.k = 1;
  query.filter = {};
  const auto best = SearchIn(*shard_, query, kSelectAll);
  ASSERT_TRUE(best.ok()) << best.status();
  ASSERT_EQ(best->size(), 1);
  const Record& record = best->front().record;
  EXPECT_EQ(record.vectors, points[record.id.number()].vectors);
}

TEST_F(ShardSparseTest, TermCountsReflectWritesAndRestarts) {
  Start();
  ASSERT_TRUE(Upsert({MakeSparsePoint(1, {1, 2}, {1, 1}), MakeSparsePoint(2, {2}, {3}),
                      MakeSparsePoint(3, {2}, {1})})
                  .ok());
  ASSERT_TRUE(Upsert({MakeSparsePoint(1, {2, 3}, {1, 1})}).ok());
  ASSERT_TRUE(Write(DeletePoints{{PointId(uint64_t{3})}}).ok());
  const auto check = [&] {
    const auto aggregation = AggregateIn(*shard_, {SparseIndexAggregation{"words", {1, 2, 3}}});
    ASSERT_TRUE(aggregation.ok()) << aggregation.status();
    EXPECT_EQ(aggregation->point_count, 2);
    const std::vector<std::pair<AggregationValue, uint64_t>> expected = {
        {int64_t{1}, 0}, {int64_t{2}, 2}, {int64_t{3}, 1}};
    EXPECT_EQ(aggregation->counts, expected);
    ExpectEqualToModel();
  };
  check();
  Kill();
  Start();
  check();
  ASSERT_TRUE(shard_->Close().ok());
  Kill();
  Start();
  check();
}

TEST_F(ShardSparseTest, RejectsInvalidSparseVectors) {
  Start();
  const std::vector<std::pair<Point, std::string>> invalid_cases = {
      {MakeSparsePoint(1, {1, 2}, {1}), "has 2 indices and 1 values"},
      {MakeSparsePoint(1, {2, 2}, {1, 1}), "has duplicate or unsorted indices"},
      {{PointId(uint64_t{1}), {{"small", {1, 2, 3}, {1, 2, 3}}}, ""}, "cannot have indices"},
  };
  for (const auto& [point, message] : invalid_cases) {
    const Status status = Write(UpsertPoints{{point}}).status();
    EXPECT_EQ(ReasonOf(status), Reason::kInvalidArgument);
    EXPECT_NE(status.message().find(message), std::string_view::npos) << status;
  }
  EXPECT_EQ(ReasonOf(AggregateIn(*shard_, {SparseIndexAggregation{"small", {1}}}).status()),
            Reason::kInvalidArgument);
  EXPECT_EQ(shard_->Stats().point_count, 0);
}

}  // namespace
}  // namespace vectron::shard
