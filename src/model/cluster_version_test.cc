#include "model/cluster_version.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace vectron {
namespace {

TEST(ClusterVersionTest, FeatureIsRejectedBelowItsRequiredVersion) {
  constexpr Feature kExample{3, "the example"};
  const Status status = RequireFeature(kExample, 2);
  EXPECT_EQ(ReasonOf(status), Reason::kUnsupported);
  EXPECT_THAT(std::string(status.message()),
              ::testing::HasSubstr(
                  "the example requires cluster version 3, but the cluster is at version 2"));
  EXPECT_TRUE(RequireFeature(kExample, 3).ok());
  EXPECT_TRUE(RequireFeature(kExample, 4).ok());
}

TEST(ClusterVersionTest, VersionRangesOfTwoNodesMustOverlap) {
  const VersionRange local_versions{3, 5};
  for (const VersionRange other : {VersionRange{1, 3}, {5, 9}, {4, 4}, {1, 9}}) {
    EXPECT_TRUE(CheckVersionRangesOverlap("a", local_versions, "b", other).ok())
        << other.ToString();
  }
  for (const VersionRange other : {VersionRange{1, 2}, {6, 6}}) {
    EXPECT_EQ(ReasonOf(CheckVersionRangesOverlap("a", local_versions, "b", other)),
              Reason::kIncompatibleFormat);
  }
}

TEST(ClusterVersionTest, NodeMustSupportTheClusterVersion) {
  // 0 means that the cluster version is unknown, which every node accepts.
  for (const ClusterVersion version : {0u, 2u, 3u}) {
    EXPECT_TRUE(CheckClusterVersionSupported("a", {2, 3}, version).ok()) << version;
  }
  EXPECT_THAT(std::string(CheckClusterVersionSupported("a", {2, 3}, 4).message()),
              ::testing::HasSubstr("at version 4, but a supports 2-3; run a newer release"));
  EXPECT_THAT(std::string(CheckClusterVersionSupported("a", {2, 3}, 1).message()),
              ::testing::HasSubstr("first upgrade the cluster"));
}

}  // namespace
}  // namespace vectron
