#include "model/payload/path.h"

#include <gtest/gtest.h>

namespace vectron {
namespace {

using Kind = PayloadPath::Step::Kind;

TEST(PayloadPathTest, ParsesKeysAndArraySteps) {
  const auto path = PayloadPath::Parse(R"(a[1][50].b-c[]."d[.]e")");
  ASSERT_TRUE(path.ok()) << path.status();
  const std::vector<PayloadPath::Step> expected = {
      {Kind::kKey, "a"},   {Kind::kElement, "", 1},   {Kind::kElement, "", 50},
      {Kind::kKey, "b-c"}, {Kind::kEveryElement, ""}, {Kind::kKey, "d[.]e"},
  };
  EXPECT_EQ(path->steps, expected);
}

TEST(PayloadPathTest, EquivalentPathsHaveSameCanonicalForm) {
  EXPECT_EQ(PayloadPath::Parse(R"("a"."b_2"[007])")->ToString(), "a.b_2[7]");
  for (const char* text : {"a", "k\xc3\xa4se.x", R"("my field".x)", R"("")", R"(a."b.c"[][0])"}) {
    EXPECT_EQ(PayloadPath::Parse(text)->ToString(), text);
  }
}

TEST(PayloadPathTest, ErrorsIncludeByteOffset) {
  const auto error = [](std::string_view text) {
    return std::string(PayloadPath::Parse(text).status().message());
  };
  EXPECT_EQ(error(""), "'' is not a valid payload path: expected a key at byte 0");
  EXPECT_EQ(error("a..b"), "'a..b' is not a valid payload path: expected a key at byte 2");
  EXPECT_EQ(error("[0]"), "'[0]' is not a valid payload path: expected a key at byte 0");
  EXPECT_EQ(error("a[x]"),
            "'a[x]' is not a valid payload path: expected a number or ']' at byte 2");
  EXPECT_EQ(error("a[1"), "'a[1' is not a valid payload path: expected ']' at byte 3");
  EXPECT_EQ(error("a[99999999999999999999]").substr(0, 5), "'a[99");
  EXPECT_TRUE(error(R"("a)").ends_with("expected the closing '\"' at byte 2"));
  EXPECT_TRUE(error(R"("a\"b")").ends_with("expected the closing '\"' at byte 2"));
  EXPECT_TRUE(error("my field").ends_with("around the key) at byte 2"));
  EXPECT_EQ(error("\xff"), "a payload path is not valid UTF-8");
  EXPECT_EQ(ReasonOf(PayloadPath::Parse(std::string(1'025, 'a')).status()), Reason::kLimitExceeded);
}

}  // namespace
}  // namespace vectron
