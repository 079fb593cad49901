#include "model/vector_config_codec.h"

#include <absl/strings/escaping.h>
#include <gtest/gtest.h>

#include "model/settings_reflection.h"

namespace vectron {
namespace {

TEST(VectorConfigCodecTest, WritesTheBytesOfTheFirstRelease) {
  VectorConfig config{.name = "v",
                      .dimension = 3,
                      .metric = Metric::kDot,
                      .kind = VectorKind::kMulti,
                      .idf_weighting = true,
                      .on_disk = true,
                      .datatype = Datatype::kUint8,
                      .added_version = 9,
                      .model = "e"};
  config.index.set_m(32);
  internal::VectorField message;
  EncodeVectorConfig(config, &message);
  EXPECT_EQ(absl::BytesToHexString(message.SerializeAsString()),
            "0a0176100318032002282030c80138644003480150016a0165900302e00309");
  EXPECT_EQ(DecodeVectorConfig(message), config);
}

TEST(VectorConfigCodecTest, KeepsEveryIndexSetting) {
  for (const SettingField* field : IndexSettingsInEffect()) {
    for (const SettingValue value : {0, 1}) {
      VectorConfig config;
      SetSetting(*field, value, &config.index);
      internal::VectorField message;
      EncodeVectorConfig(config, &message);
      EXPECT_EQ(DecodeVectorConfig(message), config) << field->name();
    }
  }
}

}  // namespace
}  // namespace vectron
