#include "base/fair_executor.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "base/runtime.h"

namespace vectron {
namespace {

TEST(FairExecutorTest, GrantsSlotsUpToConcurrency) {
  FairExecutor executor(&SystemRuntime(), {"test", 2, 4});
  {
    const auto first = executor.TryAcquireSlot();
    const auto second = executor.TryAcquireSlot();
    EXPECT_TRUE(first);
    EXPECT_TRUE(second);
    EXPECT_FALSE(executor.TryAcquireSlot());
    EXPECT_EQ(executor.running_count(), 2u);
  }
  EXPECT_TRUE(executor.TryAcquireSlot());
}

TEST(FairExecutorTest, QueueIsBoundedAndTasksWaitForSlotRelease) {
  FairExecutor executor(&SystemRuntime(), {"test", 1, 2});
  std::atomic<int> run_count{0};
  auto slot = std::make_unique<FairExecutor::Slot>(executor.TryAcquireSlot());
  EXPECT_TRUE(executor.TrySubmit(1, [&] { ++run_count; }));
  EXPECT_TRUE(executor.TrySubmit(1, [&] { ++run_count; }));
  EXPECT_FALSE(executor.TrySubmit(1, [&] { ++run_count; }));
  EXPECT_EQ(executor.queue_length(), 2u);
  EXPECT_EQ(run_count, 0);
  slot.reset();
  executor.Stop();
  EXPECT_EQ(run_count, 2);
  EXPECT_FALSE(executor.TrySubmit(1, [] {}));
}

TEST(FairExecutorTest, NeverExceedsConcurrency) {
  FairExecutor executor(&SystemRuntime(), {"test", 2, 1000});
  std::atomic<int> running{0};
  std::atomic<int> running_max{0};
  std::atomic<int> done{0};
  const auto work = [&] {
    const int now = ++running;
    int seen = running_max;
    while (seen < now && !running_max.compare_exchange_weak(seen, now)) {
    }
    --running;
    ++done;
  };
  std::vector<std::future<void>> callers;
  for (int t = 0; t < 4; ++t) {
    callers.push_back(std::async(std::launch::async, [&] {
      for (int i = 0; i < 500; ++i) {
        if (const auto slot = executor.TryAcquireSlot()) {
          work();
        } else {
          while (!executor.TrySubmit(1, work)) {
          }
        }
      }
    }));
  }
  for (auto& caller : callers) caller.get();
  executor.Stop();
  EXPECT_EQ(done, 2000);
  EXPECT_LE(running_max, 2);
}

// An executor with a concurrency of 1 and two extra threads, one of which is reserved for
// kSystemSchedulingKey. A key gets an extra thread only if it has no running task. Tasks block
// until the test ends.
class SaturatedExecutorTest : public ::testing::Test {
 protected:
  ~SaturatedExecutorTest() override { release_.set_value(); }

  std::future<void> SubmitBlocking(SchedulingKey key,
                                   FairExecutor::IsAbandoned is_abandoned = nullptr) {
    std::promise<void> started;
    std::future<void> future = started.get_future();
    EXPECT_TRUE(executor_.TrySubmit(
        key,
        [started = std::move(started), released = released_]() mutable {
          started.set_value();
          released.wait();
        },
        std::move(is_abandoned)));
    return future;
  }
  static bool WaitForStart(const std::future<void>& task) {
    return task.wait_for(std::chrono::seconds(30)) == std::future_status::ready;
  }

  std::atomic<bool> abandoned_{false};
  std::promise<void> release_;
  const std::shared_future<void> released_ = release_.get_future();
  FairExecutor executor_{&SystemRuntime(),
                         {.name = "test", .queue_length_max = 1, .extra_thread_count_max = 2}};
};

TEST_F(SaturatedExecutorTest, FullQueueDoesNotAffectOtherKeys) {
  ASSERT_TRUE(WaitForStart(SubmitBlocking(1)));
  SubmitBlocking(1);
  EXPECT_FALSE(executor_.TrySubmit(1, [] {}));
  EXPECT_TRUE(WaitForStart(SubmitBlocking(2)));
  EXPECT_EQ(executor_.queue_length(), 1u);
}

TEST_F(SaturatedExecutorTest, LastThreadIsReservedForSystemKey) {
  ASSERT_TRUE(WaitForStart(SubmitBlocking(1)));
  ASSERT_TRUE(WaitForStart(SubmitBlocking(2)));
  SubmitBlocking(3);
  EXPECT_TRUE(WaitForStart(SubmitBlocking(kSystemSchedulingKey)));
  EXPECT_EQ(executor_.queue_length(), 1u);
}

// A task is abandoned when its request times out or is cancelled. It then runs immediately, so that
// it can report the error.
TEST_F(SaturatedExecutorTest, AbandonedTaskSkipsTheQueue) {
  ASSERT_TRUE(WaitForStart(SubmitBlocking(1)));
  const auto task = SubmitBlocking(1, [this] { return abandoned_.load(); });
  EXPECT_EQ(executor_.queue_length(), 1u);
  abandoned_ = true;
  EXPECT_TRUE(WaitForStart(task));
}

TEST(FairExecutorTest, WithoutThreadsRunsTasksOnlyOnRequest) {
  FairExecutor executor(&SystemRuntime(), {.name = "test", .concurrency = 0});
  int run_count = 0;
  executor.Submit(1, [&] { ++run_count; });
  EXPECT_EQ(run_count, 0);
  EXPECT_TRUE(executor.RunOne());
  EXPECT_EQ(run_count, 1);
  EXPECT_FALSE(executor.RunOne());
}

TEST(FairExecutorTest, ServesKeysRoundRobin) {
  FairExecutor executor(&SystemRuntime(), {.name = "test", .extra_thread_count_max = 0});
  std::vector<SchedulingKey> order;
  {
    const auto slot = executor.TryAcquireSlot();
    for (const SchedulingKey key : {1, 1, 1, 2, 2, 3}) {
      ASSERT_TRUE(executor.TrySubmit(key, [&order, key] { order.push_back(key); }));
    }
  }
  executor.Stop();
  EXPECT_EQ(order, (std::vector<SchedulingKey>{1, 2, 3, 1, 2, 1}));
}

}  // namespace
}  // namespace vectron
