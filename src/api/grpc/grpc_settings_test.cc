#include "api/grpc/grpc_settings.h"

#include <google/protobuf/util/message_differencer.h>
#include <gtest/gtest.h>

#include "model/settings_reflection.h"

namespace vectron::api {
namespace {

using google::protobuf::util::MessageDifferencer;

TEST(GrpcSettingsTest, CopiesSearchOptions) {
  v1::Query query;
  model::SearchParams params;
  ASSERT_TRUE(MergeSearchParams(query, &params).ok());
  EXPECT_EQ(params.ByteSizeLong(), 0u);

  query.set_ef(UINT32_MAX);
  query.set_exact(true);
  query.set_score_threshold(0);
  query.set_explain(true);
  query.mutable_quantization()->set_ignore(true);
  query.mutable_quantization()->set_skip_rescoring(true);
  query.mutable_quantization()->set_oversampling(1.1f);
  ASSERT_TRUE(MergeSearchParams(query, &params).ok());
  EXPECT_EQ(params.ef(), UINT32_MAX);
  EXPECT_TRUE(params.exact() && params.has_score_threshold() && params.explain());
  EXPECT_TRUE(params.ignore_quantization() && params.skip_rescoring());
  EXPECT_EQ(params.oversampling(), 1.1f);
}

TEST(GrpcSettingsTest, EveryFieldOfHnswConfigIsAnIndexSetting) {
  v1::HnswConfig sent;
  for (int i = 0; i < sent.GetDescriptor()->field_count(); ++i)
    SetSetting(*sent.GetDescriptor()->field(i), 1, &sent);
  model::IndexSettings settings;
  ASSERT_TRUE(MergeIndexSettings(sent, &settings).ok());
  v1::HnswConfig returned;
  FillIndexSettings(settings, &returned);
  EXPECT_TRUE(MessageDifferencer::Equals(returned, sent)) << returned.DebugString();
}

TEST(GrpcSettingsTest, ZeroIsTheDefaultInANewFieldAndAValueInAChange) {
  model::IndexSettings settings;
  ASSERT_TRUE(MergeIndexSettings(v1::HnswConfig(), &settings).ok());
  EXPECT_EQ(settings.ef_construct(), 200u);
  v1::ChangeCollectionRequest::Vector change;
  change.set_ef_construction(0);
  ASSERT_TRUE(MergeIndexSettings(change, &settings).ok());
  EXPECT_EQ(settings.ef_construct(), 0u);
  EXPECT_EQ(settings.m(), 16u);
}

}  // namespace
}  // namespace vectron::api
