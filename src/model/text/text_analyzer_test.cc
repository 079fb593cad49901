#include "model/text/text_analyzer.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <thread>

#include "model/text/analysis_json.h"
#include "model/text/stopwords.h"

namespace vectron {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using enum TextAnalyzer::Role;

std::vector<std::string> StoredTokens(const TextAnalysis& analysis, std::string_view text) {
  return TextAnalyzer(analysis).Tokens(text, kDocument);
}
std::vector<std::string> QueryTokens(const TextAnalysis& analysis, std::string_view text) {
  return TextAnalyzer(analysis).Tokens(text, kQuery);
}

TEST(TextAnalyzerTest, WordsAreRunsOfLettersAndDigitsInAnyScript) {
  EXPECT_THAT(StoredTokens({}, "Hello, World! It's 2-3_x"),
              ElementsAre("hello", "world", "it", "s", "2", "3", "x"));
  EXPECT_THAT(StoredTokens({}, "Привет, МИР! ΟΔΟΣ"), ElementsAre("привет", "мир", "οδος"));
  EXPECT_THAT(StoredTokens({}, "हिन्दी में"), ElementsAre("हिन्दी", "में"));
  EXPECT_THAT(StoredTokens({}, " ,.! "), IsEmpty());
  EXPECT_THAT(StoredTokens({}, ""), IsEmpty());
  EXPECT_THAT(StoredTokens({.lowercase = false}, "Hello World"), ElementsAre("Hello", "World"));
  EXPECT_THAT(StoredTokens({.tokenizer = Tokenizer::kWhitespace}, "C++ is\u00a0not\tC#"),
              ElementsAre("c++", "is", "not", "c#"));
}

TEST(TextAnalyzerTest, NormalizesAndFoldsAccents) {
  EXPECT_EQ(StoredTokens({}, "Cafe\u0301"), StoredTokens({}, "caf\u00e9"));
  EXPECT_THAT(StoredTokens({.ascii_folding = true}, "ação Café Über Łódź Ærø Straße"),
              ElementsAre("acao", "cafe", "uber", "lodz", "aero", "strasse"));
  // Only Latin letters are folded. Cyrillic й is a letter of its own, not an accented и.
  EXPECT_THAT(StoredTokens({.ascii_folding = true}, "Йод"), ElementsAre("йод"));
}

// Write conditions analyze text while they hold up a shard's log, so no text may take long.
TEST(TextAnalyzerTest, SkipsStepsThatWouldTakeQuadraticTime) {
  std::string marks = "x";
  for (int i = 0; i < 29; ++i) marks += "\u0301";
  // NFC sorts U+0316 before U+0301, but only among 30 marks.
  EXPECT_THAT(StoredTokens({}, marks + "\u0316"), ElementsAre("x\u0316" + marks.substr(1)));
  EXPECT_THAT(StoredTokens({}, marks + "\u0301\u0316 e\u0301"),
              ElementsAre(marks + "\u0301\u0316", "\u00e9"));
  const std::string word = std::string(300, 'a') + "ing";
  EXPECT_THAT(StoredTokens({.stemmer = "english"}, word + " running"), ElementsAre(word, "run"));
}

TEST(TextAnalyzerTest, InvalidUtf8SeparatesWords) {
  EXPECT_THAT(StoredTokens({},
                           "a\xff"
                           "b\xc3"),
              ElementsAre("a", "b"));
}

TEST(TextAnalyzerTest, RemovesStopWords) {
  const TextAnalysis english{.stopword_languages = {"english"}, .stopwords = {"Quick", "fox"}};
  EXPECT_THAT(StoredTokens(english, "The QUICK brown fox jumps over the lazy dog; you'll see"),
              ElementsAre("brown", "jumps", "lazy", "dog", "see"));
  // Stop words are case-sensitive only if lowercasing is disabled.
  const TextAnalysis exact{.lowercase = false, .stopwords = {"the", "The", "LAZY"}};
  EXPECT_THAT(StoredTokens(exact, "The the lazy LAZY dog"), ElementsAre("lazy", "dog"));
  const TextAnalysis folded{.ascii_folding = true, .stopword_languages = {"french"}};
  EXPECT_THAT(StoredTokens(folded, "à l'école"), ElementsAre("ecole"));
}

TEST(TextAnalyzerTest, AllSupportedLanguagesAreAvailable) {
  const char* const with_stopwords[] = {
      "arabic",   "azerbaijani", "basque",   "bengali",   "catalan",    "chinese",
      "danish",   "dutch",       "english",  "finnish",   "french",     "german",
      "greek",    "hebrew",      "hinglish", "hungarian", "indonesian", "italian",
      "japanese", "kazakh",      "nepali",   "norwegian", "portuguese", "romanian",
      "russian",  "slovene",     "spanish",  "swedish",   "tajik",      "turkish"};
  for (const std::string language : with_stopwords) {
    TextAnalysis analysis{.stopword_languages = {language}};
    ASSERT_TRUE(NormalizeTextAnalysis(&analysis).ok()) << language;
    EXPECT_GT(StopwordsOf(language).size(), 200u) << language;
    EXPECT_THAT(StoredTokens(analysis, StopwordsOf(language)), IsEmpty()) << language;
  }
  const char* const with_stemmer[] = {"arabic",  "armenian",  "danish",     "dutch",    "english",
                                      "finnish", "french",    "german",     "greek",    "hungarian",
                                      "italian", "norwegian", "portuguese", "romanian", "russian",
                                      "spanish", "swedish",   "tamil",      "turkish"};
  for (const std::string language : with_stemmer) {
    TextAnalysis analysis{.stemmer = language};
    ASSERT_TRUE(NormalizeTextAnalysis(&analysis).ok()) << language;
    EXPECT_THAT(StoredTokens(analysis, "x 1"), ElementsAre("x", "1")) << language;
  }
}

TEST(TextAnalyzerTest, StemsByLanguage) {
  EXPECT_THAT(StoredTokens({.stemmer = "english"}, "Interesting relational databases"),
              ElementsAre("interest", "relat", "databas"));
  EXPECT_THAT(StoredTokens({.stemmer = "german"}, "Häuser Haus"), ElementsAre("haus", "haus"));
  EXPECT_THAT(StoredTokens({.stemmer = "none"}, "databases"), ElementsAre("databases"));
}

TEST(TextAnalyzerTest, LengthLimitsCountCharactersAfterStemming) {
  const TextAnalysis analysis{.min_token_len = 2, .max_token_len = 4};
  EXPECT_THAT(StoredTokens(analysis, "ж жж жжжж жжжжж"), ElementsAre("жж", "жжжж"));
  EXPECT_THAT(StoredTokens({.max_token_len = 4, .stemmer = "english"}, "cats running"),
              ElementsAre("cat", "run"));
}

TEST(TextAnalyzerTest, PrefixTokenizerStoresAllPrefixesButQueriesOnlyTheLongest) {
  const TextAnalysis analysis{
      .tokenizer = Tokenizer::kPrefix, .min_token_len = 2, .max_token_len = 4};
  EXPECT_THAT(StoredTokens(analysis, "Hello, мир! a"),
              ElementsAre("he", "hel", "hell", "ми", "мир"));
  EXPECT_THAT(QueryTokens(analysis, "Hello, мир! a"), ElementsAre("hell", "мир"));
  // A query keeps stop words, because "the" may be the start of "theory".
  const TextAnalysis english{.tokenizer = Tokenizer::kPrefix, .stopword_languages = {"english"}};
  EXPECT_THAT(StoredTokens(english, "the"), IsEmpty());
  EXPECT_THAT(QueryTokens(english, "the"), ElementsAre("the"));
  // A very long word yields a bounded number of prefixes.
  EXPECT_EQ(StoredTokens({.tokenizer = Tokenizer::kPrefix}, std::string(100'000, 'x')).size(),
            TextAnalyzer::kPrefixLenMax);
}

TEST(TextAnalyzerTest, SegmentsScriptsWithoutSpaces) {
  const TextAnalysis analysis{.tokenizer = Tokenizer::kMultilingual};
  EXPECT_THAT(QueryTokens(analysis, "本日の日付は"), ElementsAre("本日", "の", "日付", "は"));
  EXPECT_THAT(QueryTokens(analysis, "北京大学的学生"), ElementsAre("北京", "大学", "的", "学生"));
  EXPECT_THAT(QueryTokens(analysis, "สวัสดีครับ"), ElementsAre("สวัสดี", "ครับ"));
  EXPECT_THAT(StoredTokens(analysis, "L'avion, 한국어 텍스트"),
              ElementsAre("l", "avion", "한국어", "텍스트"));
  // In stored text, a one-character word (的) also forms a bigram with each adjacent character.
  EXPECT_THAT(StoredTokens(analysis, "北京大学的学生"),
              ElementsAre("北京", "大学", "的", "学生", "学的", "的学"));
  // The default tokenizer treats the text as one word.
  EXPECT_THAT(StoredTokens({}, "本日の日付は"), ElementsAre("本日の日付は"));
}

TEST(TextAnalyzerTest, SplitsKoreanWordsOnlyWhereTheScriptChanges) {
  const TextAnalysis analysis{.tokenizer = Tokenizer::kMultilingual};
  EXPECT_THAT(StoredTokens(analysis, "학교에서 API를"),
              ElementsAre("학교에서", "api를", "api", "를"));
  EXPECT_THAT(QueryTokens(analysis, "학교에서 API를"), ElementsAre("학교에서", "api를"));
  const TextAnalyzer min_length_two({.tokenizer = Tokenizer::kMultilingual, .min_token_len = 2});
  EXPECT_THAT(min_length_two.Tokens("3월", kDocument), ElementsAre("3월"));
  EXPECT_THAT(min_length_two.Tokens("3월", kPhrase), ElementsAre("월"));
}

TEST(TextAnalyzerTest, IsThreadSafe) {
  const TextAnalyzer analyzer({.tokenizer = Tokenizer::kMultilingual, .stemmer = "english"});
  std::vector<std::thread> threads;
  for (int i = 0; i < 4; ++i) {
    threads.emplace_back([&] {
      for (int k = 0; k < 200; ++k) {
        ASSERT_THAT(analyzer.Tokens("running 本日の", kQuery), ElementsAre("run", "本日", "の"));
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
}

TEST(TextAnalyzerTest, OptionsRoundTripThroughJson) {
  TextAnalysis analysis{.tokenizer = Tokenizer::kPrefix,
                        .min_token_len = 2,
                        .max_token_len = 5,
                        .lowercase = false,
                        .ascii_folding = true,
                        .phrase_matching = true,
                        .stopword_languages = {"english", "german"},
                        .stopwords = {"\"", "x"},
                        .stemmer = "french"};
  for (const char* const stemmer : {"french", "none"}) {
    analysis.stemmer = stemmer;
    std::string json = "{";
    AppendTextOptions(analysis, &json);
    json.push_back('}');
    simdjson::dom::parser parser;
    TextAnalysis parsed;
    for (const auto member : simdjson::dom::object(parser.parse(json))) {
      ASSERT_TRUE(SetTextOption(member.key, member.value, &parsed).ok()) << json;
    }
    EXPECT_EQ(parsed, analysis) << json;
  }
}

}  // namespace
}  // namespace vectron
