#include "backup/aws/credential_cache.h"

#include <gtest/gtest.h>

#include "base/testing/manual_runtime.h"

namespace vectron::backup::aws {
namespace {

using std::chrono::minutes;

class CredentialCacheTest : public ::testing::Test {
 protected:
  std::string IdAfter(Duration delay) {
    runtime_.Advance(delay);
    return cache_.Get().value_or(Credentials{"error", ""}).access_key_id;
  }

  vectron::testing::ManualRuntime runtime_;
  int64_t lifetime_ms_ = 600'000;
  bool is_down_ = false;
  int fetch_count_ = 0;
  CredentialCache cache_{&runtime_, [this]() -> StatusOr<ExpiringCredentials> {
                           ++fetch_count_;
                           if (is_down_) return MakeError(Reason::kUnavailable, "down");
                           return ExpiringCredentials{{std::to_string(fetch_count_), "secret"},
                                                      runtime_.WallTimeMs() + lifetime_ms_};
                         }};
};

TEST_F(CredentialCacheTest, RenewsAtHalfOfTheLifetime) {
  EXPECT_EQ(IdAfter({}), "1");
  EXPECT_EQ(IdAfter(minutes(4)), "1");
  EXPECT_EQ(IdAfter(minutes(2)), "2");
}

TEST_F(CredentialCacheTest, RenewsAtASaneRateIfTheClockIsWrong) {
  lifetime_ms_ = -86'400'000;
  EXPECT_EQ(IdAfter({}), "1");
  EXPECT_EQ(IdAfter(std::chrono::seconds(1)), "1");
  lifetime_ms_ = 86'400'000;
  EXPECT_EQ(IdAfter(minutes(1)), "2");
  EXPECT_EQ(IdAfter(minutes(16)), "3");
}

TEST_F(CredentialCacheTest, OutlastsAFailingSourceUntilTheCredentialsAreRejected) {
  const Credentials first = cache_.Get().value();
  is_down_ = true;
  EXPECT_EQ(IdAfter(minutes(6)), "1");
  EXPECT_EQ(IdAfter({}), "1");
  EXPECT_EQ(fetch_count_, 2);
  cache_.Invalidate(first);
  EXPECT_EQ(IdAfter({}), "error");
  is_down_ = false;
  EXPECT_EQ(IdAfter({}), "4");
  cache_.Invalidate(first);
  EXPECT_EQ(IdAfter({}), "4");
}

}  // namespace
}  // namespace vectron::backup::aws
