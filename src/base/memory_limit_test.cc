#include "base/memory_limit.h"

#include <gtest/gtest.h>

namespace vectron {
namespace {

constexpr uint64_t kMebibyte = 1 << 20;

class MemoryLimitTest : public ::testing::Test {
 protected:
  uint64_t used_ = 0;
  MemoryLimit memory_{1000 * kMebibyte, [this] { return used_; }};
};

TEST_F(MemoryLimitTest, RejectsGrowthOnlyNearTheLimit) {
  used_ = 900 * kMebibyte;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kCritical);
  used_ = 800 * kMebibyte;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kFull);
  EXPECT_EQ(HttpCodeOf(memory_.CheckGrowth(1)), 507);
  used_ = 780 * kMebibyte;
  EXPECT_TRUE(memory_.CheckGrowth(50 * kMebibyte).ok());
  EXPECT_EQ(ReasonOf(memory_.CheckGrowth(150 * kMebibyte)), Reason::kMemoryFull);
}

TEST_F(MemoryLimitTest, PressureDoesNotFlapAroundTheThreshold) {
  used_ = 799 * kMebibyte;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kNormal);
  used_ = 800 * kMebibyte;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kFull);
  used_ = 799 * kMebibyte;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kFull);
  EXPECT_EQ(memory_.GrowthBytesLeft(), 0u);
}

TEST_F(MemoryLimitTest, TwoReservationsCannotShareTheSameMemory) {
  ASSERT_TRUE(memory_.Reserve(500 * kMebibyte).ok());
  EXPECT_FALSE(memory_.Reserve(500 * kMebibyte).ok());
  EXPECT_FALSE(memory_.Reserve(UINT64_MAX).ok());
  memory_.Unreserve(500 * kMebibyte);
  EXPECT_TRUE(memory_.Reserve(500 * kMebibyte).ok());
}

}  // namespace
}  // namespace vectron
