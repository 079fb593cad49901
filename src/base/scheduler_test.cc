#include "base/scheduler.h"

#include <gtest/gtest.h>

#include <atomic>
#include <latch>

#include "base/testing/eventually.h"
#include "base/testing/manual_runtime.h"

namespace vectron {
namespace {

using Job = Scheduler::Job;
constexpr auto kHigh = Scheduler::Priority::kHigh;
constexpr auto kLow = Scheduler::Priority::kLow;

// Returns once a scheduler with one thread has given a turn to everything that was waiting.
void AwaitTurns(Scheduler& scheduler, Scheduler::Priority priority) {
  std::atomic<bool> is_done{false};
  scheduler.Submit(priority, [&] { is_done = true; });
  ASSERT_TRUE(Eventually([&] { return is_done.load(); }));
}

TEST(SchedulerTest, AJobWithEndlessWorkTakesTurnsWithTheOthers) {
  Scheduler scheduler(&SystemRuntime(), {});
  int endless_count = 0;
  std::vector<int> seen;
  std::atomic<bool> is_done{false};
  Job endless(
      &scheduler, kLow,
      [&] {
        ++endless_count;
        return Job::kAtOnce;
      },
      Job::Threads::kAll);
  Job other(&scheduler, kLow, [&] {
    seen.push_back(endless_count);
    return (is_done = seen.size() == 5) ? Job::kIdle : Job::kAtOnce;
  });
  endless.Wake();
  other.Wake();
  ASSERT_TRUE(Eventually([&] { return is_done.load(); }));
  endless.Stop();
  EXPECT_EQ(seen.back(), seen.front() + 4);
}

TEST(SchedulerTest, ALongStepDelaysNoOtherPriority) {
  std::latch may_end(1);
  Scheduler scheduler(&SystemRuntime(), {});
  scheduler.Submit(Scheduler::Priority::kDisk, [&] { may_end.wait(); });
  AwaitTurns(scheduler, kHigh);
  AwaitTurns(scheduler, kLow);
  may_end.count_down();
}

TEST(SchedulerTest, WakingARunningJobGivesItOneMoreStepAfterwards) {
  Scheduler scheduler(&SystemRuntime(), {.high_thread_count = 3});
  std::atomic<int> count{0};
  std::latch may_end(1);
  Job job(&scheduler, kHigh, [&] {
    ++count;
    may_end.wait();
    return Job::kIdle;
  });
  job.Wake();
  ASSERT_TRUE(Eventually([&] { return count == 1; }));
  for (int i = 0; i < 3; ++i) job.Wake();
  AwaitTurns(scheduler, kHigh);
  EXPECT_EQ(count, 1);
  may_end.count_down();
  ASSERT_TRUE(Eventually([&] { return count == 2; }));
  AwaitTurns(scheduler, kHigh);
  job.Stop();
  EXPECT_EQ(count, 2);
}

TEST(SchedulerTest, OneJobCanUseAllThreads) {
  Scheduler scheduler(&SystemRuntime(), {.low_thread_count = 3});
  std::atomic<int> count{0};
  std::latch all_running(3);
  const auto step = [&] {
    const int number = count++;
    if (number > 0 && number <= 3) all_running.arrive_and_wait();
    return number == 0 ? Job::kAtOnce : Job::kIdle;
  };
  Job job(&scheduler, kLow, step, Job::Threads::kAll);
  job.Wake();
  EXPECT_TRUE(Eventually([&] { return all_running.try_wait(); }));
}

TEST(SchedulerTest, APauseEndsAtItsTimeOrWhenTheJobIsWoken) {
  testing::ManualRuntime runtime;
  Scheduler scheduler(&runtime, {});
  std::atomic<int> count{0};
  Job job(&scheduler, kLow, [&] {
    ++count;
    return Duration(std::chrono::milliseconds(5));
  });
  for (const int expected : {1, 2}) {
    job.Wake();
    AwaitTurns(scheduler, kLow);
    AwaitTurns(scheduler, kLow);
    EXPECT_EQ(count, expected);
  }
  runtime.Advance(std::chrono::milliseconds(5));
  EXPECT_TRUE(Eventually([&] { return count == 3; }));
}

TEST(SchedulerTest, StopDoesNotWaitForAJobThatIsOnlyQueued) {
  Scheduler scheduler(&SystemRuntime(), {.low_thread_count = 0});
  Job job(&scheduler, kLow, [] {
    ADD_FAILURE();
    return Job::kIdle;
  });
  job.Wake();
  job.Stop();
  job.Wake();
}

}  // namespace
}  // namespace vectron
