#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <functional>
#include <string>
#include <tuple>
#include <vector>

#include "gateway/query/query_plan.h"
#include "gateway/testing/gateway_fixture.h"
#include "model/testing/json_filter.h"

// Tests of multi-stage queries on an in-memory cluster.

namespace vectron::gateway {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

constexpr uint64_t kPointCount = 60;

// Returns a point with a payload and three vectors: a unit vector in the unnamed vector field, a
// dense vector in "l2", and a sparse vector in "words". The higher a sparse index, the fewer points
// have it.
Point MakeQueryTestPoint(uint64_t id) {
  const float angle = static_cast<float>(id * 37 % 60) / 30 * 3.1416F;
  Point point{.id = PointId(id),
              .vectors = {{.name = "", .values = {std::cos(angle), std::sin(angle)}},
                          {.name = "l2", .values = {static_cast<float>(id * 17 % 60), 1}}},
              .payload = fmt::format(R"({{"n":{},"tag":"{}","tenant":"a"}})", id,
                                     std::string(1, static_cast<char>('a' + id % 5)))};
  NamedVector words{.name = "words"};
  for (uint32_t word = 1; word <= 6; ++word) {
    if (id % word != 0) continue;
    words.indices.push_back(word);
    words.values.push_back(1 + static_cast<float>(id) / 100);
  }
  point.vectors.push_back(std::move(words));
  return point;
}

QueryTree Nearest(std::vector<float> vector, uint32_t limit = 10) {
  QueryTree tree;
  tree.query = NearestQuery{.vector = QueryVector{std::move(vector)}};
  tree.limit = limit;
  return tree;
}

QueryTree NearestSparse(std::vector<uint32_t> indices, uint32_t limit = 10) {
  QueryTree tree;
  const std::vector<float> values(indices.size(), 1);
  tree.query = NearestQuery{.vector = QueryVector{values, std::move(indices)}};
  tree.vector_name = "words";
  tree.limit = limit;
  return tree;
}

// As in Qdrant, a prefetch is a subquery whose hits are the candidates for the outer `query`.
QueryTree WithPrefetches(std::vector<QueryTree> prefetches, decltype(QueryTree::query) query) {
  QueryTree tree;
  tree.prefetches = std::move(prefetches);
  tree.query = std::move(query);
  return tree;
}

FilterRef TagFilter(std::string_view tag) {
  return JsonFilter(fmt::format(R"({{"must":[{{"key":"tag","match":{{"value":"{}"}}}}]}})", tag));
}

class QueryExecutionTest : public GatewayFixture {
 protected:
  void CreateWithPoints(uint32_t shard_count) {
    CollectionConfig config = Config(shard_count, Metric::kDot);
    config.vectors.push_back({.name = "l2", .dimension = 2, .metric = Metric::kL2});
    config.vectors.push_back({.name = "words",
                              .metric = Metric::kDot,
                              .kind = VectorKind::kSparse,
                              .idf_weighting = true});
    Create(config);
    UpsertPoints op;
    for (uint64_t id = 1; id <= kPointCount; ++id) op.points.push_back(MakeQueryTestPoint(id));
    ASSERT_TRUE(Write(std::move(op)).ok());
  }

  StatusOr<SearchResult> Query(std::vector<QueryTree> trees, Select select = {}) {
    return Await<SearchResult>(
        [&](auto done) { gateway_->Query(kName, std::move(trees), select, {}, std::move(done)); });
  }

  std::vector<ScoredRecord> HitsOf(QueryTree tree, Select select = {}) {
    auto result = Query({std::move(tree)}, std::move(select));
    EXPECT_TRUE(result.ok()) << result.status();
    return result.ok() ? std::move(result->results.at(0)) : std::vector<ScoredRecord>();
  }

  std::vector<uint64_t> IdsOf(QueryTree tree) {
    std::vector<uint64_t> ids;
    for (const ScoredRecord& hit : HitsOf(std::move(tree))) ids.push_back(hit.record.id.number());
    return ids;
  }

