#include "model/text_source.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace vectron {
namespace {

std::string SourceText(const std::vector<std::string>& fields, const std::string& text_template,
                       std::string_view payload) {
  return TextSource::Make(fields, text_template).value().TextOf(payload).value();
}

TEST(TextSourceTest, SeparatesTheValuesThatExistByBlankLines) {
  EXPECT_EQ(SourceText({"a", "b", "c.d"}, "", R"({"c":{"d":"y"},"a":"x","b":null})"), "x\n\ny");
}

// Replicas of different releases must agree on these.
TEST(TextSourceTest, SpellsNumbersBooleansAndArrays) {
  EXPECT_EQ(
      SourceText({"a"}, "", R"({"a":[-1,2.50,18446744073709551615,true,"",{},[3],"\u00e9"]})"),
      "-1, 2.5, 18446744073709551615, true, é");
}

TEST(TextSourceTest, FillsTheTemplate) {
  EXPECT_EQ(SourceText({"a", "b"}, "{{{b}}} {a}{a}.", R"({"a":1,"b":"{a}"})"), "{{a}} 11.");
  EXPECT_EQ(SourceText({"a", "b"}, "{a}: {b}", R"({"b":"x"})"), ": x");
}

TEST(TextSourceTest, HasNoTextWithoutValues) {
  for (const std::string_view payload : {"", "{}", R"({"a":" \n"})", R"({"a":{"b":"x"}})"}) {
    EXPECT_EQ(SourceText({"a"}, "", payload), "");
    EXPECT_EQ(SourceText({"a"}, "Title: {a}", payload), "");
  }
}

TEST(TextSourceTest, RejectsInvalidTemplates) {
  std::string repeated;
  for (size_t i = 0; i <= kSourceFieldsMax; ++i) repeated += "{a}";
  for (const std::string& text :
       std::vector<std::string>{"a", "{a", "{a}}", "{}", "{b}", "\xff{a}", repeated})
    EXPECT_EQ(ReasonOf(TextSource::Make({"a"}, text).status()), Reason::kInvalidArgument) << text;
  EXPECT_FALSE(TextSource::Make({}, "{a}").ok());
}

}  // namespace
}  // namespace vectron
