#include "base/budget.h"

#include <gtest/gtest.h>

#include "base/runtime.h"

namespace vectron {
namespace {

Status SpendWork(Budget* budget, uint64_t units) {
  return RunWithBudget(budget, [units] { return ChargeWorkOrFail(units); });
}

TEST(BudgetTest, WorkAccumulatesAcrossScopes) {
  Budget budget({.work_max = 100});
  EXPECT_TRUE(SpendWork(&budget, 60).ok());
  EXPECT_TRUE(SpendWork(&budget, 40).ok());
  EXPECT_EQ(ReasonOf(SpendWork(&budget, 1)), Reason::kLimitExceeded);
}

TEST(BudgetTest, OnlyTheInnermostScopeIsCharged) {
  Budget outer({.work_max = 10});
  Budget inner({.work_max = 10});
  const BudgetScope scope(&outer);
  EXPECT_TRUE(SpendWork(nullptr, 1'000'000).ok());
  EXPECT_FALSE(SpendWork(&inner, 1'000'000).ok());
  EXPECT_TRUE(CheckBudget().ok());
  EXPECT_FALSE(ChargeWork(1'000'000));
  EXPECT_FALSE(ChargeWork(0));
}

TEST(BudgetTest, CancellationStopsALoopAndDiscardsItsResult) {
  std::atomic<bool> cancelled{false};
  Budget budget({.work_max = 1'000'000, .cancelled = &cancelled});
  const StatusOr<int> result = RunWithBudget(&budget, [&]() -> StatusOr<int> {
    while (ChargeWork(work::kStep)) cancelled = true;
    return 1;
  });
  EXPECT_EQ(ReasonOf(result.status()), Reason::kCancelled);
}

TEST(BudgetTest, ExpiredDeadlinePreventsWork) {
  Budget budget({.clock = &SystemRuntime(), .deadline = SystemRuntime().Now()});
  EXPECT_EQ(ReasonOf(SpendWork(&budget, 1)), Reason::kDeadlineExceeded);
  EXPECT_EQ(budget.work_used(), 0u);
}

TEST(BudgetTest, DestroyingMemoryChargeReturnsItsBytesToTheBudget) {
  const auto budget = std::make_shared<Budget>(Budget::Options{.memory_bytes_max = 100});
  MemoryCharge outer_charge(budget);
  {
    const BudgetScope scope(budget.get());
    MemoryCharge temporary;
    EXPECT_TRUE(temporary.Add(60).ok());
    EXPECT_EQ(ReasonOf(outer_charge.Add(41)), Reason::kLimitExceeded);
  }
  EXPECT_TRUE(outer_charge.Add(100).ok());
}

TEST(BudgetTest, FullMemoryPoolRejectsOnlyLargeRequests) {
  const auto pool = std::make_shared<RequestMemoryPool>(8 << 20);
  const auto request = [&] {
    return MemoryCharge(std::make_shared<Budget>(Budget::Options{.pool = pool}));
  };
  {
    MemoryCharge first = request();
    MemoryCharge second = request();
    ASSERT_TRUE(first.Add(4 << 20).ok());
    ASSERT_TRUE(second.Add(4 << 20).ok());
    EXPECT_EQ(ReasonOf(request().Add(1 << 20)), Reason::kOverloaded);
    EXPECT_TRUE(request().Add(1'000).ok());
  }
  EXPECT_EQ(pool->used(), 0u);
  EXPECT_EQ(ReasonOf(request().Add(9 << 20)), Reason::kLimitExceeded)
      << "a request larger than the whole pool must get a non-retryable error";
}

}  // namespace
}  // namespace vectron