  std::string ErrorOf(QueryTree tree) { return MessageOf(Query({std::move(tree)}).status()); }
};

// Returns one query of each kind.
std::vector<QueryTree> AllQueryKinds() {
  std::vector<QueryTree> trees;
  const QueryTree dense = Nearest({1, 0.2F}, 20);
  const QueryTree words = NearestSparse({2, 3, 5}, 20);
  trees.push_back(words);
  trees.push_back(WithPrefetches({dense, words}, FusionQuery{}));
  trees.push_back(WithPrefetches({dense, words}, FusionQuery{.kind = FusionQuery::Kind::kDbsf}));
  trees.push_back(WithPrefetches({WithPrefetches({dense, words}, FusionQuery{}), Nearest({-1, 0})},
                                 FusionQuery{}));
  trees.back().filter = TagFilter("b");
  trees.push_back(WithPrefetches({words}, NearestQuery{.vector = QueryVector{{0, 1}}}));
  const Expression score{.op = Expression::Op::kScore};
  const Expression field{.op = Expression::Op::kField, .path = *PayloadPath::Parse("n")};
  trees.push_back(WithPrefetches(
      {dense, words}, FormulaQuery{{.op = Expression::Op::kSum, .operands = {score, field}}}));
  trees.push_back(Nearest({0.3F, 1}));
  trees.back().query = NearestQuery{QueryVector{{0.3F, 1}}, Mmr{0.6F, 30}};
  trees.push_back(Nearest({}));
  trees.back().query = NearestQuery{PointId(7)};
  using Strategy = RecommendQuery::Strategy;
  for (const Strategy strategy :
       {Strategy::kAverageVector, Strategy::kBestScore, Strategy::kSumScores}) {
    trees.push_back(
        WithPrefetches({}, RecommendQuery{{PointId(1), PointId(2)}, {PointId(3)}, strategy}));
  }
  trees.push_back(WithPrefetches({}, DiscoverQuery{PointId(4), {{PointId(5), PointId(6)}}}));
  trees.push_back(
      WithPrefetches({}, ContextQuery{{{PointId(5), PointId(6)}, {PointId(7), PointId(8)}}}));
  trees.push_back(
      WithPrefetches({}, FeedbackQuery{PointId(4), {{PointId(5), 0.9F}, {PointId(6), 0.1F}}}));
  trees.push_back(WithPrefetches({}, std::monostate()));
  trees.back().filter = TagFilter("c");
  trees.back().offset = 2;
  return trees;
}

TEST_F(QueryExecutionTest, ResultsDoNotDependOnShardCount) {
  std::vector<std::string> summaries;
  for (const uint32_t shard_count : {1, 4, 16}) {
    CreateWithPoints(shard_count);
    const auto result = Query(AllQueryKinds(), {.payload = true});
    ASSERT_TRUE(result.ok()) << result.status();
    std::string summary;
    for (size_t i = 0; i < result->results.size(); ++i) {
      EXPECT_FALSE(result->results[i].empty()) << i;
      summary += fmt::format("\n{}:", i);
      for (const ScoredRecord& hit : result->results[i]) {
        EXPECT_EQ(hit.record.payload, MakeQueryTestPoint(hit.record.id.number()).payload);
        EXPECT_TRUE(hit.record.vectors.empty());
        summary += fmt::format(" {}={}", hit.record.id.number(), hit.score);
      }
    }
    summaries.push_back(summary);
    ASSERT_TRUE(Await<bool>([&](auto done) {
                  gateway_->DropCollection(kName, kNoDeadline, std::move(done));
                }).ok());
  }
  EXPECT_EQ(summaries[1], summaries[0]);
  EXPECT_EQ(summaries[2], summaries[0]);
}

TEST_F(QueryExecutionTest, PlainSearchTakesOneShardCall) {
  CreateWithPoints(1);
  const size_t before = cluster_.Reads().size();
  QueryTree tree = Nearest({1, 0}, 2);
  tree.offset = 1;
  EXPECT_EQ(HitsOf(tree, {.payload = true}).size(), 2u);
  EXPECT_EQ(cluster_.Reads().size(), before + 1);
  // A fusion query takes two calls: one for both prefetches, and one to fetch the hits' payloads.
  HitsOf(WithPrefetches({tree, Nearest({0, 1})}, FusionQuery{}), {.payload = true});
  EXPECT_EQ(cluster_.Reads().size(), before + 3);
}

// A query that uses a point id as its query vector does not return that point.
TEST_F(QueryExecutionTest, ExcludesReferencedPoints) {
  CreateWithPoints(4);
  QueryTree tree = WithPrefetches({}, NearestQuery{PointId(7)});
  tree.limit = kPointCount;
  std::vector<uint64_t> ids = IdsOf(tree);
  EXPECT_EQ(ids.size(), kPointCount - 1);
  EXPECT_THAT(ids, Not(Contains(7)));
  // The point is also excluded if only a prefetch refers to it.
  tree = WithPrefetches({WithPrefetches({}, NearestQuery{PointId(7)})},
                        std::get<NearestQuery>(Nearest({1, 0}).query));
  EXPECT_THAT(IdsOf(tree), Not(Contains(7)));
  // No point is excluded if the id refers to a point in another collection.
  CollectionConfig other = Config(1, Metric::kDot);
  other.name = "other";
  Create(other);
  ASSERT_TRUE(Await<MergedWriteResult>([&](auto done) {
                gateway_->Write("other", UpsertPoints{{MakePoint(7, {0, 1})}}, {}, std::move(done));
              }).ok());
  tree = WithPrefetches({}, NearestQuery{PointId(7)});
  tree.lookup_from = LookupLocation{"other", ""};
  tree.limit = kPointCount;
  ids = IdsOf(tree);
  EXPECT_EQ(ids.size(), kPointCount);
  EXPECT_EQ(ids, IdsOf(Nearest({0, 1}, kPointCount)));
}

// Runs every kind of query while the points change after each read of a shard.
class QueryViewsTest : public QueryExecutionTest {
 protected:
  using Answer = std::vector<std::tuple<PointId, float, std::string>>;

