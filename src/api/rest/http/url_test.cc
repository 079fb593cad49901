#include "api/rest/http/url.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace vectron::api::rest {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Pair;

std::vector<std::string> Segments(std::string_view target) {
  const auto parsed = ParseTarget(target);
  EXPECT_TRUE(parsed.ok()) << target << ": " << parsed.status();
  return parsed.ok() ? parsed->segments : std::vector<std::string>();
}

TEST(UrlTest, DecodesEscapesAfterSplitting) {
  EXPECT_THAT(Segments("/a%2Fb/c%3fd/+/%e6%9d%b1"), ElementsAre("a/b", "c?d", "+", "\xe6\x9d\xb1"));
  const auto target = ParseTarget("/?a+b=c%2Bd&e&&%26=%3D");
  ASSERT_TRUE(target.ok());
  EXPECT_THAT(target->query, ElementsAre(Pair("a b", "c+d"), Pair("e", ""), Pair("&", "=")));
}

TEST(UrlTest, IgnoresOnlyLeadingAndTrailingSlashes) {
  EXPECT_THAT(Segments("/"), IsEmpty());
  EXPECT_THAT(Segments("//"), IsEmpty());
  EXPECT_THAT(Segments("/a/b/"), ElementsAre("a", "b"));
  EXPECT_THAT(Segments("//a/b///?x"), ElementsAre("a", "b"));
  EXPECT_THAT(Segments("http://host:1//a"), ElementsAre("a"));
  EXPECT_THAT(Segments("/a//b"), ElementsAre("a", "", "b"));
}

TEST(UrlTest, RejectsInvalidUtf8) {
  for (const char* target : {"/k%E4se", "/?a=%ff", "/%ff?x", "/\xe4"}) {
    EXPECT_EQ(ReasonOf(ParseTarget(target).status()), Reason::kInvalidArgument) << target;
  }
}

}  // namespace
}  // namespace vectron::api::rest
