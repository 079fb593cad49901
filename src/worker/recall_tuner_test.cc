#include "worker/recall_tuner.h"

#include <gtest/gtest.h>

#include "base/random.h"

namespace vectron::worker {
namespace {

class RecallTunerTest : public ::testing::Test {
 protected:
  static constexpr index::Effort kTarget{.recall = 0.9};

  void RecordMany(int count, double recall, index::Effort effort = kTarget) {
    for (int i = 0; i < count; ++i) tuner_.Record(scope_, effort, recall, now_);
  }
  double Target() const { return tuner_.Correct(scope_, kTarget).recall; }
  void Wait(Duration duration) { tuner_.Expire(now_ += duration); }

  const RecallTuner::Scope scope_{ShardId(1), "text", "acme"};
  TimePoint now_;
  RecallTuner tuner_;
};

TEST_F(RecallTunerTest, EasyQueriesNeverLowerTheEffort) {
  RecordMany(10'000, 1);
  EXPECT_EQ(Target(), 0.9);
  RecordMany(11, 0.7);
  ASSERT_DOUBLE_EQ(Target(), 0.95);
  RecordMany(10'000, 1);
  EXPECT_DOUBLE_EQ(Target(), 0.95);
}

TEST_F(RecallTunerTest, EarlierEasyQueriesDoNotDelayARaise) {
  RecordMany(1, 0.5);
  RecordMany(10'000, 1);
  RecordMany(11, 0.7);
  EXPECT_DOUBLE_EQ(Target(), 0.95);
}

TEST_F(RecallTunerTest, SamplesThatMeetTheTargetOnAverageChangeNothing) {
  Random random(1);
  for (int i = 0; i < 2'000; ++i) RecordMany(1, random.Below(4) == 0 ? 0.7 : 1);
  EXPECT_EQ(Target(), 0.9);
}

TEST_F(RecallTunerTest, HostileQueriesRaiseTheEffortOnlySoFar) {
  RecordMany(10'000, 0);
  EXPECT_DOUBLE_EQ(Target(), 1 - 0.1 / 16);
}

TEST_F(RecallTunerTest, RaiseEndsOneLevelAtATime) {
  RecordMany(22, 0.7);
  Wait(Duration(RecallTuner::kLevelLifetime) / 2);
  EXPECT_DOUBLE_EQ(Target(), 0.975);
  Wait(Duration(RecallTuner::kLevelLifetime) / 2);
  EXPECT_DOUBLE_EQ(Target(), 0.95);
  Wait(RecallTuner::kLevelLifetime);
  EXPECT_EQ(Target(), 0.9);
}

TEST_F(RecallTunerTest, RaiseAppliesOnlyToTargetsInItsScope) {
  RecordMany(100, 0);
  EXPECT_EQ(tuner_.Correct({ShardId(2), "text", "acme"}, kTarget), kTarget);
  EXPECT_EQ(tuner_.Correct({ShardId(1), "image", "acme"}, kTarget), kTarget);
  EXPECT_EQ(tuner_.Correct({ShardId(1), "text", "other"}, kTarget), kTarget);
  EXPECT_EQ(tuner_.Correct(scope_, {.ef = 10}), index::Effort{.ef = 10});
}

TEST_F(RecallTunerTest, SearchesWithABeamWidthDoNotRaiseTargets) {
  const index::Effort by_default{.ef = 100, .recall = 0.9};
  RecordMany(100, 0, {.ef = 10});
  RecordMany(11, 0.7, by_default);
  EXPECT_EQ(Target(), 0.9);
  EXPECT_DOUBLE_EQ(tuner_.Correct(scope_, by_default).recall, 0.95);
}

}  // namespace
}  // namespace vectron::worker