  Answer AnswerTo(const QueryTree& tree) {
    Answer answer;
    for (const ScoredRecord& hit : HitsOf(tree, {.payload = true}))
      answer.emplace_back(hit.record.id, hit.score, hit.record.payload);
    return answer;
  }

  // Revision 0 is the original. Others give each id the contents of another point.
  void WriteRevision(uint64_t revision) {
    UpsertPoints op;
    for (uint64_t id = 1; id <= kPointCount; ++id) {
      op.points.push_back(MakeQueryTestPoint(id + 7 * revision));
      op.points.back().id = PointId(id);
    }
    ASSERT_TRUE(Write(std::move(op)).ok());
  }

  ShardId LastShard() { return cluster_.Info(kName).shards.back().id; }
};

TEST_F(QueryViewsTest, AllStagesSeeTheStateOfTheFirst) {
  CreateWithPoints(1);
  for (const QueryTree& tree : AllQueryKinds()) {
    WriteRevision(0);
    const Answer before = AnswerTo(tree);
    cluster_.AfterRead(LastShard(), [&] { WriteRevision(1); });
    EXPECT_EQ(AnswerTo(tree), before);
    EXPECT_NE(AnswerTo(tree), before);
  }
}

TEST_F(QueryViewsTest, RestartsIfItsViewIsLost) {
  CreateWithPoints(3);
  for (const QueryTree& tree : {AllQueryKinds()[1], AllQueryKinds()[4]}) {
    WriteRevision(0);
    cluster_.AfterRead(LastShard(), [&] {
      WriteRevision(1);
      cluster_.DropViews(LastShard());
    });
    const Answer restarted = AnswerTo(tree);
    EXPECT_EQ(restarted, AnswerTo(tree));
  }
}

TEST_F(QueryViewsTest, RestartsIfAShardThatItHasReadIsSplit) {
  CreateWithPoints(1);
  const QueryTree tree = WithPrefetches({Nearest({1, 0})}, NearestQuery{QueryVector{{0, 1}}});
  cluster_.AfterRead(LastShard(), [&] {
    cluster_.Split(kName, LastShard());
    WriteRevision(1);
  });
  const Answer restarted = AnswerTo(tree);
  EXPECT_EQ(restarted, AnswerTo(tree));
}

TEST_F(QueryViewsTest, GivesUpIfItKeepsLosingItsView) {
  CreateWithPoints(1);
  std::function<void()> lose = [&] {
    WriteRevision(1);
    cluster_.DropViews(LastShard());
    cluster_.AfterRead(LastShard(), lose);
  };
  cluster_.AfterRead(LastShard(), lose);
  EXPECT_EQ(ReasonOf(Query({NearestSparse({2})}).status()), Reason::kUnavailable);
}

TEST_F(QueryViewsTest, NeedsNoViewsBeforeTheClusterVersionAllowsThem) {
  cluster_.EditMap([](cluster::ClusterMap& map) { map.cluster_version = 1; });
  CreateWithPoints(3);
  const QueryTree tree = WithPrefetches({Nearest({1, 0}), Nearest({0, 1})}, FusionQuery{});
  const Answer before = AnswerTo(tree);
  cluster_.AfterRead(LastShard(), [&] { WriteRevision(1); });
  EXPECT_EQ(AnswerTo(tree), before);
  for (const auto& [node, read] : cluster_.Reads()) EXPECT_EQ(read.view_lease, ViewLease::kNone);
}

TEST_F(QueryExecutionTest, AppliesThresholdAndOffsetToOuterQuery) {
  CreateWithPoints(4);
  QueryTree fused = WithPrefetches({Nearest({1, 0}, 10), Nearest({0.9F, 0.1F}, 10)}, FusionQuery{});
  const auto all = HitsOf(fused);
  fused.offset = 3;
  fused.limit = 2;
  EXPECT_EQ(HitsOf(fused).at(0).record.id, all.at(3).record.id);
  fused.offset = 0;
  fused.limit = 10;
  const float threshold = all.at(2).score;
  fused.params.set_score_threshold(threshold);
  const auto match_count = std::count_if(
      all.begin(), all.end(), [&](const ScoredRecord& hit) { return hit.score >= threshold; });
  EXPECT_LT(match_count, 10);
  EXPECT_EQ(std::ssize(HitsOf(fused)), match_count);
}

TEST_F(QueryExecutionTest, ErrorsIdentifyTheSubquery) {
  CreateWithPoints(1);
  EXPECT_EQ(ErrorOf(WithPrefetches({Nearest({1, 0}), Nearest({1, 2, 3})}, FusionQuery{})),
            "prefetch[1]: vector: dimension 3, expected 2");
  EXPECT_EQ(ErrorOf(WithPrefetches({}, FusionQuery{})),
            "a fusion or formula query needs at least one prefetch");
  EXPECT_EQ(
      ErrorOf(WithPrefetches({WithPrefetches({Nearest({1, 0})}, std::monostate())}, FusionQuery{})),
      "prefetch[0]: Bad request: A query is needed to merge the prefetches. Can't have "
      "prefetches without defining a query.");
  EXPECT_EQ(ErrorOf(WithPrefetches({}, NearestQuery{PointId(99)})), "there is no point 99");
  QueryTree deep = Nearest({1, 0});
  for (size_t i = 0; i < kQueryDepthMax; ++i) deep = WithPrefetches({deep}, FusionQuery{});
  EXPECT_THAT(ErrorOf(deep), HasSubstr("nested more than 15 deep"));
  QueryTree weighted = Nearest({1, 0});
  weighted.idf_corpus = TagFilter("a");
  EXPECT_THAT(ErrorOf(weighted), HasSubstr("idf: vector field ''"));
}

TEST_F(QueryExecutionTest, LimitAndOffsetMayHaveAnyValue) {
  CreateWithPoints(3);
  for (QueryTree tree : {Nearest({1, 0}), QueryTree(),
                         WithPrefetches({Nearest({1, 0}, UINT32_MAX)}, FusionQuery{})}) {
    tree.limit = UINT32_MAX;
    tree.offset = 10;
    EXPECT_EQ(HitsOf(tree).size(), kPointCount - 10);
  }
}

// A grouped query forms one group per value of a payload field. If that field is a long array, the
// point is in many groups. Its payload must not be copied for each group before the response size
// is checked.
TEST_F(QueryExecutionTest, PointInManyGroupsDoesNotExhaustMemory) {
  CreateWithPoints(1);
  constexpr int kValues = 100'000;
  std::string payload = "{\"many\":[0,0";
  for (int i = 1; i < kValues; ++i) payload += fmt::format(",{}", i);
  payload += "]}";
  Point point = MakePoint(100, {9, 0});
  point.payload = payload;
  ASSERT_TRUE(Write(UpsertPoints{{std::move(point)}}).ok());
  const auto group = [&](uint32_t limit, Select select) {
    GroupQuery query{Nearest({1, 0}, limit), *PayloadPath::Parse("many"), 2};
    return Await<GroupsResult>(
        [&](auto done) { gateway_->QueryGroups(kName, query, select, {}, std::move(done)); });
  };
  const auto result = group(3, {.payload = true});
  ASSERT_TRUE(result.ok()) << result.status();
  ASSERT_EQ(result->groups.size(), 3u);
  EXPECT_EQ(result->groups[2].value, AggregationValue(int64_t{2}));
  // The point has the value 0 twice but appears in that group once.
  ASSERT_EQ(result->groups[0].hits.size(), 1u);
  EXPECT_EQ(result->groups[0].hits[0].record.payload, payload);
  // A response of several gigabytes is rejected before it is built.
  EXPECT_EQ(ReasonOf(group(10'000, {.payload = true}).status()), Reason::kResponseTooLarge);
  EXPECT_EQ(group(10'000, {})->groups.size(), 10'000u);
}

// A recommendation query normally averages its example vectors. Multivector examples may contain
// different numbers of vectors, so they are concatenated instead, with negative examples negated.
TEST(QueryPlanTest, MultivectorRecommendationConcatenatesExamples) {
  const VectorConfig config{
      .name = "", .dimension = 2, .metric = Metric::kDot, .kind = VectorKind::kMulti};
  QueryTree tree;
  tree.query = RecommendQuery{{QueryVector{{0, 1}}}, {QueryVector{{1, 0, 0, 1}}}};
  QueryNode node{.tree = &tree};
  ASSERT_TRUE(PlanSearch(config, &node).ok());
  EXPECT_THAT(node.search->vector, ElementsAre(0, 1, -1, 0, 0, -1));
}

// Two concatenated vectors of dimension 1 must not be mistaken for one of dimension 2.
TEST_F(QueryExecutionTest, RejectsMultivectorQueryForDenseVectorField) {
  CreateWithPoints(1);
  QueryTree tree = Nearest({});
  tree.query = NearestQuery{VectorList{{1, 0}, 2}};
  EXPECT_THAT(ErrorOf(tree), HasSubstr("the query has 2 vectors, but '' is not a multivector"));
}

TEST_F(QueryExecutionTest, FillsAllGroupsWhenOneGroupDominates) {
  for (const uint32_t shard_count : {1, 4}) {
    CreateWithPoints(shard_count);
    // 50 points of one group rank ahead of all other points.
    UpsertPoints near;
    for (uint64_t id = 100; id < 150; ++id) {
      near.points.push_back(MakePoint(id, {9, 0}));
      near.points.back().payload = R"({"tag":["near","a"]})";
    }
    ASSERT_TRUE(Write(std::move(near)).ok());
    GroupQuery query{Nearest({1, 0}, 4), *PayloadPath::Parse("tag"), 3};
    const auto result = Await<GroupsResult>(
        [&](auto done) { gateway_->QueryGroups(kName, query, {}, {}, std::move(done)); });
    ASSERT_TRUE(result.ok()) << result.status();
    ASSERT_EQ(result->groups.size(), 4u);
    EXPECT_EQ(result->groups[0].value, AggregationValue("near"));
    EXPECT_EQ(result->groups[1].value, AggregationValue("a"));
    for (const GroupsResult::Group& group : result->groups) {
      ASSERT_EQ(group.hits.size(), 3u);
      EXPECT_GE(group.hits[0].score, group.hits[2].score);
      EXPECT_EQ(group.hits[0].record.payload, "");
      if (!std::holds_alternative<std::string>(group.value)) continue;
      // The group's hits match those of a search filtered to that group.
      QueryTree group_query = Nearest({1, 0}, 3);
      group_query.filter = TagFilter(std::get<std::string>(group.value));
      EXPECT_EQ(group.hits[2].score, HitsOf(group_query).at(2).score);
    }
    ASSERT_TRUE(Await<bool>([&](auto done) {
                  gateway_->DropCollection(kName, kNoDeadline, std::move(done));
                }).ok());
  }
}

}  // namespace
}  // namespace vectron::gateway
