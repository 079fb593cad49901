#include "base/memory_governor.h"

#include <gtest/gtest.h>

#include <atomic>
#include <thread>

#include "base/runtime.h"
#include "base/testing/eventually.h"

namespace vectron {
namespace {

constexpr uint64_t kMebibyte = 1 << 20;

// The limit is 1,000 MiB, so the levels are at 720, 800, 850 and 900 MiB. The fixture is the
// reclaimer. Its idle shards take 50 MiB each.
class MemoryGovernorTest : public ::testing::Test, public MemoryGovernor::Reclaimer {
 protected:
  using Shortage = MemoryGovernor::Shortage;

  void UnloadIdleShards(absl::FunctionRef<Shortage()> shortage) override {
    for (; (shortage_ = shortage()) != Shortage::kNone && idle_count_ > 0; --idle_count_) {
      used_ -= 50 * kMebibyte;
      memory_.OnStoreClosed();
    }
  }
  Outcome ResizeIndexes(const MemoryGovernor::IndexBudget& budget) override {
    budget_ = budget;
    return outcome_;
  }
  void AddIdleShards(int count) {
    idle_count_ += count;
    for (int i = 0; i < count; ++i) memory_.OnStoreOpened();
  }
  // Reclaims once, a second after the last time.
  void ReclaimAt(uint64_t used_mib) {
    used_ = used_mib * kMebibyte;
    memory_.Reclaim(*this, now_ += std::chrono::seconds(1));
  }
  Reason WriteResult() const { return ReasonOf(memory_.CheckGrowth(kMebibyte)); }

  std::atomic<uint64_t> used_{0};
  std::atomic<int> idle_count_{0};
  Shortage shortage_ = Shortage::kNone;
  MemoryGovernor::IndexBudget budget_;
  Outcome outcome_;
  TimePoint now_;
  MemoryGovernor memory_{1000 * kMebibyte, [this] { return used_.load(); }};
};

TEST_F(MemoryGovernorTest, RejectsGrowthOnlyNearTheLimit) {
  used_ = 900 * kMebibyte;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kCritical);
  used_ = 800 * kMebibyte;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kFull);
  EXPECT_EQ(HttpCodeOf(memory_.CheckGrowth(1)), 507);
  used_ = 780 * kMebibyte;
  EXPECT_TRUE(memory_.CheckGrowth(50 * kMebibyte).ok());
  EXPECT_EQ(ReasonOf(memory_.CheckGrowth(150 * kMebibyte)), Reason::kMemoryFull);
}

TEST_F(MemoryGovernorTest, PressureDoesNotFlapAroundTheThreshold) {
  used_ = 799 * kMebibyte;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kNormal);
  used_ = 800 * kMebibyte;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kFull);
  used_ = 799 * kMebibyte;
  EXPECT_EQ(memory_.Pressure(), MemoryPressure::kFull);
  EXPECT_EQ(memory_.GrowthBytesLeft(), 0u);
}

TEST_F(MemoryGovernorTest, TwoReservationsCannotShareTheSameMemory) {
  MemoryReservation second(&memory_);
  {
    MemoryReservation first(&memory_);
    ASSERT_EQ(first.Resize(500 * kMebibyte), OkStatus());
    EXPECT_EQ(ReasonOf(second.Resize(500 * kMebibyte)), Reason::kMemoryFull);
    EXPECT_EQ(ReasonOf(second.ReclaimAndResize(UINT64_MAX)), Reason::kMemoryFull);
  }
  EXPECT_EQ(ReasonOf(second.Resize(850 * kMebibyte, MemoryNeed::kPreferred)), Reason::kMemoryFull);
  EXPECT_EQ(second.Resize(850 * kMebibyte), OkStatus());
}

TEST_F(MemoryGovernorTest, WritesWaitInsteadOfTakingReservedMemory) {
  MemoryReservation load(&memory_);
  ASSERT_EQ(load.Resize(600 * kMebibyte), OkStatus());
  used_ = 300 * kMebibyte;
  EXPECT_EQ(WriteResult(), Reason::kUnavailable);
  // It turns out that the load has allocated half of that, which must not count twice.
  load.MarkAllocated(150 * kMebibyte);
  EXPECT_EQ(memory_.GrowthBytesLeft(), 150 * kMebibyte);
}

