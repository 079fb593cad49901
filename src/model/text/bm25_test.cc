#include "model/text/bm25.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

namespace vectron {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Returns options without stop words or stemming.
Bm25Options PlainOptions() { return {.avg_len = 5, .text = {}}; }

Bm25Embedding Embed(std::string_view text, const Bm25Options& options, TextRole role) {
  const auto embedding = EmbedBm25(text, options, role);
  EXPECT_TRUE(embedding.ok()) << embedding.status();
  return embedding.value_or(Bm25Embedding());
}
uint32_t IndexOf(std::string_view word) {
  return Embed(word, PlainOptions(), TextRole::kQuery).indices.at(0);
}

// A token's index in the sparse vector must be the same as in FastEmbed, Qdrant's embedding
// library: the absolute value of the token's MurmurHash3, read as a signed 32-bit integer. The
// hashes below are published MurmurHash3 test values.
TEST(Bm25Test, IndicesMatchFastembed) {
  EXPECT_EQ(IndexOf("hello"), 0x248bfa47u);
  EXPECT_EQ(IndexOf("test"), 0u - 0xba6bd213u);
  Bm25Options whitespace_options = PlainOptions();
  whitespace_options.text = {.tokenizer = Tokenizer::kWhitespace, .lowercase = false};
  const std::string_view text = "Hello,world!";
  EXPECT_EQ(Embed(text, whitespace_options, TextRole::kQuery).indices.size(), 1u);
}

TEST(Bm25Test, DocumentWeightsSaturateAndDependOnLength) {
  // In a text of average length, a term's weight is tf * (k1 + 1) / (k1 + tf). For "the", the term
  // frequency tf is 2, and k1 has its default value of 1.2.
  const Bm25Embedding embedding = Embed("the cat sat on the", PlainOptions(), TextRole::kDocument);
  ASSERT_EQ(embedding.indices.size(), 4u);
  EXPECT_TRUE(std::is_sorted(embedding.indices.begin(), embedding.indices.end()));
  const auto at = std::find(embedding.indices.begin(), embedding.indices.end(), IndexOf("the"));
  ASSERT_NE(at, embedding.indices.end());
  EXPECT_FLOAT_EQ(embedding.values[at - embedding.indices.begin()], 1.375f);

  const Bm25Embedding longer =
      Embed("the cat sat on the mat and the dog did so too", PlainOptions(), TextRole::kDocument);
  const auto cat = std::find(longer.indices.begin(), longer.indices.end(), IndexOf("cat"));
  ASSERT_NE(cat, longer.indices.end());
  EXPECT_LT(longer.values[cat - longer.indices.begin()], 1.0f);
}

TEST(Bm25Test, QueryTermsHaveUnitWeight) {
  const Bm25Embedding embedding = Embed("foo bar foo baz bar", PlainOptions(), TextRole::kQuery);
  EXPECT_EQ(embedding.indices.size(), 3u);
  EXPECT_THAT(embedding.values, ElementsAre(1.0f, 1.0f, 1.0f));
  EXPECT_THAT(Embed("", PlainOptions(), TextRole::kQuery).indices, IsEmpty());
}

TEST(Bm25Test, DefaultsToEnglish) {
  const auto options = ParseBm25Options("");
  ASSERT_TRUE(options.ok()) << options.status();
  EXPECT_EQ(Embed("I should not fear it", *options, TextRole::kQuery),
            Embed("Fears", *options, TextRole::kQuery));
  EXPECT_THAT(Embed("The a an and or but", *options, TextRole::kDocument).indices, IsEmpty());
  EXPECT_EQ(options->text, ParseBm25Options(R"({"language":"en"})")->text);
}

TEST(Bm25Test, ParsesAndValidatesOptions) {
  const auto options = ParseBm25Options(
      R"({"k":2,"b":0.5,"avg_len":20,"language":"german","tokenizer":"whitespace","stemmer":{"type":"none"}})");
  ASSERT_TRUE(options.ok()) << options.status();
  EXPECT_EQ(options->k, 2);
  EXPECT_EQ(options->b, 0.5);
  EXPECT_EQ(options->avg_len, 20);
  EXPECT_EQ(options->text, (TextAnalysis{.tokenizer = Tokenizer::kWhitespace,
                                         .stopword_languages = {"german"},
                                         .stemmer = "none"}));
  // Hebrew has stop words but no stemmer. "none" disables both.
  EXPECT_EQ(ParseBm25Options(R"({"language":"hebrew"})")->text,
            (TextAnalysis{.stopword_languages = {"hebrew"}}));
  EXPECT_EQ(ParseBm25Options(R"({"language":"none"})")->text, TextAnalysis());

  const std::pair<const char*, const char*> invalid_cases[] = {
      {R"({"k":-1})", "'k'"},
      {R"({"b":1.5})", "'b'"},
      {R"({"avg_len":0})", "'avg_len'"},
      {R"({"avg_len":"x"})", "'avg_len'"},
      {R"({"k1":1})", "'k1'"},
      {R"({"language":"klingon"})", "klingon"},
      {R"({"tokenizer":"letters"})", "letters"},
      {R"({"min_token_len":3,"max_token_len":2})", "max_token_len"},
      {R"([])", "object"},
      {R"({)", "BM25"},
  };
  for (const auto& [json, what] : invalid_cases) {
    const auto parsed = ParseBm25Options(json);
    EXPECT_EQ(parsed.status().code(), absl::StatusCode::kInvalidArgument) << json;
    EXPECT_THAT(std::string(parsed.status().message()), HasSubstr(what)) << json;
  }
  Bm25Options invalid_options;
  invalid_options.avg_len = 0;
  EXPECT_FALSE(EmbedBm25("a", invalid_options, TextRole::kDocument).ok());
}

TEST(Bm25Test, FindsPartsOfWordsAndWordsThatFoldingChanges) {
  constexpr const char* kMultilingual = R"({"tokenizer":"multilingual"})";
  const char* const rows[][3] = {
      {"API", "API를 호출한다", kMultilingual},
      {"アドレス", "メールアドレスを入力", kMultilingual},
      {"도서관", "도서관을 찾았다", kMultilingual},
      {"informaciones", "información", R"({"language":"spanish","ascii_folding":true})"},
      {"informacion", "información", R"({"language":"spanish","ascii_folding":true})"},
      {"maïs", "du maïs", R"({"language":"french","ascii_folding":true})"}};
  for (const auto& [query, text, json] : rows) {
    const Bm25Options options = ParseBm25Options(json).value();
    EXPECT_THAT(Embed(text, options, TextRole::kDocument).indices,
                ::testing::IsSupersetOf(Embed(query, options, TextRole::kQuery).indices))
        << query;
    EXPECT_THAT(Embed(query, options, TextRole::kQuery).indices, ::testing::Not(IsEmpty()));
  }
}

TEST(Bm25Test, ChunkingALongTextDoesNotSplitTerms) {
  std::string text;
  for (int i = 0; i < 30'000; ++i) text += "apples pears ";
  EXPECT_TRUE(EmbedBm25(text, {}, TextRole::kQuery).value() ==
              EmbedBm25("apples pears", {}, TextRole::kQuery).value());
}

}  // namespace
}  // namespace vectron
