#include "base/timer_queue.h"

#include <gtest/gtest.h>

#include <future>
#include <vector>

#include "base/runtime.h"

namespace vectron {
namespace {

using std::chrono::milliseconds;

// Records values from tasks and lets the test wait for them.
class Trace {
 public:
  void Add(int value) {
    MutexLock lock(mutex_);
    values_.push_back(value);
    changed_.NotifyAll();
  }
  std::vector<int> WaitFor(size_t count) {
    MutexLock lock(mutex_);
    while (values_.size() < count) changed_.Wait(mutex_);
    return values_;
  }
  size_t Count() {
    MutexLock lock(mutex_);
    return values_.size();
  }

 private:
  Mutex mutex_;
  CondVar changed_;
  std::vector<int> values_;
};

TEST(TimerQueueTest, RunsTasksInTimeOrder) {
  Trace trace;
  TimerQueue timers(&SystemRuntime(), "test-timers");
  const TimePoint now = SystemRuntime().Now();
  timers.RunAt(now + milliseconds(30), [&] { trace.Add(3); });
  timers.RunAt(now + milliseconds(10), [&] { trace.Add(1); });
  timers.RunAt(now + milliseconds(10), [&] { trace.Add(2); });
  timers.RunAt(now - milliseconds(10), [&] { trace.Add(0); });
  EXPECT_EQ(trace.WaitFor(4), (std::vector<int>{0, 1, 2, 3}));
  EXPECT_GE(SystemRuntime().Now(), now + milliseconds(30));
}

TEST(TimerQueueTest, TasksDoNotRunAfterCancelOrStop) {
  Trace trace;
  TimerQueue timers(&SystemRuntime(), "test-timers");
  const auto id = timers.RunAfter(milliseconds(5), [&] { trace.Add(1); });
  EXPECT_TRUE(timers.Cancel(id));
  EXPECT_FALSE(timers.Cancel(id));
  timers.RunAfter(milliseconds(10), [&] { trace.Add(2); });
  EXPECT_EQ(trace.WaitFor(1), std::vector<int>{2});
  timers.RunAfter(std::chrono::hours(1), [&] { trace.Add(3); });
  timers.Stop();
  timers.RunAfter(milliseconds(0), [&] { trace.Add(4); });
  EXPECT_EQ(trace.Count(), 1u);
}

TEST(TimerQueueTest, UrgentTasksOvertakeOthersAndKeepTheirOwnOrder) {
  std::vector<int> order;
  std::promise<void> finished;
  TimerQueue timers(&SystemRuntime(), "test-timers");
  timers.Post([&] {
    timers.Post([&] { order.push_back(3); });
    timers.PostUrgent([&] { order.push_back(1); });
    timers.PostUrgent([&] { order.push_back(2); });
    timers.Post([&] { finished.set_value(); });
  });
  finished.get_future().wait();
  EXPECT_EQ(order, (std::vector<int>{1, 2, 3}));
}

TEST(TimerQueueTest, TasksMayAddTasks) {
  Trace trace;
  TimerQueue timers(&SystemRuntime(), "test-timers");
  timers.RunAfter(milliseconds(0),
                  [&] { timers.RunAfter(milliseconds(0), [&] { trace.Add(1); }); });
  EXPECT_EQ(trace.WaitFor(1), std::vector<int>{1});
}

}  // namespace
}  // namespace vectron
