#include "model/payload/filter_ref.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "model/payload/filter.h"
#include "model/testing/json_filter.h"
#include "vectron/model/filter.pb.h"

namespace vectron {
namespace {

TEST(FilterRefTest, CombinesFilters) {
  const FilterRef with_ids = HasIdFilter({PointId(1), PointId("a\"b")});
  EXPECT_TRUE(AllOf(FilterRef(), FilterRef()).empty());
  EXPECT_EQ(AllOf(FilterRef(), with_ids), with_ids);
  EXPECT_EQ(AllOf(with_ids, JsonFilter(R"({"must":{"has_id":[1,"a\"b"]}})")), with_ids);
  EXPECT_EQ(AllOf(with_ids, ExcludeIdsFilter({PointId(2)})),
            JsonFilter(R"({"must":[{"must":{"has_id":[1,"a\"b"]}},{"must_not":{"has_id":[2]}}]})"));
  EXPECT_EQ(AllOf(HasVectorFilter("v"), NonEmptyFieldFilter("a")),
            JsonFilter(R"({"must":[{"must":{"has_vector":"v"}},)"
                       R"({"must_not":{"is_empty":{"key":"a"}}}]})"));
  EXPECT_EQ(ValueNotInFilter("a", {std::string("x"), int64_t{-1}, UINT64_MAX}),
            JsonFilter(R"({"must":{"key":"a","match":{"except":["x",-1,18446744073709551615]}}})"));
}

TEST(FilterRefTest, MatchAllIsNotEmpty) {
  EXPECT_TRUE(FilterRef::Of(model::Filter()).empty());
  EXPECT_FALSE(MatchAll().empty());
  EXPECT_TRUE(*Matches(*CompileFilter(MatchAll()), {}));
}

TEST(FilterRefTest, CompilingRejectsMalformedMessagesFromPeers) {
  const std::pair<const char*, const char*> cases[] = {
      {"must {}", "a condition of the filter is empty"},
      {"must { field { is_null: true } }", "filter.must[0].key"},
      {"must { field { path: 'a' predicates {} } }", "has no predicate"},
      {"must { field { path: 'a' predicates { text { kind: 9 } } } }", "unknown text match kind"},
      {"must { field { path: 'a' predicates { range { gt {} } } } }", "gt: expected a number"},
      {"must { field { path: 'a' predicates { geo_polygon { exterior {} } } } }", "at least 4"},
      {"must { field { path: 'a' values_count { lt { number: 1.5 } } } }", "non-negative integer"},
      {"must { has_id { texts: '' } }", "filter.must[0].has_id"},
      {"must { slice {} }", "the 'total' is 0"},
      {"must { nested_path: 'a' has_vector: '' }", "'filter' is missing"},
      {"must { filter { options {} } }", "only the outermost filter"},
      {"options { text_fields { path: 'a' analysis { tokenizer: 99 } } }", "text_analysis.a"},
  };
  for (const auto& [text, error] : cases) {
    model::Filter message;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message)) << text;
    EXPECT_THAT(std::string(CompileFilter(FilterRef::Of(message)).status().message()),
                ::testing::HasSubstr(error));
  }
}

TEST(FilterRefTest, AllOfMergesTheClausesOfOperandsThatAreTooDeepToNest) {
  // Returns a filter of the maximum depth that matches the points that have `field`. This holds for
  // the clause "must_not" too, because kFilterDepthMax is even and the added negations cancel out.
  const auto deepest = [](const std::string& clause, const std::string& field) {
    std::string json = R"({"must_not":{"is_empty":{"key":")" + field + R"("}}})";
    for (size_t i = 0; i < kFilterDepthMax; ++i) json = "{\"" + clause + "\":[" + json + "]}";
    return JsonFilter(json);
  };
  const FilterRef tenant = NonEmptyFieldFilter("t");
  const FilterRef all = AllOf(tenant, AllOf({deepest("should", "a"), deepest("must", "b"),
                                             deepest("must_not", "c"), NonEmptyFieldFilter("d")}));
  EXPECT_EQ(FilterRef::Of(all.message().must(0).filter()), tenant);
  const StatusOr<Filter> filter = CompileFilter(all);
  ASSERT_TRUE(filter.ok()) << filter.status();
  const std::string complete = R"({"t":1,"a":1,"b":1,"c":1,"d":1})";
  EXPECT_TRUE(*Matches(*filter, {.payload = complete}));
  for (const char field : std::string("tabcd")) {
    std::string payload = complete;
    payload[payload.find(field)] = 'x';
    EXPECT_FALSE(*Matches(*filter, {.payload = payload})) << field;
  }
  // Merging two "should" clauses would turn AND into OR. AllOf must nest one of these operands
  // instead, which exceeds the depth limit.
  EXPECT_EQ(ReasonOf(CompileFilter(AllOf(deepest("should", "a"), deepest("should", "b"))).status()),
            Reason::kLimitExceeded);
}

TEST(FilterRefTest, LimitsApplyToCombinedFilters) {
  FilterRef deep = MatchAll();
  for (size_t i = 1; i < kFilterDepthMax; ++i) deep = AllOf(deep, HasVectorFilter("v"));
  EXPECT_TRUE(CompileFilter(deep).ok());
  model::Filter deeper;
  *deeper.add_should()->mutable_filter() = deep.message();
  EXPECT_EQ(ReasonOf(CompileFilter(FilterRef::Of(deeper)).status()), Reason::kLimitExceeded);
  model::Filter wide;
  for (size_t i = 0; i <= kFilterConditionsMax; ++i) wide.add_should()->set_has_vector("v");
  EXPECT_EQ(ReasonOf(CompileFilter(FilterRef::Of(wide)).status()), Reason::kLimitExceeded);
}

}  // namespace
}  // namespace vectron
