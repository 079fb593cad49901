#include "model/validation.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <limits>

namespace vectron {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

constexpr float kNaN = std::numeric_limits<float>::quiet_NaN();
constexpr float kInfinity = std::numeric_limits<float>::infinity();

CollectionConfig SingleVectorConfig(Metric metric, uint32_t dimension = 4) {
  return {.name = "c", .vectors = {{.name = "", .dimension = dimension, .metric = metric}}};
}

Point MakePoint(uint64_t id, std::vector<float> values) {
  return {.id = PointId(id), .vectors = {{.name = "", .values = std::move(values)}}};
}

std::string MessageOf(const Status& status) { return std::string(status.message()); }

// Validates an upsert of 43 points, the last of which has the given vector and payload.
Status ValidateUpsertEndingWith(const CollectionConfig& config, std::vector<float> values,
                                std::string payload = "") {
  UpsertPoints op;
  for (uint64_t id = 0; id < 42; ++id) op.points.push_back(MakePoint(id, {1, 2, 3, 4}));
  op.points.push_back(MakePoint(1000, std::move(values)));
  op.points.back().payload = std::move(payload);
  return ValidateWrite(config, op, Limits{});
}

TEST(ValidationTest, AcceptsValidPoints) {
  for (Metric metric : {Metric::kL2, Metric::kCosine, Metric::kDot}) {
    EXPECT_TRUE(ValidateUpsertEndingWith(SingleVectorConfig(metric), {0, 0, 0, 1}).ok());
    EXPECT_TRUE(ValidateUpsertEndingWith(SingleVectorConfig(metric), {0, 0, 0, -1},
                                         R"({"a":[1,{"b":null}]})")
                    .ok());
  }
  EXPECT_TRUE(ValidateUpsertEndingWith(SingleVectorConfig(Metric::kL2), {0, 0, 0, 0}).ok());
}

TEST(ValidationTest, ErrorIdentifiesPointWithWrongDimension) {
  const Status status = ValidateUpsertEndingWith(SingleVectorConfig(Metric::kL2), {1, 2, 3});
  EXPECT_EQ(ReasonOf(status), Reason::kInvalidArgument);
  EXPECT_EQ(status.message(), "point 42 (id 1000): vector: dimension 3, expected 4");
  EXPECT_THAT(MessageOf(ValidateUpsertEndingWith(SingleVectorConfig(Metric::kL2), {})),
              HasSubstr("dimension 0"));
}

TEST(ValidationTest, RejectsNaNAndInfinityAtEveryPosition) {
  for (uint32_t dimension : {1u, 3u, 15u, 16u, 17u, 100u, 128u}) {
    const CollectionConfig config = SingleVectorConfig(Metric::kL2, dimension);
    for (uint32_t position = 0; position < dimension; ++position) {
      for (float bad : {kNaN, kInfinity, -kInfinity}) {
        std::vector<float> values(dimension, 0.5f);
        values[position] = bad;
        const Status status = ValidateWrite(config, UpsertPoints{{MakePoint(7, values)}}, Limits{});
        EXPECT_EQ(ReasonOf(status), Reason::kInvalidArgument);
        EXPECT_EQ(status.message(), "point 0 (id 7): vector: component " +
                                        std::to_string(position) +
                                        (std::isnan(bad) ? " is NaN" : " is infinite"));
      }
    }
  }
}

TEST(ValidationTest, RejectsVectorsWhoseDistancesWouldOverflow) {
  EXPECT_THAT(
      MessageOf(ValidateUpsertEndingWith(SingleVectorConfig(Metric::kL2), {3e38f, 0, 0, 0})),
      HasSubstr("norm is too large"));
  EXPECT_TRUE(ValidateUpsertEndingWith(SingleVectorConfig(Metric::kL2), {9e18f, 0, 0, 0}).ok());
}

TEST(ValidationTest, RejectsComponentsThatOverflowFloat16) {
  CollectionConfig config = SingleVectorConfig(Metric::kL2);
  config.vectors[0].datatype = Datatype::kFloat16;
  EXPECT_TRUE(ValidateUpsertEndingWith(config, {0, -65'519, 0, 0}).ok());
  EXPECT_THAT(MessageOf(ValidateUpsertEndingWith(config, {0, -65'520, 0, 0})),
              HasSubstr("component 1 is too large for float16"));
}

TEST(ValidationTest, AcceptsZeroAndTinyVectors) {
  EXPECT_TRUE(ValidateUpsertEndingWith(SingleVectorConfig(Metric::kCosine), {0, 0, 0, 0}).ok());
  // The squares of these values underflow to zero in float32.
  for (const float tiny : {1e-30f, -std::numeric_limits<float>::denorm_min()}) {
    EXPECT_TRUE(ValidateUpsertEndingWith(SingleVectorConfig(Metric::kCosine), {tiny, 0, 0, 0}).ok())
        << tiny;
  }
  EXPECT_TRUE(ValidateUpsertEndingWith(SingleVectorConfig(Metric::kDot), {0, 0, 0, 0}).ok());
}

TEST(ValidationTest, ChecksVectorNames) {
  CollectionConfig config = SingleVectorConfig(Metric::kL2, 2);
  config.vectors.push_back({.name = "image", .dimension = 1});
  const auto upsert_error = [&](std::vector<NamedVector> vectors) {
    const Point point{.id = PointId(uint64_t{5}), .vectors = std::move(vectors)};
    return MessageOf(ValidateWrite(config, UpsertPoints{{point}}, Limits{}));
  };
  EXPECT_EQ(upsert_error({{"", {1, 2}}, {"image", {1}}}), "");
  EXPECT_EQ(upsert_error({{"image", {1}}, {"", {1, 2}}}), "");
  // A point may omit some or all vectors.
  EXPECT_EQ(upsert_error({{"", {1, 2}}}), "");
  EXPECT_EQ(upsert_error({}), "");
  EXPECT_EQ(
      upsert_error({{"x", {1, 2}}}),
      "point 0 (id 5): collection 'c' has no vector field 'x'; its vector fields are '', 'image'");
  EXPECT_EQ(upsert_error({{"", {1, 2}}, {"image", {1, 2}}}),
            "point 0 (id 5): vector 'image': dimension 2, expected 1");
  EXPECT_EQ(upsert_error({{"", {1, 2}}, {"image", {1}}, {"sound", {1}}}),
            "point 0 (id 5): collection 'c' has no vector field 'sound'; its vector fields are '', "
            "'image'");
  EXPECT_EQ(upsert_error({{"", {1, 2}}, {"image", {1}}, {"image", {2}}}),
            "point 0 (id 5): vector 'image' is given twice");
}

TEST(ValidationTest, PayloadKeysToDeleteMustFitTheMemoryBudget) {
  const Limits limits{.request_memory_bytes_max = 4 * kMemoryBytesPerDeletedKey};
  const CollectionConfig config = SingleVectorConfig(Metric::kL2, 1);
  DeletePayloadKeys op{{PointId(uint64_t{1})}, {"a"}, {*PayloadPath::Parse("b[].c")}};
  EXPECT_TRUE(ValidateWrite(config, op, limits).ok());
  op.keys.push_back("d");
  const Status status = ValidateWrite(config, op, limits);
  EXPECT_EQ(ReasonOf(status), Reason::kLimitExceeded);
  EXPECT_THAT(MessageOf(status), HasSubstr("5 keys and path steps exceeds the memory budget"));
}

TEST(ValidationTest, ChecksBatchesAndIds) {
  Limits limits;
  limits.request_memory_bytes_max = 2 * kMemoryBytesPerWrittenPoint;
  const CollectionConfig config = SingleVectorConfig(Metric::kL2, 1);
  EXPECT_EQ(ValidateWrite(config, UpsertPoints{}, limits).message(), "the request has no points");
  UpsertPoints three{{MakePoint(1, {1}), MakePoint(2, {1}), MakePoint(3, {1})}};
  const Status status = ValidateWrite(config, three, limits);
  EXPECT_EQ(ReasonOf(status), Reason::kLimitExceeded);
  EXPECT_THAT(MessageOf(status), HasSubstr("3 points exceeds the memory budget, which covers 2"));
  const DeletePoints many{std::vector<PointId>(20'000)};
  EXPECT_TRUE(ValidateWrite(config, many, Limits{}).ok());
  EXPECT_THAT(MessageOf(ValidateWrite(config, many, {.write_scan_bytes_max = 1'000'000})),
              HasSubstr("exceeds the scan budget"));
  EXPECT_EQ(ValidateWrite(config, DeletePoints{}, limits).message(), "the request has no ids");
  EXPECT_EQ(ValidateIds({PointId(uint64_t{1}), PointId(std::string())}).message(),
            "point 1: a point id must not be empty");
  EXPECT_EQ(ReasonOf(ValidateIds({PointId(std::string(513, 'x'))})), Reason::kLimitExceeded);
  EXPECT_EQ(ReasonOf(ValidateIds({PointId(std::string("\xff"))})), Reason::kInvalidArgument);
  EXPECT_TRUE(ValidateIds({PointId(std::string(512, 'x'))}).ok());
}

TEST(ValidationTest, ChecksPayloads) {
  const CollectionConfig config = SingleVectorConfig(Metric::kL2);
  const std::vector<float> valid_vector = {1, 2, 3, 4};
  EXPECT_THAT(MessageOf(ValidateUpsertEndingWith(config, valid_vector, "[1]")),
              StartsWith("point 42 (id 1000): payload: "));
  EXPECT_FALSE(ValidateUpsertEndingWith(config, valid_vector, R"({"a":)").ok());
  EXPECT_FALSE(ValidateUpsertEndingWith(config, valid_vector, R"({"a":1} x)").ok());
  const std::string large = R"({"a":")" + std::string(1 << 20, 'x') + R"("})";
  EXPECT_EQ(ReasonOf(ValidateUpsertEndingWith(config, valid_vector, large)),
            Reason::kLimitExceeded);
  const std::string deep = R"({"a":)" + std::string(64, '[') + std::string(64, ']') + "}";
  EXPECT_EQ(ReasonOf(ValidateUpsertEndingWith(config, valid_vector, deep)), Reason::kLimitExceeded);
  const std::vector<PointId> ids = {PointId(uint64_t{1})};
  EXPECT_TRUE(ValidateWrite(config, SetPayload{ids, "{}"}, Limits{}).ok());
  EXPECT_FALSE(ValidateWrite(config, SetPayload{ids, ""}, Limits{}).ok());
  EXPECT_FALSE(ValidateWrite(config, OverwritePayload{ids, "3"}, Limits{}).ok());
  EXPECT_FALSE(ValidateWrite(config, OverwritePayload{{}, "{}"}, Limits{}).ok());
  EXPECT_EQ(ValidateWrite(config, DeletePayloadKeys{ids, {}}, Limits{}).message(),
            "the request has no payload keys");
  EXPECT_TRUE(ValidateWrite(config, DeletePayloadKeys{ids, {"a"}}, Limits{}).ok());
  EXPECT_TRUE(ValidateWrite(config, ClearPayload{ids}, Limits{}).ok());
}

TEST(ValidationTest, ChecksSparseVectorsAndMultivectors) {
  CollectionConfig config;
  config.vectors = {{.name = "words", .metric = Metric::kDot, .kind = VectorKind::kSparse},
                    {.name = "parts", .dimension = 2, .kind = VectorKind::kMulti}};
  const auto upsert_error = [&](NamedVector vector) {
    const Point point{.id = PointId(uint64_t{5}), .vectors = {std::move(vector)}};
    return MessageOf(ValidateWrite(config, UpsertPoints{{point}}, Limits{}));
  };
  EXPECT_EQ(upsert_error({"words", {1, 2}, {3, 9}}), "");
  EXPECT_EQ(upsert_error({"words", {}}), "");
  EXPECT_EQ(upsert_error({"words", {1, 2}, {3}}),
            "point 0 (id 5): vector 'words': got 1 indices but 2 values");
  EXPECT_EQ(upsert_error({"words", {1, 2}, {3, 3}}),
            "point 0 (id 5): vector 'words': index 3 is given twice");
  EXPECT_EQ(upsert_error({"parts", {1, 2, 3, 4}, {}, 2}), "");
  EXPECT_EQ(upsert_error({"parts", {1, 2}}), "");
  EXPECT_EQ(upsert_error({"parts", {}}), "point 0 (id 5): vector 'parts': multivector is empty");
  EXPECT_EQ(upsert_error({"parts", {1, 2, 3}}),
            "point 0 (id 5): vector 'parts': dimension 1, expected 2");
  EXPECT_EQ(upsert_error({"parts", {1, 2, 3, 4}, {}, 1}),
            "point 0 (id 5): vector 'parts': dimension 4, expected 2");
}

TEST(ValidationTest, ChecksDepthOfSetPayloadPath) {
  const CollectionConfig config = SingleVectorConfig(Metric::kL2);
  const auto set = [&](const std::string& path, const std::string& payload = "{}") {
    const SetPayload op{{PointId(uint64_t{1})}, payload, *PayloadPath::Parse(path)};
    return ValidateWrite(config, op, Limits{});
  };
  EXPECT_TRUE(set("a[0].b").ok());
  EXPECT_TRUE(set("a[].b").ok());
  std::string deep = "a";
  for (int i = 1; i < 63; ++i) deep += ".a";
  EXPECT_TRUE(set(deep).ok());
  EXPECT_EQ(ReasonOf(set(deep, R"({"a":{}})")), Reason::kLimitExceeded);
  EXPECT_EQ(ReasonOf(set(deep + ".a")), Reason::kLimitExceeded);
}

TEST(ValidationTest, LimitsTotalBytesOfPayloadUpdate) {
  const CollectionConfig config = SingleVectorConfig(Metric::kL2);
  Limits limits;
  limits.request_bytes_max = 1000;
  const std::string payload = R"({"a":")" + std::string(92, 'x') + R"("})";
  ASSERT_EQ(payload.size(), 100u);
  std::vector<PointId> ids(10);
  EXPECT_TRUE(ValidateWrite(config, SetPayload{ids, payload}, limits).ok());
  EXPECT_TRUE(ValidateWrite(config, OverwritePayload{ids, payload}, limits).ok());
  ids.emplace_back();
  for (const WriteOp& op :
       {WriteOp(SetPayload{ids, payload}), WriteOp(OverwritePayload{ids, payload})}) {
    const Status status = ValidateWrite(config, op, limits);
    EXPECT_EQ(ReasonOf(status), Reason::kLimitExceeded);
    EXPECT_THAT(MessageOf(status), StartsWith("a payload of 100 bytes for 11 points would write "
                                              "1100 bytes, the limit is 1000"));
  }
  // The size of the points' existing payloads is checked by the shard, not by validation.
  EXPECT_TRUE(ValidateWrite(config, DeletePayloadKeys{ids, {"a"}}, limits).ok());
  // A write to a single point is exempt from the limit, because it cannot be split.
  limits.request_bytes_max = 10;
  EXPECT_TRUE(ValidateWrite(config, SetPayload{{ids[0]}, payload}, limits).ok());
  // The number of ids and the payload size are each within the default limits, but their product is
  // not.
  const std::string large = R"({"a":")" + std::string(1'000'000, 'x') + R"("})";
  const std::vector<PointId> many(10'000);
  EXPECT_EQ(ReasonOf(ValidateWrite(config, OverwritePayload{many, large}, Limits{})),
            Reason::kLimitExceeded);
  const std::vector<std::string> keys(1'001, "a");
  // Validation does not limit the number of keys multiplied by the number of points. The shard
  // limits that product when it applies the write, with the write's scan budget.
  EXPECT_TRUE(ValidateWrite(config, DeletePayloadKeys{many, keys}, Limits{}).ok());
  EXPECT_TRUE(ValidateWrite(config, DeletePayloadKeys{{ids[0]}, keys}, Limits{}).ok());
}

TEST(ValidationTest, ChecksSearches) {
  const CollectionConfig config = SingleVectorConfig(Metric::kCosine, 2);
  const auto search = [&](const SearchQuery& query) {
    return MessageOf(ValidateSearch(config, query));
  };
  const auto params = [](uint32_t ef, float score_threshold) {
    model::SearchParams result;
    result.set_ef(ef);
    result.set_score_threshold(score_threshold);
    return result;
  };
  EXPECT_EQ(search({.vector = {1, 0}}), "");
  EXPECT_EQ(search({.vector = {1}}), "vector: dimension 1, expected 2");
  EXPECT_EQ(search({.vector = {1, kNaN}}), "vector: component 1 is NaN");
  EXPECT_EQ(search({.vector = {0, 0}}), "");  // A zero vector scores 0 under Cosine.
  EXPECT_EQ(search({.vector_name = "x", .vector = {1, 0}}),
            "collection 'c' has no vector field 'x'; its vector fields are ''");
  EXPECT_EQ(search({.vector = {1, 0}, .k = 0}), "k is 0, it must be at least 1");
  EXPECT_THAT(search({.vector = {1, 0}, .params = params(0, kNaN)}), HasSubstr("score_threshold"));
  EXPECT_EQ(search({.vector = {1, 0}, .after = SearchQuery::Hit{.score = kNaN}}),
            "after: the score is not finite");
  EXPECT_THAT(search({.vector = {1, 0}, .after = SearchQuery::Hit{.id = PointId("")}}),
              HasSubstr("after: "));
  EXPECT_EQ(search({.vector = {1, 0}, .after = SearchQuery::Hit{}, .offset = 1}),
            "offset and after cannot be combined");
  EXPECT_EQ(search({.vector = {1, 0}, .k = UINT32_MAX, .params = params(UINT32_MAX, 0.5f)}), "");
}

TEST(ValidationTest, ChecksSelectedVectorNames) {
  const CollectionConfig config = SingleVectorConfig(Metric::kL2);
  EXPECT_TRUE(ValidateSelect(config, {.vectors = true, .vector_names = {""}}).ok());
  EXPECT_EQ(MessageOf(ValidateSelect(config, {.vectors = true, .vector_names = {"", "x"}})),
            "collection 'c' has no vector field 'x'; its vector fields are ''");
}

TEST(ValidationTest, ChecksScrolls) {
  EXPECT_TRUE(ValidateScroll({.limit = UINT32_MAX}).ok());
  EXPECT_EQ(ValidateScroll({.limit = 0}).message(), "limit is 0, it must be at least 1");
  EXPECT_FALSE(ValidateScroll({.from = PointId(std::string())}).ok());
  ScrollQuery ordered;
  ordered.order_by = {.path = {}, .is_descending = false, .start_from = double{kNaN}};
  EXPECT_THAT(MessageOf(ValidateScroll(ordered)), HasSubstr("not a finite number"));
}

}  // namespace
}  // namespace vectron
