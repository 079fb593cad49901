#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <roaring/roaring.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <limits>
#include <set>

#include "base/budget.h"
#include "index/common/offset_pagination.h"
#include "index/hnsw/hnsw.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::ByteVectors;
using testing::ClusteredVectors;
using testing::IndexAll;
using testing::MakeIndex;
using testing::PutAll;
using testing::SearchOrDie;
using testing::Vectors;

constexpr size_t kDimension = 16;
constexpr size_t kCount = 3000;

// The first page uses an ef so small that it misses some neighbors. Later pages use a larger ef and
// find them, which would push hits of the first page onto the second. `naive_repeat_count` counts
// the hits that would be repeated without SearchPages.
TEST(Pagination, OffsetPagesShareNoHit) {
  constexpr uint32_t kPage = 10;
  constexpr uint32_t kPages = 18;
  const auto index = MakeIndex({.dimension = 64, .m = 8, .ef_construction = 40});
  PutAll(*index, ClusteredVectors(8000, 64, 1));
  IndexAll(*index);
  size_t found = 0;
  size_t naive_repeat_count = 0;
  const Vectors queries = ClusteredVectors(20, 64, 2);
  for (const auto& query : queries) {
    const auto find = [&](const SearchOptions& options) { return index->Search(query, options); };
    const auto comes_before = [](const Hit& a, const Hit& b) {
      return a.distance != b.distance ? a.distance < b.distance : a.slot < b.slot;
    };
    const std::vector<Hit> first = *find({.k = kPage, .effort = {.ef = 12}});
    const std::vector<Hit> wide = *find({.k = 2 * kPage, .effort = {.ef = 256}});
    for (size_t i = kPage; i < wide.size(); ++i)
      naive_repeat_count += std::count(first.begin(), first.end(), wide[i]);
    std::set<Slot> returned;
    for (uint32_t page = 0; page < kPages; ++page) {
      SearchOptions options{.k = kPage * (page + 1), .effort = {.ef = 12}};
      const auto hits = page == 0 ? first : *SearchPages(kPage, options, find, comes_before);
      ASSERT_EQ(hits.size(), options.k);
      EXPECT_TRUE(std::is_sorted(hits.begin(), hits.end(), comes_before));
      for (size_t i = kPage * page; i < hits.size(); ++i) {
        EXPECT_TRUE(returned.insert(hits[i].slot).second) << page;
      }
    }
    for (const Hit& hit : SearchOrDie(*index, query, {.k = kPage * kPages, .exact = true})) {
      found += returned.count(hit.slot);
    }
  }
  EXPECT_GT(naive_repeat_count, 0u);
  EXPECT_GE(found * 100, queries.size() * kPage * kPages * 90);
}

// There are only two distinct scores, and thousands of vectors share each one. If a page skipped
// one of these tied hits, no later page would return it.
TEST(Pagination, CursorPagesReturnEveryHitOnceInOrder) {
  constexpr uint32_t kCount = 20'000;
  Vectors vectors = ClusteredVectors(kCount, 3, 1);
  for (uint32_t i = 0; i < kCount; ++i) vectors[i][0] = i % 2 == 0 ? 1.0f : 2.0f;
  // The vectors at odd positions have the higher score. Make half of them copies of one vector.
  for (uint32_t i = 1; i < kCount; i += 4) vectors[i] = vectors[1];
  const auto index =
      MakeIndex({.dimension = 3, .metric = Metric::kDot, .m = 4, .ef_construction = 16});
  PutAll(*index, vectors);
  IndexAll(*index);
  SearchOptions options{.k = kCount, .exact = true};
  options.label_less = std::less<>();
  const std::vector<float> query = {1, 0, 0};
  const auto expected = SearchOrDie(*index, query, options);
  options.exact = false;
  for (const uint32_t limit : {700u, 4096u}) {
    options.k = limit;
    options.after.reset();
    std::vector<Hit> returned;
    for (;;) {
      const auto page = SearchOrDie(*index, query, options);
      returned.insert(returned.end(), page.begin(), page.end());
      if (page.size() < limit) break;
      const uint64_t last = page.back().label;
      options.after = {.score = ScoreOf(Metric::kDot, page.back().distance),
                       .is_label_after = [last](uint64_t label) { return last < label; }};
    }
    EXPECT_EQ(returned, expected) << limit;
  }
}

