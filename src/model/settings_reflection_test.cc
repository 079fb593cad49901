#include "model/settings_reflection.h"

#include <gmock/gmock.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <limits>
#include <memory>

#include "model/collection.h"

namespace vectron {
namespace {

TEST(SettingsReflectionTest, ErrorsNameTheSettingAndItsRange) {
  model::IndexSettings index;
  EXPECT_TRUE(ValidateIndexSettings(index).ok());
  index.set_ef_construct(4097);
  EXPECT_EQ(ReasonOf(ValidateIndexSettings(index)), Reason::kLimitExceeded);
  EXPECT_EQ(ValidateIndexSettings(index).message(),
            "hnsw ef_construction is 4097, it must be 4 to 4096");

  model::SearchParams params;
  EXPECT_TRUE(ValidateSearchParams(params).ok());
  params.set_oversampling(0.1f);
  EXPECT_EQ(ValidateSearchParams(params).message(), "oversampling is 0.1, it must be at least 1");
  params.set_oversampling(std::numeric_limits<float>::infinity());
  EXPECT_EQ(ValidateSearchParams(params).message(), "oversampling is inf, it must be at least 1");
  params.set_score_threshold(std::numeric_limits<float>::quiet_NaN());
  EXPECT_EQ(ValidateSearchParams(params).message(), "score_threshold is not a finite number");
}

TEST(SettingsReflectionTest, IndexIsRebuiltOnlyForSettingsThatItWasBuiltWith) {
  const VectorConfig current{.dimension = 2};
  VectorConfig desired = current;
  desired.index.set_m(current.index.m());
  EXPECT_EQ(desired, current);
  desired.index.set_ef_search(7);
  EXPECT_NE(desired, current);
  EXPECT_EQ(WithIndexSettings(current, desired), current);
  desired.index.set_ef_construct(9);
  EXPECT_EQ(WithIndexSettings(current, desired).index.ef_construct(), 9u);
}

// An older node would drop or reject a setting that it does not know.
TEST(SettingsReflectionTest, SettingsAddedAfterTheFirstReleaseNeedASupportedClusterVersion) {
  const auto check = [](const google::protobuf::Descriptor& type, auto is_in_first_release) {
    for (int i = 0; i < type.field_count(); ++i) {
      const SettingField& field = *type.field(i);
      if (is_in_first_release(field.number())) continue;
      EXPECT_GT(SettingOptionsOf(field).since(), 1u) << field.name();
      EXPECT_LE(SettingOptionsOf(field).since(), kClusterVersionMax) << field.name();
    }
  };
  check(*model::SearchParams::descriptor(), [](int number) { return number <= 7; });
  check(*model::IndexSettings::descriptor(),
        [](int number) { return number <= 10 || number == 100 || number == 101; });
}

TEST(SettingsReflectionTest, OnlyTheDefaultIsAllowedBeforeASettingsClusterVersion) {
  google::protobuf::FileDescriptorProto file;
  ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(R"(
    name: "later.proto"
    message_type {
      name: "Later"
      field { name: "probes" number: 1 type: TYPE_UINT32 default_value: "8" }
    })",
                                                            &file));
  auto* options = file.mutable_message_type(0)->mutable_field(0)->mutable_options();
  options->MutableExtension(model::setting)->set_since(kClusterVersionMax);
  google::protobuf::DescriptorPool pool;
  const google::protobuf::Descriptor* type = pool.BuildFile(file)->message_type(0);
  google::protobuf::DynamicMessageFactory factory;
  const std::unique_ptr<google::protobuf::Message> settings(factory.GetPrototype(type)->New());

  SetSetting(*type->field(0), 8, settings.get());
  EXPECT_TRUE(RequireSettings(*settings, kClusterVersionMax - 1).ok());
  SetSetting(*type->field(0), 9, settings.get());
  const Status status = RequireSettings(*settings, kClusterVersionMax - 1);
  EXPECT_EQ(ReasonOf(status), Reason::kUnsupported);
  EXPECT_THAT(std::string(status.message()), ::testing::StartsWith("probes requires cluster"));
  EXPECT_TRUE(RequireSettings(*settings, kClusterVersionMax).ok());
}

}  // namespace
}  // namespace vectron
