#include "base/task.h"

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <stdexcept>
#include <utility>

#include "base/callback.h"
#include "base/runtime.h"
#include "base/sync_call.h"
#include "base/timer_queue.h"

namespace vectron {
namespace {

using FakeCall = absl::AnyInvocable<void(Callback<int>)>;

// The tests see from `token` whether the coroutines still exist.
Task<int> CallOnce(FakeCall* call, std::shared_ptr<int> /*token*/) {
  co_return co_await AwaitCall<int>([&](auto done) { (*call)(std::move(done)); });
}

Task<int> SumOfCalls(FakeCall call, int count, std::shared_ptr<int> token = nullptr) {
  int sum = 0;
  for (int i = 0; i < count; ++i) {
    VECTRON_CO_ASSIGN_OR_RETURN(const int value, co_await CallOnce(&call, token));
    sum += value;
  }
  co_return sum;
}

class TaskTest : public ::testing::Test {
 protected:
  // Returns a task that leaves the callback of each of its calls in `pending_`.
  Task<int> WaitingTask(int count) {
    return SumOfCalls([this](Callback<int> done) { pending_ = std::move(done); }, count, token_);
  }
  Callback<int> Recorder() {
    return [this, token = token_](StatusOr<int> result) { result_ = std::move(result); };
  }
  void Complete(StatusOr<int> result) { std::exchange(pending_, nullptr)(std::move(result)); }

  const std::shared_ptr<int> token_ = std::make_shared<int>();
  Callback<int> pending_;
  std::optional<StatusOr<int>> result_;
};

TEST_F(TaskTest, ContinuesAfterEachCallback) {
  WaitingTask(2).Start(Recorder());
  Complete(3);
  EXPECT_FALSE(result_.has_value());
  Complete(4);
  EXPECT_EQ(result_, StatusOr<int>(7));
  EXPECT_EQ(token_.use_count(), 1);
}

TEST_F(TaskTest, ReturnsTheFirstError) {
  WaitingTask(2).Start(Recorder());
  Complete(InvalidArgument("no"));
  EXPECT_EQ(result_, StatusOr<int>(InvalidArgument("no")));
  EXPECT_FALSE(pending_);
}

TEST_F(TaskTest, DoesNothingUnlessStarted) {
  static_cast<void>(WaitingTask(1));
  EXPECT_FALSE(pending_);
  EXPECT_EQ(token_.use_count(), 1);
}

TEST_F(TaskTest, IsDestroyedBeforeItsResultIsDelivered) {
  int64_t use_count = 0;
  WaitingTask(1).Start([&](const StatusOr<int>&) { use_count = token_.use_count(); });
  Complete(1);
  EXPECT_EQ(use_count, 1);
}

TEST_F(TaskTest, DroppingACallbackDestroysAllWaitingTasks) {
  WaitingTask(1).Start(Recorder());
  EXPECT_GT(token_.use_count(), 1);
  pending_ = nullptr;
  EXPECT_EQ(token_.use_count(), 1);

  SumOfCalls([](Callback<int>) {}, 1, token_).Start(Recorder());  // dropped during the call
  EXPECT_EQ(token_.use_count(), 1);
  EXPECT_FALSE(result_.has_value());
}

TEST_F(TaskTest, ExceptionBecomesAnErrorOnceTheCallbackIsGone) {
  auto call = [this](Callback<int> done) {
    pending_ = std::move(done);
    throw std::runtime_error("thrown");
  };
  SumOfCalls(call, 1).Start(Recorder());
  EXPECT_FALSE(result_.has_value());
  pending_ = nullptr;
  EXPECT_EQ(result_, StatusOr<int>(Internal("thrown")));
}

TEST_F(TaskTest, CallsThatCompleteAtOnceDoNotGrowTheStack) {
  SumOfCalls([](Callback<int> done) { done(1); }, 100'000).Start(Recorder());
  EXPECT_EQ(result_, StatusOr<int>(100'000));
}

TEST_F(TaskTest, CallbacksMayRaceWithTheirCalls) {
  TimerQueue queues[] = {{&SystemRuntime(), "even"}, {&SystemRuntime(), "odd"}};
  auto call = [&, count = 0](Callback<int> done) mutable {
    queues[++count % 2].Post([done = std::move(done)]() mutable { done(1); });
  };
  const StatusOr<int> sum =
      SyncCall<int>([&](Callback<int> done) { SumOfCalls(call, 200).Start(std::move(done)); });
  EXPECT_EQ(sum, StatusOr<int>(200));
}

}  // namespace
}  // namespace vectron
