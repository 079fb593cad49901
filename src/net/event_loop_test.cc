#include "net/event_loop.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>
#include <memory>
#include <optional>
#include <stdexcept>
#include <vector>

#include "base/runtime.h"

namespace vectron::net {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;

TEST(EventLoopTest, StopRunsPostedTasksInOrderAndDropsDelayedTasks) {
  const auto loop = *EventLoop::Start(&SystemRuntime(), {.name = "test"});
  const auto captured = std::make_shared<int>();
  loop->PostAfter(hours(1), [captured] { FAIL() << "ran early"; });
  std::vector<int> order;
  loop->Post([&] { order.push_back(1); });
  loop->Post([&] {
    order.push_back(2);
    loop->Post([&] { order.push_back(3); });
  });
  loop->Stop();
  EXPECT_THAT(order, ::testing::ElementsAre(1, 2, 3));
  EXPECT_EQ(captured.use_count(), 1);
  EXPECT_FALSE(loop->Post([] { FAIL() << "ran after Stop"; }));
}

TEST(EventLoopTest, TaskThatRepostsItselfDoesNotStarveTimers) {
  const auto loop = *EventLoop::Start(&SystemRuntime(), {.name = "test"});
  bool fired = false;
  std::promise<void> ended;
  std::function<void()> spin = [&] { fired ? ended.set_value() : void(loop->Post(spin)); };
  loop->Post(spin);
  loop->PostAfter(milliseconds(1), [&] { fired = true; });
  ended.get_future().wait();
  loop->Stop();
}

TEST(EventLoopTest, CanContinueAfterException) {
  const auto loop =
      *EventLoop::Start(&SystemRuntime(), {.name = "test", .catches_exceptions = true});
  loop->Post([] { throw std::runtime_error("expected"); });
  bool ran = false;
  loop->RunAndWait([&] { ran = true; });
  EXPECT_TRUE(ran);
}

TEST(TimerTest, SetReplacesThePreviousDeadline) {
  const auto loop = *EventLoop::Start(&SystemRuntime(), {.name = "test"});
  for (const Duration first : {Duration(milliseconds(1)), Duration(hours(1))}) {
    std::optional<Timer> timer;
    std::promise<TimePoint> fired;
    const TimePoint begin = SystemRuntime().Now();
    loop->RunAndWait([&] {
      timer.emplace(loop.get(), [&](TimePoint deadline) { fired.set_value(deadline); });
      timer->Set(begin + first);
      timer->Set(begin + milliseconds(20));
    });
    EXPECT_EQ(fired.get_future().get(), begin + milliseconds(20));
    EXPECT_GE(SystemRuntime().Now(), begin + milliseconds(20));
    loop->RunAndWait([&] { timer.reset(); });
  }
}

}  // namespace
}  // namespace vectron::net