// A third of the vectors equal the query. Another third are so close to it that their quantized
// codes cannot be told apart from those of the first third.
TEST(Pagination, CursorPagesReturnAllIdenticalVectors) {
  constexpr uint32_t kCount = 12'000;
  constexpr uint32_t kPage = 50;
  Vectors vectors = ClusteredVectors(kCount, 2, 1);
  const std::vector<float> repeated = vectors[0];
  for (uint32_t i = 0; i < kCount; ++i) {
    if (i % 3 == 0) vectors[i] = repeated;
    if (i % 3 == 1) vectors[i] = {repeated[0] + 1e-6f * static_cast<float>(i), repeated[1]};
  }
  const auto index = MakeIndex({.dimension = 2, .m = 4, .ef_construction = 16});
  PutAll(*index, vectors);
  IndexAll(*index);
  SearchOptions options{.k = kPage};
  options.label_less = std::less<>();
  for (uint32_t returned = 0; returned < kCount / 3; returned += kPage) {
    const auto page = SearchOrDie(*index, repeated, options);
    ASSERT_EQ(page.size(), kPage);
    for (uint32_t i = 0; i < kPage; ++i) {
      ASSERT_EQ(page[i].label, testing::LabelOf(3 * (returned + i)));
    }
    const uint64_t last = page.back().label;
    options.after = {.score = ScoreOf(Metric::kL2, page.back().distance),
                     .is_label_after = [last](uint64_t label) { return last < label; }};
  }
}

// k is so large that this test becomes slow if the search takes quadratic time to sort its hits.
TEST(LargeKSearch, ReturnsWholeIndexInOrder) {
  constexpr size_t kPoints = 60'000;
  HnswOptions index_options;
  index_options.dimension = 4;
  const auto index = MakeIndex(index_options);
  const Vectors points = ClusteredVectors(kPoints, 4, 5);
  PutAll(*index, points);  // Without IndexAll, the vectors are not added to the graph.
  index->Delete(7);
  SearchOptions options;
  options.k = std::numeric_limits<uint32_t>::max();
  const auto hits = SearchOrDie(*index, points[0], options);
  EXPECT_EQ(hits.size(), kPoints - 1);
  EXPECT_TRUE(std::is_sorted(hits.begin(), hits.end(), [](const Hit& a, const Hit& b) {
    return a.distance != b.distance ? a.distance < b.distance : a.slot < b.slot;
  }));
  EXPECT_TRUE(std::none_of(hits.begin(), hits.end(), [](const Hit& hit) { return hit.slot == 7; }));

  options.k = 10;
  options.effort = {.ef = kPoints};
  options.filter = [](Slot slot) { return slot % 2 == 1; };
  const auto odd = SearchOrDie(*index, points[0], options);
  options.exact = true;
  EXPECT_EQ(odd, SearchOrDie(*index, points[0], options));
  options.k = kPoints;
  options.label_less = [](uint64_t a, uint64_t b) { return a > b; };
  EXPECT_EQ(SearchOrDie(*index, points[0], options).size(), kPoints / 2 - 1);
}