TEST_F(MemoryGovernorTest, UnloadsOnlyAsManyIdleShardsAsNecessaryBeforeItShrinksIndexes) {
  AddIdleShards(3);
  ReclaimAt(720);
  EXPECT_EQ(idle_count_, 3);
  ReclaimAt(790);
  EXPECT_EQ(idle_count_, 1);
  EXPECT_EQ(budget_.excess_bytes, 0u);
  ReclaimAt(790);
  EXPECT_EQ(idle_count_, 0);
  EXPECT_EQ(budget_.excess_bytes, 20 * kMebibyte);
}

TEST_F(MemoryGovernorTest, WritesContinueWhileIndexesShrinkAndTheOldOnesAreDroppedInTime) {
  outcome_.is_shrinking = true;
  ReclaimAt(730);
  ReclaimAt(840);
  EXPECT_EQ(WriteResult(), Reason::kNone);
  EXPECT_FALSE(budget_.is_urgent);
  ReclaimAt(850);
  EXPECT_EQ(WriteResult(), Reason::kNone);
  EXPECT_TRUE(budget_.is_urgent);
  EXPECT_FALSE(budget_.has_ended);
  ReclaimAt(610);
  EXPECT_TRUE(budget_.has_ended);
}

TEST_F(MemoryGovernorTest, AReplacedIndexHasTimeToLeaveBeforeAnotherIsReplacedOrWritesFail) {
  outcome_ = {.is_shrinking = true, .reclaimable_bytes = 600 * kMebibyte};
  ReclaimAt(700);
  outcome_ = {};
  for (int second = 1; second < 10; ++second) {
    ReclaimAt(820);
    EXPECT_EQ(budget_.excess_bytes, 0u);
    EXPECT_EQ(WriteResult(), Reason::kUnavailable);
    EXPECT_LE(memory_.unreclaimable_bytes(), 100 * kMebibyte);
  }
  ReclaimAt(820);
  EXPECT_EQ(budget_.excess_bytes, 100 * kMebibyte);
  EXPECT_EQ(WriteResult(), Reason::kMemoryFull);
  EXPECT_EQ(memory_.unreclaimable_bytes(), 820 * kMebibyte);
}

TEST_F(MemoryGovernorTest, WritesOnAFullNodeWaitBrieflyAndThenFail) {
  ReclaimAt(700);
  ReclaimAt(800);
  EXPECT_EQ(WriteResult(), Reason::kUnavailable);
  ReclaimAt(800);
  EXPECT_EQ(WriteResult(), Reason::kMemoryFull);
}

TEST_F(MemoryGovernorTest, FasterIndexesMayTakeHalfOfTheSpareMemory) {
  MemoryReservation load(&memory_);
  ASSERT_EQ(load.Resize(20 * kMebibyte), OkStatus());
  ReclaimAt(600);
  EXPECT_EQ(budget_.spare_bytes, 50 * kMebibyte);
}

TEST_F(MemoryGovernorTest, ARefusedLoadThatHasNoAlternativeShrinksOtherIndexes) {
  used_ = 600 * kMebibyte;
  MemoryReservation load(&memory_);
  ASSERT_FALSE(load.ReclaimAndResize(400 * kMebibyte, MemoryNeed::kPreferred).ok());
  ReclaimAt(600);
  EXPECT_EQ(budget_.excess_bytes, 0u);
  ASSERT_FALSE(load.ReclaimAndResize(400 * kMebibyte, MemoryNeed::kRequired).ok());
  ReclaimAt(600);
  EXPECT_EQ(budget_.excess_bytes, 280 * kMebibyte);
  for (int second = 0; second < 3; ++second) ReclaimAt(600);
  EXPECT_EQ(budget_.excess_bytes, 0u) << "the load has not been tried again";
}

TEST_F(MemoryGovernorTest, LoadsAndStoresWaitForIdleShardsToLeave) {
  AddIdleShards(10);
  used_ = 700 * kMebibyte;
  std::thread reclaimer([this] { memory_.RunReclaimer(*this, SystemRuntime()); });
  MemoryReservation load(&memory_);
  // The first attempts may come before the thread has started.
  EXPECT_TRUE(Eventually([&] { return load.ReclaimAndResize(300 * kMebibyte).ok(); }));
  EXPECT_EQ(idle_count_, 4);
  memory_.set_open_store_count_max(1);
  memory_.MakeRoomForStore();
  EXPECT_EQ(idle_count_, 1);
  memory_.StopReclaimer();
  reclaimer.join();
}

}  // namespace
}  // namespace vectron
