#include "model/text/highlight.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "model/text/text_analyzer.h"
#include "model/text/unicode.h"

namespace vectron {
namespace {

using ::testing::ElementsAre;

// Returns the passages with their matches in brackets.
std::vector<std::string> MarkedPassages(std::string_view text, std::string_view query,
                                        const HighlightOptions& options = {},
                                        Tokenizer tokenizer = Tokenizer::kAuto) {
  const TextAnalyzer analyzer({.tokenizer = tokenizer, .scoring = true});
  StringMap<float> weights;
  for (const auto& token : analyzer.Tokens(query, TextAnalyzer::Role::kRanking)) weights[token] = 1;
  const auto highlights = FindHighlights(text, analyzer, weights, options);
  std::vector<std::string> passages;
  for (const Highlight& highlight : highlights.value()) {
    EXPECT_LE(CountCharacters(highlight.text), options.length);
    std::string& marked = passages.emplace_back(highlight.text);
    for (auto match = highlight.matches.rbegin(); match != highlight.matches.rend(); ++match) {
      marked.insert(FirstCharacters(marked, match->second).size(), "]");
      marked.insert(FirstCharacters(marked, match->first).size(), "[");
    }
  }
  return passages;
}

TEST(HighlightTest, MarksTheOriginalText) {
  EXPECT_THAT(MarkedPassages("😀 Cafe\u0301s call getUserName", "cafe user"),
              ElementsAre("😀 [Cafe\u0301s] call get[User]Name"));
  EXPECT_THAT(MarkedPassages("向量数据库支持ＡＰＩ", "数据库 api"),
              ElementsAre("向量[数据库]支持[ＡＰＩ]"));
  EXPECT_THAT(MarkedPassages("Cafe\u0301, 東京の天気", "café 天気", {}, Tokenizer::kMultilingual),
              ElementsAre("[Cafe\u0301], 東京の[天気]"));
  EXPECT_THAT(MarkedPassages("nothing", "else"), ElementsAre());
}

TEST(HighlightTest, PrefersPassagesWithDistinctTerms) {
  const std::string_view text =
      "Raft raft raft. Much later comes something else. The leader of a raft group sends "
      "heartbeats to all of its followers.";
  EXPECT_THAT(MarkedPassages(text, "raft leader", {.length = 40, .count = 3}),
              ElementsAre("The [leader] of a [raft] group sends",
                          "[Raft] [raft] [raft]. Much later comes"));
  EXPECT_THAT(MarkedPassages(text, "heartbeats", {.length = 5}), ElementsAre("[heart]"));
}

}  // namespace
}  // namespace vectron
