#include "index/hnsw/memory/epoch.h"

#include <gtest/gtest.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "base/thread.h"

namespace vectron::index {
namespace {

TEST(EpochManager, OnlyEarlierGuardsDelayReclamation) {
  EpochManager epochs;
  EXPECT_TRUE(epochs.CanReclaim(epochs.Advance()));
  EpochManager::Guard earlier = epochs.Enter();
  const uint64_t first = epochs.Advance();
  EpochManager::Guard later = epochs.Enter();
  const uint64_t second = epochs.Advance();
  EXPECT_FALSE(epochs.CanReclaim(first));
  earlier = {};
  EXPECT_TRUE(epochs.CanReclaim(first));
  EXPECT_FALSE(epochs.CanReclaim(second));
  later = {};
  EXPECT_EQ(epochs.ReclaimableEpoch(), second);
}

TEST(EpochManager, RetiredObjectOutlivesAnyNumberOfGuards) {
  EpochManager epochs;
  std::vector<EpochManager::Guard> guards(200);
  for (EpochManager::Guard& guard : guards) guard = epochs.Enter();
  auto object = std::make_shared<int>();
  const std::weak_ptr<int> observer = object;
  epochs.Retire(std::move(object));
  for (EpochManager::Guard& guard : guards) {
    epochs.Collect();
    ASSERT_FALSE(observer.expired());
    guard = {};
  }
  epochs.Collect();
  EXPECT_TRUE(observer.expired());
}

// The writer keeps replacing a cell and zeroes old cells once they are reclaimable. No reader may
// see a zeroed cell.
TEST(EpochManager, NothingIsReclaimedWhileVisibleToReader) {
  struct Cell {
    std::atomic<uint64_t> value{1};
  };
  EpochManager epochs;
  std::vector<std::unique_ptr<Cell>> cells;
  cells.push_back(std::make_unique<Cell>());
  std::atomic<Cell*> current{cells.back().get()};
  std::atomic<bool> stop{false};
  std::atomic<uint64_t> failure_count{0};
  const auto read = [&] {
    while (!stop) {
      const auto guard = epochs.Enter();
      const Cell* cell = current.load(std::memory_order_acquire);
      for (int i = 0; i < 10; ++i) failure_count += cell->value.load() == 0 ? 1 : 0;
    }
  };
  Thread first("reader-1", ThreadPriority::kNormal, read);
  Thread second("reader-2", ThreadPriority::kNormal, read);
  struct RetiredCell {
    Cell* cell;
    uint64_t epoch;
  };
  std::vector<RetiredCell> retired;
  uint64_t reclaimed_count = 0;
  for (int i = 0; i < 20'000 || (reclaimed_count < 100 && i < 2'000'000); ++i) {
    Cell* old = current.load();
    cells.push_back(std::make_unique<Cell>());
    current.store(cells.back().get(), std::memory_order_release);
    retired.push_back({old, epochs.Advance()});
    const uint64_t epoch = epochs.ReclaimableEpoch();
    while (reclaimed_count < retired.size() && retired[reclaimed_count].epoch <= epoch) {
      retired[reclaimed_count++].cell->value.store(0);
    }
  }
  stop = true;
  first.Join();
  second.Join();
  EXPECT_EQ(failure_count, 0u);
  EXPECT_GT(reclaimed_count, 0u);
}

}  // namespace
}  // namespace vectron::index
