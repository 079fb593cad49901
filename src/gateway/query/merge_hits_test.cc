#include <gtest/gtest.h>

#include <cmath>
#include <string>
#include <vector>

#include "gateway/query/formula.h"
#include "gateway/query/fusion.h"
#include "gateway/query/mmr.h"
#include "gateway/query/vector_math.h"
#include "model/testing/json_filter.h"

// Tests of reciprocal rank fusion (RRF), distribution-based score fusion (DBSF), score formulas,
// maximal marginal relevance (MMR), and arithmetic on the example vectors given in a query.

namespace vectron::gateway {
namespace {

ScoredRecord Hit(uint64_t id, float score, std::string payload = "") {
  return {{.id = PointId(id), .vectors = {}, .payload = std::move(payload)}, score};
}

std::vector<uint64_t> IdsOf(const std::vector<ScoredRecord>& hits) {
  std::vector<uint64_t> ids;
  for (const ScoredRecord& hit : hits) ids.push_back(hit.record.id.number());
  return ids;
}

using Ids = std::vector<uint64_t>;
using Op = Expression::Op;

TEST(FusionTest, RrfSumsReciprocalRanksAndBreaksTiesById) {
  const RankedHits first{{Hit(1, 9), Hit(2, 8), Hit(3, 7)}};
  const RankedHits second{{Hit(3, 0.5), Hit(4, 0.4)}};
  const auto fused = Fuse({}, {first, second});
  EXPECT_EQ(IdsOf(fused), (Ids{3, 1, 2, 4}));
  EXPECT_FLOAT_EQ(fused[0].score, 1.0F / 4 + 1.0F / 2);
  EXPECT_FLOAT_EQ(fused[3].score, 1.0F / 3);
  // A hit scores 1 / (rank / weight + 1), where the first hit of a list has rank 1.
  const auto weighted = Fuse({.weights = {1, 3}}, {first, second});
  EXPECT_EQ(IdsOf(weighted), (Ids{3, 4, 1, 2}));
  EXPECT_FLOAT_EQ(weighted[1].score, 1 / (2.0F / 3 + 1));
}

TEST(FusionTest, DbsfNormalizesScoresByDistribution) {
  const FusionQuery query{.kind = FusionQuery::Kind::kDbsf};
  // These scores are distances, so smaller is better.
  const RankedHits distances{{Hit(1, 10), Hit(2, 20), Hit(3, 30)}, true};
  const RankedHits similarities{{Hit(2, 0.3), Hit(1, 0.2), Hit(3, 0.1)}};
  const auto fused = Fuse(query, {distances, similarities});
  EXPECT_EQ(IdsOf(fused), (Ids{1, 2, 3}));
  EXPECT_NEAR(fused[0].score, 0.5 + 1.0 / 6 + 0.5, 1e-6);
  EXPECT_NEAR(fused[2].score, 1 - 2.0 / 6, 1e-6);
  // The standard deviation of a single score is zero, so that score is normalized to 0.5.
  EXPECT_EQ(Fuse(query, {{{Hit(1, 7)}}})[0].score, 0.5F);
}

Expression Term(Op op, std::vector<Expression> operands) {
  return {.op = op, .operands = std::move(operands)};
}
Expression Number(double value) { return {.constant = value}; }
Expression Field(std::string_view path) {
  return {.op = Op::kField, .path = *PayloadPath::Parse(path)};
}

// Evaluates `formula` for one point that has `payload`. The query has two prefetches (subqueries):
// the first returns the point with score 2, and the second returns nothing.
StatusOr<float> Score(Expression formula, std::string payload,
                      std::map<std::string, std::string> defaults = {}) {
  const FormulaQuery query{std::move(formula), std::move(defaults)};
  auto scored = ScoreByFormula(query, {{Hit(7, 2, std::move(payload))}, {}});
  if (!scored.ok()) return scored.status();
  return scored->at(0).score;
}

TEST(FormulaTest, EvaluatesScoresAndPayloadFields) {
  const Expression score{.op = Op::kScore};
  const Expression other{.op = Op::kScore, .prefetch = 1};
  EXPECT_EQ(*Score(Term(Op::kSum, {score, other, Field("a.b")}), R"({"a":{"b":[3]}})"), 5);
  EXPECT_EQ(*Score(Term(Op::kSum, {other, Field("a")}), R"({"a":null})",
                   {{"$score[1]", "10"}, {"a", "0.5"}}),
            10.5F);
  const Expression condition{
      .op = Op::kCondition,
      .condition = JsonFilter(R"({"must":[{"key":"tag","match":{"value":"new"}}]})")};
  EXPECT_EQ(*Score(Term(Op::kProduct, {score, condition}), R"({"tag":"new"})"), 2);
  EXPECT_EQ(*Score(Term(Op::kProduct, {score, condition}), R"({"tag":"old"})"), 0);
  const Expression time{.op = Op::kTimeField, .path = *PayloadPath::Parse("at")};
  EXPECT_EQ(*Score(time, R"({"at":"1970-01-02T00:00:00Z"})"), 86'400);
  const Expression distance{
      .op = Op::kGeoDistance, .path = *PayloadPath::Parse("p"), .origin = {0, 0}};
  EXPECT_NEAR(*Score(distance, R"({"p":{"lat":0,"lon":1}})"), 111'195, 10);
}

TEST(FormulaTest, DecayReachesMidpointAtScale) {
  for (const Op op : {Op::kLinearDecay, Op::kExponentialDecay, Op::kGaussDecay}) {
    Expression decay = Term(op, {Field("n"), Number(10)});
    decay.scale = 4;
    decay.midpoint = 0.25;
    EXPECT_FLOAT_EQ(*Score(decay, R"({"n":10})"), 1);
    EXPECT_FLOAT_EQ(*Score(decay, R"({"n":6})"), 0.25);
    EXPECT_LT(*Score(decay, R"({"n":18})"), 0.1);
  }
}

TEST(FormulaTest, ReportsEvaluationErrors) {
  const auto message = [](Expression formula, std::string payload) {
    return std::string(Score(std::move(formula), std::move(payload)).status().message());
  };
  EXPECT_EQ(message(Field("n"), "{}"),
            "the formula for point 7: field 'n' is missing and has no default");
  EXPECT_EQ(message(Field("n"), R"({"n":"x"})"),
            "the formula for point 7: field 'n' is not a number");
  EXPECT_EQ(message(Field("n"), R"({"n":[1,2]})"),
            "the formula for point 7: field 'n' has 2 values");
  Expression quotient = Term(Op::kQuotient, {Number(1), Field("n")});
  EXPECT_EQ(message(quotient, R"({"n":0})"),
            "the formula for point 7: 1 divided by 0 is not finite");
  quotient.constant = 3;  // The result to use when the divisor is 0.
  EXPECT_EQ(*Score(quotient, R"({"n":0})"), 3);
  EXPECT_EQ(message({.op = Op::kScore, .prefetch = 2}, "{}"),
            "the formula refers to $score[2], but there are only 2 prefetches");
  EXPECT_EQ(
      message({.op = Op::kCondition, .condition = JsonFilter(R"({"must":[{"has_vector":"a"}]})")},
              "{}"),
      "has_vector is not supported in a formula");
}

TEST(MmrTest, PrefersDiverseHits) {
  const VectorConfig config{.dimension = 2, .metric = Metric::kCosine};
  const auto hit = [](uint64_t id, float score, std::vector<float> values) {
    ScoredRecord record = Hit(id, score);
    record.record.vectors = {{.name = "", .values = std::move(values)}};
    return record;
  };
  // Point 2 is almost parallel to point 1, and point 3 is orthogonal to point 1.
  const std::vector<ScoredRecord> hits = {hit(1, 0.9F, {2, 0}), hit(2, 0.89F, {4, 0.1F}),
                                          hit(3, 0.5F, {0, 1})};
  EXPECT_EQ(IdsOf(RerankByMmr(hits, config, 0.5F, 2)), (Ids{1, 3}));
  EXPECT_EQ(IdsOf(RerankByMmr(hits, config, 0, 3)), (Ids{1, 2, 3}));
  EXPECT_EQ(RerankByMmr(hits, config, 0.5F, 2)[1].score, 0.5F);
}

TEST(ExampleVectorsTest, MultivectorSimilarityTakesTheBestMatchOfEachVector) {
  const VectorConfig config{.dimension = 2, .metric = Metric::kDot};
  const QueryVector two{{1, 0, 0, 1}};
  const QueryVector three{{5, 0, 0, 3, 1, 1}};
  EXPECT_EQ(Similarity(config, two, three), 5.0F + 3.0F);
  EXPECT_EQ(Similarity(config, three, two), 5.0F + 3.0F + 1.0F);
}

TEST(ExampleVectorsTest, SumsOnlyCompatibleVectors) {
  const QueryVector a{{1, 2}, {3, 5}};
  const QueryVector b{{10, 20}, {5, 9}};
  EXPECT_EQ(*WeightedSum({{a, 1}, {b, 0.5F}}), (QueryVector{{1, 7, 10}, {3, 5, 9}}));
  EXPECT_EQ(*WeightedSum({{{{1, 2}}, 2}, {{{1, 1}}, -1}}), (QueryVector{{1, 3}}));
  EXPECT_EQ(WeightedSum({{{{1, 2}}, 1}, {{{1}}, 1}}).status().message(),
            "the examples have different dimensions: 2 and 1");
  EXPECT_FALSE(WeightedSum({{a, 1}, {{{1, 2}}, 1}}).ok());
  EXPECT_EQ(WeightedSum({{{{1}, {3, 5, 9}}, 1}}).status().message(),
            "an example has 3 indices and 1 values");
}

TEST(ExampleVectorsTest, IdfFavorsRareIndices) {
  const AggregationResult counts{.point_count = 4, .counts = {{int64_t{3}, 3}, {int64_t{5}, 1}}};
  std::vector<float> values = {1, 2, 1};
  ApplyIdfWeights(counts, {3, 5, 9}, &values);
  EXPECT_FLOAT_EQ(values[0], std::log(1.5F / 3.5F + 1));
  EXPECT_FLOAT_EQ(values[1], 2 * std::log(3.5F / 1.5F + 1));
  EXPECT_FLOAT_EQ(values[2], std::log(4.5F / 0.5F + 1));
}

}  // namespace
}  // namespace vectron::gateway
