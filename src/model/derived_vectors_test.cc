#include "model/derived_vectors.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace vectron {
namespace {

VectorConfig DerivedField(std::string name, std::string model, const std::string& source = "text") {
  return {.name = std::move(name),
          .dimension = 2,
          .model = std::move(model),
          .source = *TextSource::Make({source})};
}

NamedVector Embedding(std::string_view model, std::string_view text, float value) {
  return {.name = std::string(kDerivedVectorName),
          .values = {value, 0},
          .text_hash = TextHash(model, text)};
}

// Returns the name and the first component of each vector that a point with the text "new" keeps.
std::vector<std::pair<std::string, float>> Placed(const std::vector<VectorConfig>& fields,
                                                  std::vector<NamedVector> vectors) {
  EXPECT_TRUE(PlaceDerivedVectors(fields, R"({"text":"new"})", &vectors).ok());
  std::vector<std::pair<std::string, float>> placed;
  for (const NamedVector& vector : vectors) placed.emplace_back(vector.name, vector.values[0]);
  return placed;
}

TEST(DerivedVectorsTest, VectorReachesTheFieldOfItsModel) {
  using ::testing::Pair;
  EXPECT_THAT(
      Placed({DerivedField("f", "b"), DerivedField("f/alternate", "a"), {"own", 2}},
             {Embedding("a", "new", 1), Embedding("B", "new", 2), {"own", {3, 0}}}),
      ::testing::UnorderedElementsAre(Pair("f/alternate", 1), Pair("f", 2), Pair("own", 3)));
}

TEST(DerivedVectorsTest, DropsVectorsOfOtherTextsAndModels) {
  NamedVector too_long = Embedding("a", "new", 1);
  too_long.values.push_back(0);
  EXPECT_THAT(Placed({DerivedField("f", "a")},
                     {Embedding("a", "old", 1), Embedding("b", "new", 1), too_long, {"f", {1, 0}}}),
              ::testing::IsEmpty());
}

TEST(DerivedVectorsTest, HashTellsSwappedModelsApartButIgnoresTheOrder) {
  const VectorConfig main = DerivedField("f", "a");
  const VectorConfig alternate = DerivedField("f/alternate", "b");
  EXPECT_EQ(HashDerivedFields({main, alternate}), HashDerivedFields({alternate, {"own", 2}, main}));
  EXPECT_NE(HashDerivedFields({main, alternate}),
            HashDerivedFields({DerivedField("f", "b"), DerivedField("f/alternate", "a")}));
  EXPECT_NE(HashDerivedFields({main}), HashDerivedFields({DerivedField("f", "a", "title")}));
}

TEST(DerivedVectorsTest, FieldContinuesThroughASwitchOrANewSource) {
  const std::vector<VectorConfig> both = {DerivedField("f", "a"), DerivedField("f/alternate", "b")};
  EXPECT_EQ(FindPredecessor(both, DerivedField("f", "a")), &both[0]);
  EXPECT_EQ(FindPredecessor(both, DerivedField("f", "b")), &both[1]);
  EXPECT_EQ(FindPredecessor(both, DerivedField("f/alternate", "a")), &both[0]);
  EXPECT_EQ(FindPredecessor(both, DerivedField("f", "c")), nullptr);
  EXPECT_EQ(FindPredecessor(both, DerivedField("f", "a", "title")), nullptr);

  std::vector<VectorConfig> plain = {{"f", 2}};
  EXPECT_EQ(FindPredecessor(plain, DerivedField("f", "a")), &plain[0]);
  plain.push_back(DerivedField("f/alternate", "b"));
  EXPECT_EQ(FindPredecessor(plain, DerivedField("f", "b")), &plain[1]);
}

}  // namespace
}  // namespace vectron
