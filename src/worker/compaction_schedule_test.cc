#include "worker/compaction_schedule.h"

#include <gtest/gtest.h>

namespace vectron::worker {
namespace {

// Simulates a replica with a million live vectors and `deleted` deleted vectors (its garbage).
// Returns the number of seconds until a compaction is due, or -1 if none is due within a day.
int SecondsUntilDue(uint64_t deleted, uint64_t deleted_per_second, bool is_memory_full = false,
                    uint64_t store_bytes = 1 << 30, Duration delay_max = Duration::max()) {
  CompactionSchedule schedule;
  CompactionSchedule::ReplicaStats replica{
      {.vector_count = deleted}, 1'000'000, store_bytes, is_memory_full};
  for (int second = 0; second < 86'400; ++second) {
    const TimePoint now = TimePoint() + std::chrono::seconds(1000 + second);
    if (schedule.IsDue(replica, now, delay_max)) return second;
    replica.garbage.vector_count += deleted_per_second;
  }
  return -1;
}

TEST(CompactionSchedule, NeverCompactsWithoutGarbage) {
  EXPECT_EQ(SecondsUntilDue(0, 0, /*is_memory_full=*/true), -1);
}

TEST(CompactionSchedule, CompactsSoonAtHighGarbageRatioEvenIfDeletesContinue) {
  EXPECT_EQ(SecondsUntilDue(300'000, 0), 10);
  EXPECT_EQ(SecondsUntilDue(300'000, 1), 60);
}

TEST(CompactionSchedule, CompactsAnyAmountOfGarbageWithinTheMaximumDelay) {
  for (const uint64_t deleted : {1, 10'000, 111'111}) {
    EXPECT_EQ(SecondsUntilDue(deleted, 1, false, uint64_t{100} << 30, std::chrono::minutes(5)),
              300);
  }
  EXPECT_EQ(SecondsUntilDue(1, 0, false, 1 << 30, std::chrono::seconds(5)), 5);
}

TEST(CompactionSchedule, LeavesLittleGarbageAloneUnlessMemoryIsFull) {
  EXPECT_EQ(SecondsUntilDue(1, 1), -1);
  EXPECT_EQ(SecondsUntilDue(1, 0, /*is_memory_full=*/true), 1);
}

}  // namespace
}  // namespace vectron::worker