// An exact search uses the 8-bit codes instead of the floats if quantization loses nothing, as for
// vectors of integers from 0 to 255. This must never change the results.
TEST(ExactSearch, LosslessCodesMatchFloats) {
  constexpr size_t kPoints = 1500;
  constexpr uint32_t kDimension = 600;
  HnswOptions options;
  options.dimension = kDimension;
  options.m = 4;
  options.ef_construction = 8;
  const auto quantized = MakeIndex(options);
  options.quantization = Quantization::kNone;
  const auto unquantized = MakeIndex(options);
  Vectors points = ByteVectors(kPoints, kDimension, 3);
  // The squared distance between an all-0 and an all-255 vector exceeds 2^24, so a float cannot
  // always represent such distances exactly.
  for (size_t i = 0; i < kPoints; i += 3) points[i].assign(kDimension, i % 2 == 0 ? 0.0f : 255.0f);
  for (size_t i = 0; i < kPoints; i += 3) points[i][i % kDimension] = 101;
  PutAll(*quantized, points);
  IndexAll(*quantized);  // Trains the quantizer.
  PutAll(*unquantized, points);
  const auto compare = [&](const std::vector<float>& query) {
    for (const uint32_t k : {10u, 1000u}) {
      for (const bool filtered : {false, true}) {
        SearchOptions search{.k = k, .exact = true};
        if (filtered) search.filter = [](Slot slot) { return slot % 3 == 0; };
        ASSERT_EQ(SearchOrDie(*quantized, query, search), SearchOrDie(*unquantized, query, search));
      }
    }
  };
  for (size_t i = 0; i < 30; ++i) compare(points[i]);
  std::vector<float> non_integer_vector = points[1];
  non_integer_vector[0] += 0.5f;
  compare(non_integer_vector);
  // Inserting a vector with a non-integer component makes the codes lossy.
  for (const auto& index : {quantized.get(), unquantized.get()})
    ASSERT_TRUE(index->Put(non_integer_vector, 0).ok());
  compare(non_integer_vector);
  compare(points[1]);
}

TEST(SearchLimits, EveryTraversalCountsWorkAndStopsWhenWorkBudgetIsExhausted) {
  HnswOptions options;
  options.dimension = kDimension;
  const auto index = MakeIndex(options);
  PutAll(*index, ClusteredVectors(kCount, kDimension, 1));
  IndexAll(*index);
  const auto query = ClusteredVectors(1, kDimension, 2)[0];
  const auto search_with = [&](Budget* budget, FilterPlan plan) {
    SearchOptions search;
    search.effort = {.ef = 1280};
    search.filter_plan = plan;
    if (plan != FilterPlan::kAuto) search.filter = [](Slot slot) { return slot % 8 != 0; };
    const BudgetScope scope(budget);
    return index->Search(query, search).status();
  };
  // In this test, kAuto stands for the unfiltered search.
  for (const auto plan : {FilterPlan::kAuto, FilterPlan::kTwoHop, FilterPlan::kInline}) {
    Budget unlimited({.work_max = UINT64_MAX});
    EXPECT_TRUE(search_with(&unlimited, plan).ok());
    EXPECT_GE(unlimited.work_used(), 1000 * work::kRecord);
    Budget small({.work_max = 1});
    EXPECT_EQ(ReasonOf(search_with(&small, plan)), Reason::kLimitExceeded);
    EXPECT_LT(small.work_used(), unlimited.work_used() / 2);
  }
}

TEST(SearchLimits, CancellationAbortsAScan) {
  HnswOptions options;
  options.dimension = kDimension;
  const auto index = MakeIndex(options);
  PutAll(*index, ClusteredVectors(kCount, kDimension, 1));
  IndexAll(*index);
  std::vector<float> query(kDimension, 0.5f);
  std::atomic<bool> cancelled = false;
  uint64_t checked = 0;
  SearchOptions search;
  Budget budget({.cancelled = &cancelled});
  const BudgetScope scope(&budget);
  search.filter = [&](Slot) {
    cancelled = ++checked > 200;
    CheckBudget().IgnoreError();
    return true;
  };
  search.filter_plan = FilterPlan::kScan;
  search.k = kCount;
  EXPECT_EQ(ReasonOf(index->Search(query, search).status()), Reason::kCancelled);
  EXPECT_LT(checked, 1000u);
}

}  // namespace
}  // namespace vectron::index
