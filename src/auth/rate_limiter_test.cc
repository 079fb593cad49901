#include "auth/rate_limiter.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>

namespace vectron::auth {
namespace {

using std::chrono::seconds;

TEST(RateLimiterTest, AllowsBurstThenRefillsEvenly) {
  RateLimiter limiter;
  const TimePoint start{seconds(1'000)};
  // The limit is 6 requests per minute, so each token bucket gains a token every 10 seconds.
  for (int i = 0; i < 6; ++i) ASSERT_TRUE(limiter.Admit("a", 6, "the limit", start).ok());
  const Status rejected = limiter.Admit("a", 6, "the limit", start + seconds(3));
  EXPECT_EQ(ReasonOf(rejected), Reason::kRateLimited);
  EXPECT_THAT(DetailsOf(rejected),
              ::testing::ElementsAre(::testing::Pair("retry_after_ms", "7000")));
  EXPECT_TRUE(limiter.Admit("b", 6, "the limit", start + seconds(3)).ok());
  // The rejected request took no token.
  EXPECT_TRUE(limiter.Admit("a", 6, "the limit", start + seconds(10)).ok());
  EXPECT_FALSE(limiter.Admit("a", 6, "the limit", start + seconds(10)).ok());
}

TEST(RateLimiterTest, IdleTimeDoesNotRaiseTheBurstLimit) {
  RateLimiter limiter;
  const TimePoint start{seconds(1'000)};
  ASSERT_TRUE(limiter.Admit("a", 1, "the limit", start).ok());
  EXPECT_TRUE(limiter.Admit("a", 1, "the limit", start + seconds(3'600)).ok());
  EXPECT_FALSE(limiter.Admit("a", 1, "the limit", start + seconds(3'600)).ok());
}

}  // namespace
}  // namespace vectron::auth
