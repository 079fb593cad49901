#include "shard/checkpoint_policy.h"

#include <gtest/gtest.h>

namespace vectron::shard {
namespace {

using std::chrono::seconds;
using IndexCounts = CheckpointPolicy::IndexCounts;

constexpr CheckpointPolicy::Options kOptions{
    .interval = seconds(120),
    .changed_fraction = 0.25,
    .changed_min = 1000,
    .wait_max = seconds(100),
};

// Polls the policy once a second, as a shard does.
class CheckpointPolicyTest : public ::testing::Test {
 protected:
  // Advances the clock by one second and polls.
  bool IsDue() {
    now_ += seconds(1);
    return policy_.IsDue(index_, now_);
  }
  // Returns the first second in [1, count] at which a checkpoint is due, or 0.
  int SecondsUntilDue(int count) {
    for (int i = 1; i <= count; ++i) {
      if (IsDue()) return i;
    }
    return 0;
  }
  void Put(uint64_t count) {
    index_.vector_count += count;
    index_.change_count += count;
    index_.unindexed_vector_count += count;
  }
  void IndexVectors(uint64_t count) { index_.unindexed_vector_count -= count; }
  void WriteCheckpoint() { policy_.SetCheckpoint(index_, now_); }

  TimePoint now_ = SystemClock().Now();
  CheckpointPolicy policy_{kOptions, now_};
  IndexCounts index_;
};

TEST_F(CheckpointPolicyTest, EmptyIndexIsCheckpointedOnlyOnRequest) {
  EXPECT_EQ(SecondsUntilDue(1000), 0);
  policy_.Request();
  EXPECT_TRUE(IsDue());  // needed for log truncation
}

TEST_F(CheckpointPolicyTest, SmallIndexWaitsForInterval) {
  Put(10);
  IndexVectors(10);
  EXPECT_EQ(SecondsUntilDue(200), 120);
}

TEST_F(CheckpointPolicyTest, BulkLoadIsCheckpointedOnceAfterIndexing) {
  for (int i = 0; i < 20; ++i) {
    Put(50'000);
    IndexVectors(10'000);
    if (i == 15) policy_.Request();
    ASSERT_FALSE(IsDue()) << i;
  }
  while (index_.unindexed_vector_count > 10'000) {
    IndexVectors(10'000);
    ASSERT_FALSE(IsDue()) << index_.unindexed_vector_count;
  }
  IndexVectors(10'000);
  ASSERT_TRUE(IsDue());
  WriteCheckpoint();
  EXPECT_TRUE(policy_.IsUnchanged(index_));
  EXPECT_EQ(SecondsUntilDue(1000), 0);
}

TEST_F(CheckpointPolicyTest, WaitForStalledBacklogTimesOut) {
  Put(1'000'000);
  policy_.Request();
  ASSERT_EQ(SecondsUntilDue(300), 101);
  WriteCheckpoint();
  // The newly indexed vectors justify another checkpoint. It is due as soon as indexing finishes,
  // even though the interval has not elapsed.
  for (int i = 0; i < 9; ++i) {
    IndexVectors(100'000);
    ASSERT_FALSE(IsDue());
  }
  EXPECT_FALSE(policy_.IsUnchanged(index_));
  IndexVectors(100'000);
  ASSERT_TRUE(IsDue());
  WriteCheckpoint();
  EXPECT_TRUE(policy_.IsUnchanged(index_));
  EXPECT_EQ(SecondsUntilDue(1000), 0);
}

TEST_F(CheckpointPolicyTest, ShrinkingBacklogExtendsWaitUpToLimit) {
  Put(1'000'000);
  policy_.Request();
  ASSERT_FALSE(IsDue());
  int waited = 0;
  do {
    IndexVectors(1);
    ++waited;
  } while (!IsDue());
  EXPECT_EQ(waited, 500);
}

TEST_F(CheckpointPolicyTest, FewNewlyIndexedVectorsDoNotTriggerCheckpoint) {
  Put(1'000'000);
  IndexVectors(985'000);
  policy_.Request();
  IsDue();
  WriteCheckpoint();
  IndexVectors(15'000);
  EXPECT_EQ(SecondsUntilDue(1000), 0);
  EXPECT_TRUE(policy_.IsUnchanged(index_));
  policy_.AdvanceCheckpoint(now_);
  EXPECT_TRUE(policy_.IsUnchanged(index_));
  Put(1);
  EXPECT_FALSE(policy_.IsUnchanged(index_));
}

TEST_F(CheckpointPolicyTest, NextCheckpointRequiresChangedFraction) {
  Put(100'000);
  IndexVectors(100'000);
  ASSERT_TRUE(IsDue());
  WriteCheckpoint();
  for (int i = 0; i < 33; ++i) {
    Put(1000);
    IndexVectors(1000);
    ASSERT_EQ(SecondsUntilDue(200), 0) << i;
  }
  Put(1000);
  IndexVectors(1000);
  EXPECT_TRUE(IsDue());
}

TEST_F(CheckpointPolicyTest, RequestBypassesInterval) {
  Put(100'000);
  IndexVectors(100'000);
  ASSERT_TRUE(IsDue());
  WriteCheckpoint();
  Put(50'000);
  IndexVectors(50'000);
  EXPECT_FALSE(IsDue());
  policy_.Request();
  EXPECT_TRUE(IsDue());
}

}  // namespace
}  // namespace vectron::shard
