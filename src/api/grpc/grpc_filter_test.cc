#include "api/grpc/grpc_filter.h"

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "model/testing/json_filter.h"

namespace vectron::api {
namespace {

namespace v1 = ::vectron::v1;

StatusOr<FilterRef> ConvertFilter(const char* text) {
  v1::Filter message;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message)) << text;
  return ToFilter(message);
}

FilterRef FilterOf(const char* text) { return ConvertFilter(text).value(); }

std::string FilterErrorOf(const char* text) {
  return std::string(ConvertFilter(text).status().message());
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

}  // namespace
}  // namespace vectron::api
