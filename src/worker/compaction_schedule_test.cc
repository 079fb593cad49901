#include "worker/compaction_schedule.h"

#include <gtest/gtest.h>

namespace vectron::worker {
namespace {

// Returns the seconds until a replica with 1 GiB and a million vectors is due, or -1 if that takes
// more than a day.
int SecondsUntilDue(uint64_t deleted, uint64_t deleted_per_second, bool is_memory_full = false) {
  CompactionSchedule schedule;
  CompactionSchedule::Observed replica{
      {.vector_count = deleted}, 1'000'000, 1 << 30, is_memory_full};
  for (int second = 0; second < 86'400; ++second) {
    if (schedule.IsDue(replica, TimePoint() + std::chrono::seconds(1000 + second))) return second;
    replica.garbage.vector_count += deleted_per_second;
  }
  return -1;
}

TEST(CompactionSchedule, NothingIsDueWithoutGarbage) { EXPECT_EQ(SecondsUntilDue(0, 0, true), -1); }

TEST(CompactionSchedule, MuchGarbageIsDueSoonEvenIfDeletesContinue) {
  EXPECT_EQ(SecondsUntilDue(300'000, 0), 10);
  EXPECT_EQ(SecondsUntilDue(300'000, 1), 60);
}

TEST(CompactionSchedule, TenPercentGarbageIsDueWithinMinutes) {
  EXPECT_NEAR(SecondsUntilDue(111'111, 0), 240, 1);
}

TEST(CompactionSchedule, OneDeleteWaitsUnlessMemoryIsFull) {
  EXPECT_EQ(SecondsUntilDue(1, 0), 1024);
  EXPECT_EQ(SecondsUntilDue(1, 0, true), 1);
}

}  // namespace
}  // namespace vectron::worker
