#include "base/periodic_task.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>

#include "base/testing/eventually.h"

namespace vectron {
namespace {

TEST(PeriodicTaskTest, RunsRepeatedly) {
  std::atomic<int> run_count{0};
  const PeriodicTask task(&SystemRuntime(), {"test", std::chrono::milliseconds(1)},
                          [&] { ++run_count; });
  EXPECT_TRUE(Eventually([&] { return run_count >= 3; }));
}

TEST(PeriodicTaskTest, StopsWithoutWaitingForThePeriod) {
  for (const bool runs_at_start : {false, true}) {
    int run_count = 0;
    {
      const PeriodicTask task(&SystemRuntime(), {"test", std::chrono::hours(1), runs_at_start},
                              [&] { ++run_count; });
    }
    EXPECT_EQ(run_count, runs_at_start ? 1 : 0);
  }
}

}  // namespace
}  // namespace vectron
