#include "worker/admission_control.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "base/runtime.h"
#include "base/testing/manual_runtime.h"

// Unit tests for a worker's admission control.

namespace vectron::worker {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class AdmissionControlTest : public ::testing::Test {
 protected:
  TimerQueue timers_{&SystemRuntime(), "test-timers"};
};

// The first argument of ComputeWriteDelay is the indexing backlog: the number of unindexed vectors
// as a fraction of the limit.
TEST_F(AdmissionControlTest, GrowingBacklogFirstDelaysAndThenRejectsWrites) {
  AdmissionControl admission({.dir = ::testing::TempDir(), .delay_max = milliseconds(200)},
                             &timers_, &SystemRuntime());
  EXPECT_EQ(*admission.ComputeWriteDelay(0, kNoDeadline), Duration::zero());
  EXPECT_EQ(*admission.ComputeWriteDelay(0.49, kNoDeadline), Duration::zero());
  EXPECT_NEAR(static_cast<double>(admission.ComputeWriteDelay(0.75, kNoDeadline)->count()), 100e6,
              1e6);
  EXPECT_EQ(ReasonOf(admission.ComputeWriteDelay(1, kNoDeadline).status()), Reason::kOverloaded);
  EXPECT_EQ(ReasonOf(admission.ComputeWriteDelay(7, kNoDeadline).status()), Reason::kOverloaded);
  // The delay would exceed the deadline.
  const Deadline short_deadline = SystemRuntime().Now() + milliseconds(50);
  EXPECT_EQ(ReasonOf(admission.ComputeWriteDelay(0.9, short_deadline).status()),
            Reason::kOverloaded);
}

TEST_F(AdmissionControlTest, InsertsWaitForIndexingInProportionToTheirSize) {
  testing::ManualRuntime clock;
  const AdmissionControl admission({.dir = ::testing::TempDir()}, &timers_, &clock);
  const auto total_wait = [&](size_t point_count, Deadline deadline) {
    const TimePoint start = clock.Now();
    const TimePoint end = admission.ComputeWaitEnd(point_count, deadline);
    while (admission.ComputeWait(end) > Duration::zero()) clock.Advance(admission.ComputeWait(end));
    return clock.Now() - start;
  };
  EXPECT_EQ(total_wait(0, kNoDeadline), Duration::zero());
  EXPECT_EQ(total_wait(1, kNoDeadline), milliseconds(10));
  EXPECT_EQ(total_wait(1000, kNoDeadline), seconds(2));
  EXPECT_EQ(total_wait(1000, clock.Now() + seconds(1)), milliseconds(500));
}

TEST_F(AdmissionControlTest, InsertsWaitEarlyOnlyForSearchesOrMemory) {
  uint64_t used_bytes = 0;
  const MemoryGovernor memory(1 << 30, [&] { return used_bytes; });
  AdmissionControl admission(
      {.dir = ::testing::TempDir(), .unindexed_count_target = 100, .memory = &memory}, &timers_,
      &SystemRuntime());
  const ShardId searched(1);
  const ShardId unsearched(2);
  admission.SetSearchedShards({&searched, 1});
  EXPECT_FALSE(admission.ShouldWait(searched, 100, 0.1));
  EXPECT_TRUE(admission.ShouldWait(searched, 101, 0.1));
  EXPECT_FALSE(admission.ShouldWait(unsearched, 101, 0.1));
  // A load must wait before it would be delayed or rejected.
  EXPECT_TRUE(admission.ShouldWait(unsearched, 101, 0.45));
  admission.SetSearchedShards({});
  EXPECT_FALSE(admission.ShouldWait(searched, 101, 0.1));
  used_bytes = 1 << 29;
  EXPECT_TRUE(admission.ShouldWait(unsearched, 101, 0.1));
}

TEST_F(AdmissionControlTest, DelayedWritesAreBoundedInCountAndBytes) {
  AdmissionControl admission(
      {.dir = ::testing::TempDir(), .delayed_count_max = 2, .delayed_bytes_max = 100}, &timers_,
      &SystemRuntime());
  std::promise<void> ran;
  EXPECT_TRUE(admission.RunLater(seconds(100), 40, [] {}).ok());
  EXPECT_EQ(ReasonOf(admission.RunLater(seconds(100), 70, [] {})), Reason::kOverloaded);
  EXPECT_TRUE(admission.RunLater(milliseconds(5), 60, [&] { ran.set_value(); }).ok());
  EXPECT_EQ(ReasonOf(admission.RunLater(seconds(100), 0, [] {})), Reason::kOverloaded);
  EXPECT_EQ(admission.delayed_count(), 2u);
  ran.get_future().get();
  EXPECT_EQ(admission.delayed_count(), 1u);
  EXPECT_TRUE(admission.RunLater(seconds(100), 60, [] {}).ok());
  timers_.Stop();  // drops the delayed writes
  EXPECT_EQ(admission.delayed_count(), 0u);
}

TEST_F(AdmissionControlTest, RejectsWhileDiskIsNearlyFull) {
  AdmissionControl full({.dir = ::testing::TempDir(), .disk_reserve_bytes = uint64_t{1} << 62},
                        &timers_, &SystemRuntime());
  // Writes are accepted until the free space has been measured for the first time.
  EXPECT_TRUE(full.CheckDiskSpace(DiskSpaceUse::kAddData).ok());
  full.RefreshDiskSpace();
  EXPECT_EQ(ReasonOf(full.CheckDiskSpace(DiskSpaceUse::kAddData)), Reason::kDiskFull);
  AdmissionControl has_space({.dir = ::testing::TempDir(), .disk_reserve_bytes = 1}, &timers_,
                             &SystemRuntime());
  has_space.RefreshDiskSpace();
  EXPECT_TRUE(has_space.CheckDiskSpace(DiskSpaceUse::kAddData).ok());
  EXPECT_GT(has_space.disk_free_bytes(), 1u);
}

}  // namespace
}  // namespace vectron::worker
