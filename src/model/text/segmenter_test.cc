#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "model/text/text_analyzer.h"

namespace vectron {
namespace {

using ::testing::ElementsAre;
using TextUse = TextAnalyzer::Role;

const TextAnalysis kAutoAnalysis = {.tokenizer = Tokenizer::kAuto, .scoring = true};

// Whether the text has all tokens that a filter for `query` requires.
bool FilterFinds(std::string_view query, std::string_view text,
                 const TextAnalysis& analysis = kAutoAnalysis) {
  const TextAnalyzer analyzer(analysis);
  const auto stored = analyzer.Tokens(text, TextUse::kDocument);
  const auto required = analyzer.Tokens(query, TextUse::kQuery);
  return !required.empty() && std::all_of(required.begin(), required.end(), [&](const auto& token) {
    return std::count(stored.begin(), stored.end(), token) > 0;
  });
}

// The total weight of the query's terms that the text has.
float MatchedWeight(std::string_view query, std::string_view text,
                    const TextAnalysis& analysis = kAutoAnalysis) {
  const TextAnalyzer analyzer(analysis);
  const auto stored = analyzer.Tokens(text, TextUse::kDocument);
  float sum = 0;
  analyzer.ForEachTerm(query, TextUse::kRanking, [&](const TextAnalyzer::Term& term) {
    if (std::count(stored.begin(), stored.end(), term.text) > 0) sum += term.weight;
  });
  return sum;
}

TEST(AutoTokenizerTest, FindsWordsInAnyScript) {
  const std::pair<const char*, const char*> matches[] = {
      {"数据库", "向量数据库支持全文检索"},
      {"redis", "使用Redis作为缓存"},
      {"猫", "我的猫很可爱"},
      {"天気", "東京の天気は晴れです"},
      {"アドレス", "メールアドレスを入力"},
      {"ガイド", "ｶﾞｲﾄﾞ"},
      {"api", "ＡＰＩ를 호출한다"},
      {"도서관", "도서관을 찾았다"},
      {"한글", "\u1112\u1161\u11ab\u1100\u1173\u11af"},
      {"ข้าว", "ฉันชอบกินข้าวผัด"},
      {"विद्यालय", "यह विद्यालय बड़ा है"},
      {"strasse", "Straße"},
      {"cafe", "Cafe\u0301s"},
      {"résumé", "my resume"},
      {"duong", "con đường"},
      {"οδος", "ΟΔΌΣ"},
      {"istanbul", "İSTANBUL"},
      {"ırmak", "IRMAK"},
      {"еж", "Ёж"},
      {"احمد", "أَحْمَد"},
      {"كتاب", "الکتاب"},
      {"שלום", "שָׁלוֹם"},
      {"2024", "٢٠٢٤"},
      {"office", "oﬃ\u00adce"},
      {"running", "runs"},
      {"user name", "getUserName()"},
      {"getUserName", "self.get_user_name()"},
      {"get_user_name", "GetUserName"},
      {"server", "HTTPServer"},
      {"github", "GitHub"},
      {"GitHub", "github"},
      {"wifi", "Wi-Fi"},
      {"sha", "sha256"},
      {"einstein", "Einstein¹"},
      {"expired token", "testThatTheUserCanLogInWithAnExpiredToken"},
      {"检索", "全文检\r\n  索"},
  };
  for (const auto& [query, text] : matches) {
    EXPECT_TRUE(FilterFinds(query, text)) << query << " in " << text;
    EXPECT_GT(MatchedWeight(query, text), 0) << query << " in " << text;
  }
}

TEST(AutoTokenizerTest, KeepsTheMarksThatDistinguishWords) {
  const std::pair<const char*, const char*> others[] = {
      {"мой", "мои"},     {"かき", "かぎ"},     {"ข้าว", "ขาว"},    {"कम", "काम"},
      {"数据", "数，据"}, {"数据", "数\n\n据"}, {"한글", "한\n글"}};
  for (const auto& [query, text] : others) EXPECT_FALSE(FilterFinds(query, text)) << query;
}

TEST(AutoTokenizerTest, ACloserMatchWeighsMore) {
  const char* const rows[][3] = {{"getUserName", "get_user_name", "get the name of a user"},
                                 {"get_user_name", "getUserName", "get the name of a user"},
                                 {"má", "má", "ma"},
                                 {"c++", "in C++", "in C"},
                                 {"1.21", "version 1.21", "21 times 1"},
                                 {"我的猫", "我的猫", "黑猫"},
                                 {"책을", "책을", "책이"}};
  for (const auto& [query, closer, other] : rows) {
    EXPECT_GT(MatchedWeight(query, closer), MatchedWeight(query, other)) << query;
    EXPECT_GT(MatchedWeight(query, other), 0) << query;
  }
  EXPECT_TRUE(FilterFinds("the who", "The Who"));
  EXPECT_EQ(MatchedWeight("who", "the WHO"), 0);
  EXPECT_EQ(MatchedWeight("WHO", "the WHO"), 1);
}

TEST(AutoTokenizerTest, PhrasesAndLengthsCountEachWordOnce) {
  const TextAnalyzer analyzer(kAutoAnalysis);
  const std::string_view text = "read-index getUsers 数据";
  EXPECT_THAT(analyzer.Tokens(text, TextUse::kPhrase),
              ElementsAre("read", "index", "getus", "数", "据"));
  EXPECT_EQ(analyzer.ForEachToken(text, TextUse::kDocument, [](std::string_view) {}), 5);
}

TEST(AutoTokenizerTest, OddInputGivesFewShortTokens) {
  const TextAnalyzer analyzer(kAutoAnalysis);
  EXPECT_THAT(analyzer.Tokens("a\xff\u0301_\u200c-\xc3", TextUse::kDocument), ElementsAre("a"));
  std::string blob;
  for (int i = 0; i < 1'000; ++i) blob += "a1";
  EXPECT_THAT(analyzer.Tokens(blob, TextUse::kDocument), ElementsAre(blob.substr(0, 128)));
}

TEST(AutoTokenizerTest, WithScoringFoldingOnlyAddsMatches) {
  const char* const rows[][3] = {{"spanish", "informaciones", "información"},
                                 {"spanish", "información", "informaciones"},
                                 {"french", "maïs", "du maïs"}};
  for (const Tokenizer tokenizer : {Tokenizer::kWord, Tokenizer::kAuto}) {
    for (const auto& [language, query, text] : rows) {
      const TextAnalysis analysis = {.tokenizer = tokenizer,
                                     .ascii_folding = true,
                                     .stopword_languages = {language},
                                     .stemmer = language,
                                     .scoring = true};
      EXPECT_TRUE(FilterFinds(query, text, analysis)) << query;
      EXPECT_GT(MatchedWeight(query, text, analysis), 0) << query;
      EXPECT_GT(MatchedWeight("informacion", "información", analysis), 0);
    }
  }
  // The conditions in the logs of release 1.0 must be replayed as they were first applied.
  EXPECT_FALSE(
      FilterFinds("informaciones", "información", {.ascii_folding = true, .stemmer = "spanish"}));
}

}  // namespace
}  // namespace vectron
