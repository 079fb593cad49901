#include "index/common/checkpoint_policy.h"

#include <gtest/gtest.h>

#include "base/runtime.h"

namespace vectron::index {
namespace {

using std::chrono::seconds;
using IndexCounts = CheckpointPolicy::IndexCounts;

constexpr CheckpointPolicy::Options kOptions{
    .interval = seconds(120),
    .changed_fraction = 0.25,
    .changed_min = 1000,
    .backlog_wait_max = seconds(100),
};

// Polls the policy once a second, as a shard does.
class CheckpointPolicyTest : public ::testing::Test {
 protected:
  // Advances the clock by one second and returns whether a checkpoint is due.
  bool TickAndCheckDue() {
    now_ += seconds(1);
    return policy_.IsDue(index_, now_);
  }
  // Returns the first second in [1, count] at which a checkpoint is due, or 0.
  int SecondsUntilDue(int count) {
    for (int i = 1; i <= count; ++i) {
      if (TickAndCheckDue()) return i;
    }
    return 0;
  }
  void Put(uint64_t count) {
    index_.vector_count += count;
    index_.change_count += count;
    index_.unindexed_vector_count += count;
  }
  // Simulates inserting vectors into the HNSW graph. The "backlog" in the tests below is the number
  // of vectors that are stored but not yet in the graph.
  void IndexVectors(uint64_t count) { index_.unindexed_vector_count -= count; }
  void WriteCheckpoint() { policy_.SetCheckpoint(index_, now_); }

  TimePoint now_ = SystemRuntime().Now();
  CheckpointPolicy policy_{kOptions, now_};
  IndexCounts index_;
};

TEST_F(CheckpointPolicyTest, EmptyIndexIsNotCheckpointed) {
  EXPECT_EQ(SecondsUntilDue(1000), 0);
  EXPECT_FALSE(policy_.IsWorthwhile(index_));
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

    ASSERT_FALSE(TickAndCheckDue()) << i;
  }
  while (index_.unindexed_vector_count > 10'000) {
    IndexVectors(10'000);
    ASSERT_FALSE(TickAndCheckDue()) << index_.unindexed_vector_count;
  }
  IndexVectors(10'000);
  ASSERT_TRUE(TickAndCheckDue());
  WriteCheckpoint();
  EXPECT_FALSE(policy_.IsWorthwhile(index_));
  EXPECT_EQ(SecondsUntilDue(1000), 0);
}

TEST_F(CheckpointPolicyTest, StalledBacklogDelaysCheckpointOnlyUntilTimeout) {
  Put(1'000'000);
  now_ += kOptions.interval;
  ASSERT_EQ(SecondsUntilDue(300), 101);
  WriteCheckpoint();
  // The newly indexed vectors justify another checkpoint. It is due as soon as indexing finishes,
  // even though the interval has not elapsed.
  for (int i = 0; i < 9; ++i) {
    IndexVectors(100'000);
    ASSERT_FALSE(TickAndCheckDue());
  }
  EXPECT_TRUE(policy_.IsWorthwhile(index_));
  IndexVectors(100'000);
  ASSERT_TRUE(TickAndCheckDue());
  WriteCheckpoint();
  EXPECT_FALSE(policy_.IsWorthwhile(index_));
  EXPECT_EQ(SecondsUntilDue(1000), 0);
}

TEST_F(CheckpointPolicyTest, ShrinkingBacklogExtendsWaitUpToLimit) {
  Put(1'000'000);
  now_ += kOptions.interval;
  ASSERT_FALSE(TickAndCheckDue());
  int waited = 0;
  do {
    IndexVectors(1);
    ++waited;
  } while (!TickAndCheckDue());
  EXPECT_EQ(waited, 500);  // backlog_wait_max * kShrinkingBacklogWaitFactor
}

TEST_F(CheckpointPolicyTest, FewNewlyIndexedVectorsDoNotTriggerCheckpoint) {
  Put(1'000'000);
  IndexVectors(985'000);

  TickAndCheckDue();
  WriteCheckpoint();
  IndexVectors(15'000);
  EXPECT_EQ(SecondsUntilDue(1000), 0);
  EXPECT_FALSE(policy_.IsWorthwhile(index_));
  Put(1'000);
  IndexVectors(1'000);
  EXPECT_TRUE(policy_.IsWorthwhile(index_));
}

TEST_F(CheckpointPolicyTest, NextCheckpointWaitsUntilEnoughVectorsHaveChanged) {
  Put(100'000);
  IndexVectors(100'000);
  ASSERT_TRUE(TickAndCheckDue());
  WriteCheckpoint();
  for (int i = 0; i < 33; ++i) {
    Put(1000);
    IndexVectors(1000);
    ASSERT_EQ(SecondsUntilDue(200), 0) << i;
  }
  Put(1000);
  IndexVectors(1000);
  EXPECT_TRUE(TickAndCheckDue());
}

}  // namespace
}  // namespace vectron::index
