#include "index/common/effort.h"

#include <gtest/gtest.h>

namespace vectron::index {
namespace {

TEST(EffortTest, WidthAndRecallTranslateIntoEachOther) {
  for (const size_t k : {1, 10, 100}) {
    for (const uint32_t ef : {120, 400, 1'000}) {
      const double recall = Effort{.ef = ef}.Recall(k);
      EXPECT_NEAR(Effort{.recall = recall}.Width(k), ef, 1) << k;
    }
  }
}

TEST(EffortTest, ExtremeValuesStayInRange) {
  for (const size_t k : {size_t{1}, size_t{1} << 30}) {
    EXPECT_GT(Effort{.ef = 1}.Recall(k), 0.5);
    EXPECT_LE(Effort{.ef = UINT32_MAX}.Recall(k), 1);
    EXPECT_GE(Effort{.recall = 1e-9}.Width(k), 1);
    EXPECT_GT(Effort{.recall = 1}.Width(k), Effort{.recall = 0.999}.Width(k));
  }
}

TEST(EffortTest, AtLeastNeverLowersTheEffort) {
  EXPECT_EQ(Effort{.ef = 500}.AtLeast(256, 10), Effort{.ef = 500});
  EXPECT_EQ(Effort{.ef = 50}.AtLeast(256, 10), Effort{.ef = 256});
  EXPECT_EQ(Effort{.recall = 1}.AtLeast(256, 10), Effort{.recall = 1});
  EXPECT_GE(Effort{.recall = 0.5}.AtLeast(256, 10).Width(10), 256);
}

}  // namespace
}  // namespace vectron::index
