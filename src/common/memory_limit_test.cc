#include "common/memory_limit.h"

#include <gtest/gtest.h>

namespace vectron {
namespace {

constexpr uint64_t kMiB = 1 << 20;

class MemoryLimitTest : public ::testing::Test {
 protected:
  uint64_t used_ = 0;
  MemoryLimit memory_{1000 * kMiB, [this] { return used_; }};
};

TEST_F(MemoryLimitTest, RejectsGrowthOnlyNearTheLimit) {
  used_ = 900 * kMiB;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kCritical);
  used_ = 800 * kMiB;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kFull);
  EXPECT_EQ(HttpCodeOf(memory_.CheckGrowth(1)), 507);
  used_ = 799 * kMiB;
  EXPECT_TRUE(memory_.CheckGrowth(50 * kMiB).ok());
  EXPECT_EQ(ReasonOf(memory_.CheckGrowth(150 * kMiB)), Reason::kMemoryFull);
}

TEST_F(MemoryLimitTest, TwoReservationsCannotShareTheSameMemory) {
  ASSERT_TRUE(memory_.Reserve(500 * kMiB).ok());
  EXPECT_FALSE(memory_.Reserve(500 * kMiB).ok());
  EXPECT_FALSE(memory_.Reserve(UINT64_MAX).ok());
  memory_.Unreserve(500 * kMiB);
  EXPECT_TRUE(memory_.Reserve(500 * kMiB).ok());
}

}  // namespace
}  // namespace vectron
