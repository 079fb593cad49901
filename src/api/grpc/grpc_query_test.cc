#include "api/grpc/grpc_query.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "api/grpc/grpc_filter.h"
#include "model/testing/json_filter.h"

namespace vectron::api {
namespace {

namespace v1 = ::vectron::v1;

template <typename Message>
Message Parse(const char* text) {
  Message message;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message)) << text;
  return message;
}

FilterRef FilterOf(const char* text) { return ToFilter(Parse<v1::Filter>(text)).value(); }

std::string FilterErrorOf(const char* text) {
  return std::string(ToFilter(Parse<v1::Filter>(text)).status().message());
}

TEST(GrpcFilterTest, ConvertsToTheSameMessageAsJson) {
  EXPECT_EQ(FilterOf(""), FilterRef());
  EXPECT_EQ(FilterOf("must { field { path: 'a.b' any_of { strings: 'x\"' integers: 3 } } }"),
            JsonFilter(R"({"must":[{"key":"a.b","match":{"any":["x\"",3]}}]})"));
  EXPECT_EQ(FilterOf("must_not { field { path: 'a' any_of { boolean: false } } }"),
            JsonFilter(R"({"must_not":[{"key":"a","match":{"value":false}}]})"));
  EXPECT_EQ(FilterOf("should { has_id { ids { number: 7 } ids { text: 'a' } } }"),
            JsonFilter(R"({"should":[{"has_id":[7,"a"]}]})"));
  EXPECT_EQ(
      FilterOf("min_should_count: 1 min_should { field { path: 'a' is_empty: true } }"),
      JsonFilter(R"({"min_should":{"min_count":1,"conditions":[{"key":"a","is_empty":true}]}})"));
  EXPECT_EQ(
      FilterOf("must { nested { path: 'a' filter { must { field { path: 'b' is_null: true } } "
               "} } } must { has_vector: 'v' }"),
      JsonFilter(
          R"({"must":[{"nested":{"key":"a","filter":{"must":[{"key":"b","is_null":true}]}}},)"
          R"({"has_vector":"v"}]})"));
  EXPECT_EQ(FilterOf("must { field { path: 'a' time_range { gte: '2023-02-08' } } }"),
            JsonFilter(R"({"must":[{"key":"a","range":{"gte":"2023-02-08"}}]})"));
  EXPECT_EQ(
      FilterOf("must { field { path: 'a' geo_circle { center { lat: 1 lon: 2 } "
               "radius_m: 3 } } }"),
      JsonFilter(R"({"must":[{"key":"a","geo_radius":{"center":{"lat":1,"lon":2},"radius":3}}]})"));
  EXPECT_EQ(FilterOf("must { field { path: 'a' unsigned_range { lt: 18446744073709551615 } } }"),
            JsonFilter(R"({"must":[{"key":"a","range":{"lt":18446744073709551615}}]})"));
  EXPECT_EQ(
      FilterOf("must { field { path: 'a' text { text: 'b' kind: TEXT_MATCH_KIND_PREFIX } } }"),
      JsonFilter(R"({"must":[{"key":"a","match":{"prefix":"b"}}]})"));
}

TEST(GrpcFilterTest, RejectsMalformedConditions) {
  EXPECT_EQ(FilterErrorOf("must {}"), "a condition of the filter is empty");
  EXPECT_EQ(FilterErrorOf("must { field { path: 'a' } }"), "the condition on 'a' has no predicate");
  EXPECT_EQ(FilterErrorOf("must { field { path: 'a' none_of { boolean: true } } }"),
            "a boolean is allowed only as the sole value of any_of");
  // A non-finite bound must be rejected. If it were ignored, the filter would match more points.
  EXPECT_EQ(FilterErrorOf("must { field { path: 'a' range { gte: nan lt: 5 } } }"),
            "the condition on 'a' has a non-finite bound: nan");
  EXPECT_EQ(FilterErrorOf("must { field { path: 'a' range { gt: inf } } }"),
            "the condition on 'a' has a non-finite bound: inf");
  EXPECT_EQ(FilterErrorOf("must { field { path: 'a' time_range {} } }"),
            "the time range of the condition on 'a' is empty");
  EXPECT_EQ(FilterErrorOf("should { slice { total: 0 } }"),
            "filter.should[0].slice: the 'total' is 0, it must be at least 1");
}

TEST(GrpcQueryTest, ConvertsHybridQuery) {
  const auto tree = ToQueryTree(Parse<v1::QueryTree>(R"(
      prefetch { nearest { vector { vector { values: 1 values: 2 } } } limit: 50 }
      prefetch { vector_name: "words" limit: 40
                 nearest { vector { vector { values: 1 indices: 9 } } } }
      fusion { kind: KIND_RRF weights: 3 weights: 1 }
      filter { must { has_id { ids { number: 4 } } } }
      score_threshold: 0.5)"));
  ASSERT_TRUE(tree.ok()) << tree.status();
  EXPECT_EQ(tree->limit, 10u);
  EXPECT_EQ(tree->params.score_threshold(), 0.5F);
  EXPECT_EQ(tree->filter, HasIdFilter({PointId(4)}));
  const auto& fusion = std::get<gateway::FusionQuery>(tree->query);
  EXPECT_EQ(fusion.kind, gateway::FusionQuery::Kind::kRrf);
  EXPECT_EQ(fusion.weights, (std::vector<float>{3, 1}));
  ASSERT_EQ(tree->prefetches.size(), 2u);
  EXPECT_EQ(tree->prefetches[0].limit, 50u);
  const auto& sparse = std::get<gateway::NearestQuery>(tree->prefetches[1].query);
  EXPECT_EQ(std::get<QueryVector>(sparse.vector), (QueryVector{{1}, {9}}));
}

TEST(GrpcQueryTest, ConvertsFormula) {
  const auto tree = ToQueryTree(Parse<v1::QueryTree>(R"(formula { formula { sum {
      terms { score: 0 }
      terms { quotient { dividend { constant: 2 } divisor { field: "a.b" } by_zero: 5 } }
      terms { decay { kind: KIND_GAUSS value { time_field: "t" } scale: 86400 } }
      terms { condition { has_vector: "v" } } } } })"));
  ASSERT_TRUE(tree.ok()) << tree.status();
  const gateway::Expression& sum = std::get<gateway::FormulaQuery>(tree->query).formula;
  ASSERT_EQ(sum.op, gateway::Expression::Op::kSum);
  ASSERT_EQ(sum.operands.size(), 4u);
  EXPECT_EQ(sum.operands[0].op, gateway::Expression::Op::kScore);
  EXPECT_EQ(sum.operands[1].constant, 5);
  EXPECT_EQ(sum.operands[1].operands[1].path.ToString(), "a.b");
  EXPECT_EQ(sum.operands[2].op, gateway::Expression::Op::kGaussDecay);
  EXPECT_EQ(sum.operands[2].scale, 86'400);
  EXPECT_EQ(sum.operands[3].condition, HasVectorFilter("v"));
}

TEST(GrpcQueryTest, RejectsEmptyQueries) {
  const auto error_of = [](const char* text) {
    return std::string(ToQueryTree(Parse<v1::QueryTree>(text)).status().message());
  };
  EXPECT_EQ(error_of("nearest {}"), "the query vector is missing: give a vector or a point id");
  EXPECT_EQ(error_of("fusion {}"), "the fusion kind is missing: use KIND_RRF or KIND_DBSF");
  EXPECT_EQ(error_of("formula { formula { negation {} } }"),
            "an expression of the formula is empty");
}

}  // namespace
}  // namespace vectron::api
