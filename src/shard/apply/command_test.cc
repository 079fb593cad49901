#include "shard/apply/command.h"

#include <gtest/gtest.h>

#include <functional>

#include "model/payload/filter.h"
#include "model/testing/json_filter.h"
#include "vectron/internal/shard.pb.h"

namespace vectron::shard {
namespace {

WriteOp RoundTrip(const WriteOp& op) {
  const auto decoded = DecodeCommand(EncodeCommand(op));
  EXPECT_TRUE(decoded.ok()) << decoded.status();
  return *decoded->op;
}

TEST(CommandTest, AllWriteTypesRoundTrip) {
  const std::vector<PointId> ids = {PointId(0), PointId(~uint64_t{0}), PointId("\xc3\xa4"),
                                    PointId(std::string("a\0b", 3))};
  UpsertPoints upsert;
  upsert.points = {{ids[0], {{"", {1.5f, -0.0f}}, {"other", {3}}}, "{\"a\":1}"},
                   {ids[3], {}, ""},
                   {ids[2], {{"", {}}}, "{}"}};
  EXPECT_EQ(std::get<UpsertPoints>(RoundTrip(upsert)).points, upsert.points);
  EXPECT_EQ(std::get<DeletePoints>(RoundTrip(DeletePoints{ids})).ids, ids);
  const auto set = std::get<SetPayload>(RoundTrip(SetPayload{ids, "{\"x\":2}"}));
  EXPECT_EQ(set.ids, ids);
  EXPECT_EQ(set.payload, "{\"x\":2}");
  EXPECT_TRUE(set.at.steps.empty());
  const PayloadPath at = *PayloadPath::Parse(R"(a[1]."b c")");
  EXPECT_EQ(std::get<SetPayload>(RoundTrip(SetPayload{ids, "{}", at})).at, at);
  const auto overwrite = std::get<OverwritePayload>(RoundTrip(OverwritePayload{ids, "{}"}));
  EXPECT_EQ(overwrite.ids, ids);
  EXPECT_EQ(overwrite.payload, "{}");
  const auto keys = std::get<DeletePayloadKeys>(RoundTrip(DeletePayloadKeys{ids, {"k", ""}}));
  EXPECT_EQ(keys.ids, ids);
  EXPECT_EQ(keys.keys, (std::vector<std::string>{"k", ""}));
  EXPECT_EQ(std::get<ClearPayload>(RoundTrip(ClearPayload{ids})).ids, ids);
  const auto id_set =
      std::get<ChangeIdSet>(RoundTrip(ChangeIdSet{"a", ChangeIdSet::Kind::kRemove, ids, "b"}));
  EXPECT_EQ(id_set.name, "a");
  EXPECT_EQ(id_set.kind, ChangeIdSet::Kind::kRemove);
  EXPECT_EQ(id_set.ids, ids);
  EXPECT_EQ(id_set.source, "b");
}

Reason DecodeReason(const vectron::internal::ShardCommand& command) {
  return ReasonOf(DecodeCommand(command.SerializeAsString()).status());
}

TEST(CommandTest, MalformedCommandIsCorruption) {
  EXPECT_EQ(ReasonOf(DecodeCommand("").status()), Reason::kCorruption);
  EXPECT_EQ(ReasonOf(DecodeCommand("\xff\x01garbage").status()), Reason::kCorruption);
  const std::string encoded = EncodeCommand(DeletePoints{{PointId("abcdef")}});
  EXPECT_FALSE(DecodeCommand(std::string_view(encoded).substr(0, encoded.size() - 3)).ok());

  vectron::internal::ShardCommand command;
  command.set_format(1);
  EXPECT_EQ(DecodeReason(command), Reason::kCorruption);
  command.mutable_upsert_points()->add_points()->set_vector("123");
  EXPECT_EQ(DecodeReason(command), Reason::kCorruption);  // no id
  command.mutable_upsert_points()->mutable_points(0)->set_number(1);
  EXPECT_EQ(DecodeReason(command), Reason::kCorruption);  // truncated float
  command.mutable_upsert_points()->mutable_points(0)->set_vector("1234");
  EXPECT_EQ(DecodeReason(command), Reason::kNone);
  command.mutable_upsert_points()->mutable_points(0)->add_named_vectors();
  EXPECT_EQ(DecodeReason(command), Reason::kCorruption);  // no name
  command.mutable_set_payload()->set_at("a..b");
  EXPECT_EQ(DecodeReason(command), Reason::kCorruption);
  command.mutable_delete_points()->add_ids()->set_text(std::string(kPointIdBytesMax + 1, 'x'));
  EXPECT_EQ(DecodeReason(command), Reason::kCorruption);
}

TEST(CommandTest, NewerFormatIsIncompatible) {
  vectron::internal::ShardCommand command;
  command.set_format(1'000);
  EXPECT_EQ(DecodeReason(command), Reason::kIncompatibleFormat);
}

TEST(CommandTest, SizeLimitsAreStoredInEntry) {
  const auto decoded =
      DecodeCommand(EncodeCommand(SetPayload{{PointId(1)}, "{}"}, {1000, 5000, 9000}));
  ASSERT_TRUE(decoded.ok()) << decoded.status();
  EXPECT_EQ(decoded->header.payload_bytes_max, 1000u);
  EXPECT_EQ(decoded->header.change_bytes_max, 5000u);
  EXPECT_EQ(decoded->header.scan_bytes_max, 9000u);
}

ShardDescriptor SampleDescriptor() {
  ShardDescriptor descriptor;
  descriptor.vectors.resize(2);
  descriptor.vectors[0].dimension = 3;
  descriptor.vectors[1] = {"other", 70, Metric::kCosine, Quantization::kNone};
  descriptor.vectors[1].index.set_m(8);
  descriptor.vectors[1].index.set_ef_construct(30);
  descriptor.vectors[1].index.set_ef_search(40);
  descriptor.range = {5, 1000};
  descriptor.version = 7;
  return descriptor;
}

TEST(CommandTest, DescriptorRoundTrips) {
  const auto descriptor = std::make_shared<const ShardDescriptor>(SampleDescriptor());
  const auto write = DecodeCommand(
      EncodeCommand(ClearPayload{{PointId(1)}}, {.range_version = 7, .descriptor = descriptor}));
  ASSERT_TRUE(write.ok()) << write.status();
  EXPECT_EQ(write->header.range_version, 7u);
  EXPECT_EQ(*write->header.descriptor, *descriptor);
  const auto descriptor_only = DecodeCommand(EncodeDescriptorCommand(descriptor));
  ASSERT_TRUE(descriptor_only.ok()) << descriptor_only.status();
  EXPECT_FALSE(descriptor_only->op.has_value());
  EXPECT_EQ(*descriptor_only->header.descriptor, *descriptor);
  // Most entries omit the descriptor.
  EXPECT_EQ(DecodeCommand(EncodeCommand(ClearPayload{{PointId(1)}}))->header.descriptor, nullptr);
}

TEST(CommandTest, InvalidDescriptorIsCorruption) {
  const auto reason = [](const ShardDescriptor& descriptor) {
    return ReasonOf(DecodeDescriptor(EncodeDescriptor(descriptor)).status());
  };
  EXPECT_EQ(reason(SampleDescriptor()), Reason::kNone);
  for (const auto& corruption : std::vector<std::function<void(ShardDescriptor*)>>{
           [](ShardDescriptor* d) { d->vectors[0].datatype = static_cast<Datatype>(77); },
           [](ShardDescriptor* d) { d->vectors[0].dimension = 0; },
           [](ShardDescriptor* d) { d->vectors[0].name = "other"; },
           [](ShardDescriptor* d) { d->vectors[0].metric = static_cast<Metric>(77); },
           [](ShardDescriptor* d) { d->vectors[0].quantization = static_cast<Quantization>(77); },
           [](ShardDescriptor* d) { d->vectors[0].index.set_m(1 << 20); },
           [](ShardDescriptor* d) { d->range = {2, 1}; },
           [](ShardDescriptor* d) { d->version = 0; },
       }) {
    ShardDescriptor descriptor = SampleDescriptor();
    corruption(&descriptor);
    EXPECT_EQ(reason(descriptor), Reason::kCorruption);
  }
  EXPECT_EQ(ReasonOf(DecodeDescriptor("\xff\x01garbage").status()), Reason::kCorruption);
}

TEST(CommandTest, WriteResultRoundTrips) {
  EXPECT_EQ(*DecodeWriteResult(EncodeWriteResult(123456789)), 123456789u);
  EXPECT_EQ(ReasonOf(DecodeWriteResult("abc").status()), Reason::kCorruption);
}

// The most deeply nested valid condition must stay within protobuf's recursion limit, because an
// entry that cannot be decoded would stop every replica.
TEST(CommandTest, MaximallyNestedConditionRoundTrips) {
  std::string json = R"({"must":{"key":"g","geo_polygon":{"exterior":{"points":[{"lat":0,"lon":0},)"
                     R"({"lat":9,"lon":0},{"lat":0,"lon":9},{"lat":0,"lon":0}]}}}})";
  for (size_t i = 0; i < kFilterDepthMax; ++i) {
    json = R"({"must":{"nested":{"key":"a","filter":)" + json + "}}}";
  }
  const FilterRef condition = JsonFilter(json);
  const UpsertPoints upsert{{}, UpdateMode::kUpsert, condition};
  EXPECT_EQ(std::get<UpsertPoints>(RoundTrip(upsert)).condition, condition);
  EXPECT_EQ(std::get<UpdateVectors>(RoundTrip(UpdateVectors{{}, condition})).condition, condition);
}

}  // namespace
}  // namespace vectron::shard
