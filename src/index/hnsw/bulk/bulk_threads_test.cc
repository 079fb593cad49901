#include <gtest/gtest.h>

#include <atomic>
#include <vector>

#include "base/runtime.h"
#include "base/thread.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

// Three threads share the batches, while one replaces vectors and one searches. Replacement deletes
// leaders and candidates, and reuses their slots.
TEST(BulkBuilderThreads, BuildsWhileVectorsAreReplacedAndSearched) {
  constexpr size_t kStableCount = 500;
  constexpr size_t kLiveCount = 3000;
  constexpr size_t kBurstSize = 1000;
  const testing::Vectors vectors = testing::ClusteredVectors(9000, 16, 1);
  const auto index =
      testing::MakeIndex({.dimension = 16, .m = 8, .ef_construction = 64, .bulk_backlog_min = 100});
  std::vector<Slot> slots =
      testing::PutAll(*index, {vectors.begin(), vectors.begin() + kLiveCount});
  std::atomic<bool> is_written = false;
  const auto is_done = [&] { return is_written && index->Stats().unindexed_vector_count == 0; };
  size_t search_count = 0;
  size_t missed_count = 0;
  SystemRuntime().RunInParallel("bulk", 5, [&](int thread) {
    if (thread == 0) {
      for (size_t i = kLiveCount; i < vectors.size(); ++i) {
        const size_t replaced = kStableCount + i % (kLiveCount - kStableCount);
        testing::Replace(*index, &slots[replaced], vectors[i], testing::LabelOf(i));
        if (i % kBurstSize == 0) testing::IndexAll(*index);
      }
      is_written = true;
    }
    while (thread == 1 && (search_count < 1000 || !is_done())) {
      const size_t i = search_count++ % kStableCount;
      missed_count +=
          testing::SearchOrDie(*index, vectors[i], {.k = 1})[0].label != testing::LabelOf(i);
    }
    while (!is_done()) {
      index->IndexPending(16);
      index->Consolidate();
    }
  });
  testing::IndexAll(*index);
  testing::ConsolidateAll(*index);
  EXPECT_LE(missed_count, search_count / 50);
  EXPECT_EQ(index->Stats().live_count, kLiveCount);
  EXPECT_EQ(testing::CountUnreachable(*index), 0u);
  EXPECT_GE(testing::RecallAt10(*index, testing::ClusteredVectors(100, 16, 2), 64), 0.95);
}

}  // namespace
}  // namespace vectron::index
