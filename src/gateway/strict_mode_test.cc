#include "gateway/strict_mode.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "model/testing/json_filter.h"

namespace vectron::gateway {
namespace {

using ::testing::HasSubstr;

class StrictModeTest : public ::testing::Test {
 protected:
  void SetMode(const std::string& text) {
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &info_.attributes.strict_mode));
  }
  template <typename Check>
  std::string ErrorMessage(const Check& check, const RequestOptions& options = {}) const {
    return std::string(EnforceStrictMode(info_, options, check).message());
  }
  std::string FilterError(const std::string& filter) const {
    return ErrorMessage(
        [&](const StrictModeChecker& strict) { return strict.CheckCount(JsonFilter(filter)); });
  }

  cluster::CollectionInfo info_;
};

TEST_F(StrictModeTest, LimitsApplyOnlyWhenEnabledAndOnlyToClientRequests) {
  const auto search = [](const StrictModeChecker& strict) {
    // `k` includes the offset, so this query has a limit of 5.
    SearchQuery query{.k = 15, .offset = 10};
    query.params.set_ef(9);
    query.params.set_exact(true);
    return strict.CheckSearches({query});
  };
  EXPECT_EQ(ErrorMessage(search), "");
  SetMode("max_query_limit: 4");
  EXPECT_EQ(ErrorMessage(search), "");
  SetMode("enabled: true max_query_limit: 5");
  EXPECT_EQ(ErrorMessage(search), "") << "the offset does not count toward the limit";
  SetMode("enabled: true max_query_limit: 4");
  EXPECT_THAT(ErrorMessage(search), HasSubstr("Limit exceeded 5 > 4 for \"limit\""));
  EXPECT_EQ(ErrorMessage(search, {.origin = RequestOptions::Origin::kInternalRead}), "")
      << "the internal subrequests of a query are exempt";
  SetMode("enabled: true search_max_hnsw_ef: 8");
  EXPECT_THAT(ErrorMessage(search), HasSubstr("hnsw_ef"));
  SetMode("enabled: true search_allow_exact: false");
  EXPECT_THAT(ErrorMessage(search), HasSubstr("Exact search disabled"));
  SetMode("enabled: true max_timeout: 2");
  EXPECT_EQ(ErrorMessage(search), "") << "the client specified no timeout";
  EXPECT_THAT(ErrorMessage(search, {.timeout_s = 3}), HasSubstr("timeout"));
}

TEST_F(StrictModeTest, FiltersRequireSuitableIndex) {
  SetMode("enabled: true unindexed_filtering_retrieve: false");
  const std::string equals = R"({"must":{"key":"n","match":{"value":1}}})";
  const std::string ranges = R"({"must_not":{"should":{"key":"n","range":{"lt":1}}}})";
  EXPECT_THAT(FilterError(equals), HasSubstr("\"n\""));
  info_.payload_schema["n"] = {.type = PayloadType::kInteger, .lookup = false};
  EXPECT_THAT(FilterError(equals), HasSubstr("\"n\""));
  EXPECT_EQ(FilterError(ranges), "");
  info_.payload_schema["n"] = {.type = PayloadType::kKeyword};
  EXPECT_THAT(FilterError(ranges), HasSubstr("\"n\""));
  const std::string nested = R"({"must":{"nested":{"key":"a","filter":{"must":)"
                             R"({"key":"b","match":{"value":"x"}}}}}})";
  EXPECT_THAT(FilterError(nested), HasSubstr("a[].b"));
  info_.payload_schema["a[].b"] = {.type = PayloadType::kKeyword};
  EXPECT_EQ(FilterError(nested), "");
  EXPECT_EQ(FilterError(R"({"must":{"has_id":[1]}})"), "");
}

TEST_F(StrictModeTest, LimitsConditionCountAndSize) {
  const std::string filter = R"({"must":[{"key":"n","match":{"any":[1,2,3]}},{"has_id":[1]}]})";
  SetMode("enabled: true filter_max_conditions: 2 condition_max_size: 3");
  EXPECT_EQ(FilterError(filter), "");
  SetMode("enabled: true filter_max_conditions: 1");
  EXPECT_THAT(FilterError(filter), HasSubstr("condition limit reached (2 > 1)"));
  SetMode("enabled: true condition_max_size: 2");
  EXPECT_THAT(FilterError(filter), HasSubstr("size limit reached (3 > 2)"));
}

}  // namespace
}  // namespace vectron::gateway
