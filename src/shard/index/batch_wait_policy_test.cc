#include "shard/index/batch_wait_policy.h"

#include <gtest/gtest.h>

namespace vectron::shard {
namespace {

using std::chrono::milliseconds;

constexpr TimePoint kLoadStart = TimePoint() + std::chrono::hours(1);

TEST(BatchWaitPolicy, WaitsDuringALoadUntilABatchIsFull) {
  BatchWaitPolicy policy;
  TimePoint now = kLoadStart;
  for (uint64_t count = 1000; count < 20'000; count += 1000, now += milliseconds(100)) {
    EXPECT_EQ(policy.ShouldWait(count, count, now), count < BatchWaitPolicy::kBatchSize) << count;
  }
}

TEST(BatchWaitPolicy, ResumesSoonAfterTheLastWrite) {
  BatchWaitPolicy policy;
  EXPECT_TRUE(policy.ShouldWait(1'000'000, 5000, kLoadStart));
  EXPECT_FALSE(policy.ShouldWait(1'000'000, 5000, kLoadStart + BatchWaitPolicy::kWaitMax));
}

TEST(BatchWaitPolicy, SlowWritesAreIndexedBeforeTheNextOne) {
  BatchWaitPolicy policy;
  TimePoint now = kLoadStart;
  for (uint64_t count = 10; count < 1000; count += 10, now += milliseconds(50)) {
    policy.ShouldWait(count, 10, now);
    EXPECT_FALSE(policy.ShouldWait(count, 10, now + milliseconds(20))) << count;
  }
}

}  // namespace
}  // namespace vectron::shard
