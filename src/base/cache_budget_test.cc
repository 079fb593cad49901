#include "base/cache_budget.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <utility>

#include "base/memory_governor.h"

namespace vectron {
namespace {

// With this limit, writes are rejected from 80 units, caches shrink above 75, and grow up to 72.
constexpr uint64_t kCacheUnit = 10 << 20;

class FakeCache final : public CacheBudget::Cache {
 public:
  FakeCache(CacheBudget* budget, uint64_t* resident_units)
      : budget_(*budget), resident_units_(*resident_units) {
    budget_.Register(this);
  }
  ~FakeCache() { budget_.Unregister(this); }

  void Fill(uint64_t units_max) {
    for (; units < units_max && budget_.HasRoom(*this); ++units, ++resident_units_) {
      budget_.OnCached(kCacheUnit);
    }
  }
  uint64_t Release(uint64_t bytes) override {
    const uint64_t count = std::min(units, (bytes + kCacheUnit - 1) / kCacheUnit);
    units -= count;
    evicted_units_ += count;
    budget_.OnEvicted(count * kCacheUnit);
    if (!has_reader) {
      resident_units_ -= evicted_units_;
      budget_.OnFreed(std::exchange(evicted_units_, 0) * kCacheUnit);
    }
    return count * kCacheUnit;
  }

  uint64_t units = 0;
  bool has_reader = false;

 private:
  CacheBudget& budget_;
  uint64_t& resident_units_;
  uint64_t evicted_units_ = 0;
};

class CacheBudgetTest : public ::testing::Test {
 protected:
  void Allocate(uint64_t units) {
    resident_units_ += units;
    memory_.Tick();
  }

  uint64_t resident_units_ = 12;
  MemoryGovernor memory_{100 * kCacheUnit, [this] { return resident_units_ * kCacheUnit; }};
  CacheBudget& budget_ = memory_.caches();
  FakeCache first_{&budget_, &resident_units_};
  FakeCache second_{&budget_, &resident_units_};
};

TEST_F(CacheBudgetTest, CachesUseSpareMemoryAndGiveItBackWithHysteresis) {
  first_.Fill(100);
  EXPECT_EQ(first_.units, 60u);
  EXPECT_EQ(memory_.UsedBytes(), 12 * kCacheUnit);
  Allocate(3);
  first_.Fill(100);
  EXPECT_EQ(first_.units, 60u);
  Allocate(1);
  first_.Fill(100);
  EXPECT_EQ(first_.units, 56u);
  ASSERT_EQ(MemoryReservation(&memory_).ReclaimAndResize(50 * kCacheUnit), OkStatus());
  EXPECT_EQ(first_.units, 6u);
  memory_.Tick();
  first_.Fill(100);
  EXPECT_EQ(first_.units, 56u);
}

TEST_F(CacheBudgetTest, EvictedBytesCountAsUsedUntilFreedAndAreNotEvictedTwice) {
  first_.Fill(100);
  first_.has_reader = true;
  Allocate(10);
  memory_.Tick();
  EXPECT_EQ(first_.units, 50u);
  EXPECT_EQ(memory_.UsedBytes(), 32 * kCacheUnit);
  first_.has_reader = false;
  memory_.Tick();
  EXPECT_EQ(memory_.UsedBytes(), 22 * kCacheUnit);
}

TEST_F(CacheBudgetTest, LeastRecentlyUsedCacheShrinksFirst) {
  first_.Fill(30);
  second_.Fill(30);
  memory_.Tick();
  budget_.RecordUse(first_, /*wants_room=*/false);
  Allocate(35);
  EXPECT_EQ(first_.units, 25u);
  EXPECT_EQ(second_.units, 0u);
}

TEST_F(CacheBudgetTest, IdleCacheGivesWayToOneInUse) {
  for (int tick = 0; tick < 1500; ++tick) {
    first_.Fill(100);
    second_.Fill(40);
    budget_.RecordUse(second_, /*wants_room=*/second_.units < 40);
    memory_.Tick();
    if (tick == 100) {
      EXPECT_EQ(second_.units, 0u) << "the first cache is not idle yet";
    }
  }
  EXPECT_EQ(first_.units, 20u);
  EXPECT_EQ(second_.units, 40u);
}

}  // namespace
}  // namespace vectron
