#include "model/payload/index.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

namespace vectron {
namespace {

TEST(PayloadIndexTest, EquivalentDefinitionsNormalizeEqually) {
  PayloadIndex first{.type = PayloadType::kText};
  first.text.stopword_languages = {"en", "german", "english"};
  first.text.stopwords = {"b", "a", "b"};
  first.text.stemmer = "sv";
  PayloadIndex second{.type = PayloadType::kText};
  second.text.stopword_languages = {"de", "english"};
  second.text.stopwords = {"a", "b"};
  second.text.stemmer = "swedish";
  ASSERT_TRUE(NormalizePayloadIndex(&first).ok());
  ASSERT_TRUE(NormalizePayloadIndex(&second).ok());
  EXPECT_EQ(first, second);
}

TEST(PayloadIndexTest, RejectsUnknownEnumValues) {
  PayloadIndex index{.type = static_cast<PayloadType>(0)};
  EXPECT_FALSE(NormalizePayloadIndex(&index).ok());
  index.type = static_cast<PayloadType>(9);
  EXPECT_FALSE(NormalizePayloadIndex(&index).ok());
  index = {.type = PayloadType::kText, .memory = static_cast<MemoryPlacement>(4)};
  EXPECT_FALSE(NormalizePayloadIndex(&index).ok());
  index = {.type = PayloadType::kText};
  index.text.tokenizer = static_cast<Tokenizer>(7);
  EXPECT_FALSE(NormalizePayloadIndex(&index).ok());
}

TEST(PayloadIndexTest, LimitsIndexCountAndSchemaBytes) {
  PayloadSchema schema;
  const PayloadIndex index{.type = PayloadType::kGeo};
  for (size_t i = 0; i < kPayloadIndexesMax; ++i) {
    ASSERT_TRUE(PutPayloadIndex(fmt::format("f{}", i), index, &schema).ok());
  }
  EXPECT_EQ(ReasonOf(PutPayloadIndex("more", index, &schema)), Reason::kLimitExceeded);
  EXPECT_TRUE(PutPayloadIndex("f0", {.type = PayloadType::kBool}, &schema).ok());
  PayloadIndex oversized{.type = PayloadType::kText};
  oversized.text.stopwords = {std::string(kPayloadSchemaBytesMax, 'x')};
  EXPECT_EQ(ReasonOf(PutPayloadIndex("f0", oversized, &schema)), Reason::kLimitExceeded);
  EXPECT_EQ(schema.size(), kPayloadIndexesMax);
  EXPECT_EQ(schema.at("f0").type, PayloadType::kBool);
}

}  // namespace
}  // namespace vectron
