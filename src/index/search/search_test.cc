#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <roaring/roaring.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <limits>
#include <set>

#include "base/budget.h"
#include "index/search/offset_pagination.h"
#include "index/search/search_cursor.h"
#include "index/testing/fixtures.h"
#include "index/vector_index.h"

namespace vectron::index {
namespace {

using testing::ByteVectors;
using testing::ClusteredVectors;
using testing::IndexAll;
using testing::MakeIndex;
using testing::PutAll;
using testing::SearchOrDie;
using testing::Vectors;

constexpr float kInfinity = std::numeric_limits<float>::infinity();
constexpr size_t kDimension = 16;
constexpr size_t kCount = 3000;

class Search : public ::testing::Test {
 protected:
  Search() : index_(MakeIndex(Options())) {
    PutAll(*index_, ClusteredVectors(kCount, kDimension, 1));
    IndexAll(*index_);
  }

  static IndexOptions Options() {
    IndexOptions options;
    options.dimension = kDimension;
    return options;
  }

  std::vector<Hit> ExactNeighbors(const std::vector<float>& query) const {
    SearchOptions options;
    options.k = kCount;
    options.exact = true;
    return SearchOrDie(*index_, query, options);
  }

  const std::unique_ptr<VectorIndex> index_;
  const Vectors queries_ = ClusteredVectors(20, kDimension, 2);
};

TEST_F(Search, RangeSearchHasHighRecall) {
  size_t expected_count = 0;
  size_t found = 0;
  for (const auto& query : queries_) {
    const auto truth = ExactNeighbors(query);
    for (const size_t in_range_count : {0u, 1u, 5u, 40u, 300u}) {
      const float radius =
          in_range_count == 0 ? truth[0].distance / 2 : truth[in_range_count - 1].distance;
      SearchOptions options;
      options.k = kCount;
      const auto hits = index_->RangeSearch(query, radius, options);
      ASSERT_TRUE(hits.ok());
      for (const Hit& hit : *hits) EXPECT_LE(hit.distance, radius);
      EXPECT_LE(hits->size(), in_range_count);
      EXPECT_TRUE(std::is_sorted(hits->begin(), hits->end(), [](const Hit& a, const Hit& b) {
        return a.distance < b.distance;
      }));
      expected_count += in_range_count;
      found += hits->size();
    }
  }
  EXPECT_GE(static_cast<double>(found), 0.98 * static_cast<double>(expected_count));
}

TEST_F(Search, RangeSearchRespectsLimitAndFilter) {
  const auto truth = ExactNeighbors(queries_[0]);
  const auto count = [&](float radius, const SearchOptions& options) {
    const auto hits = index_->RangeSearch(queries_[0], radius, options);
    EXPECT_TRUE(hits.ok());
    return hits.ok() ? hits->size() : 0;
  };
  SearchOptions options;
  options.k = 100;
  EXPECT_EQ(count(truth[499].distance, options), 100u);
  EXPECT_EQ(count(kInfinity, options), 100u);
  EXPECT_EQ(count(-kInfinity, options), 0u);
  options.k = std::numeric_limits<uint32_t>::max();
  EXPECT_EQ(count(kInfinity, options), kCount);
  options.exact = true;
  EXPECT_EQ(count(truth[499].distance, options), 500u);
  options.filter = [](Slot slot) { return slot % 2 == 0; };
  EXPECT_EQ(count(kInfinity, options), kCount / 2);
}

// The first page uses an ef so small that it misses some neighbors. Later pages use a larger ef and
// find them, which would push hits of the first page onto the second. `naive_repeat_count` counts
// the hits that would be repeated without SearchAfterFirstPage.
TEST(Pagination, OffsetPagesDoNotRepeatFirstPage) {
  constexpr uint32_t kPage = 10;
  constexpr uint32_t kPages = 6;
  const auto index = MakeIndex({.dimension = 64, .m = 8, .ef_construction = 40});
  PutAll(*index, ClusteredVectors(8000, 64, 1));
  IndexAll(*index);
  size_t found = 0;
  size_t naive_repeat_count = 0;
  const Vectors queries = ClusteredVectors(40, 64, 2);
  for (const auto& query : queries) {
    const auto find = [&](const SearchOptions& options) { return index->Search(query, options); };
    const auto comes_before = [](const Hit& a, const Hit& b) {
      return a.distance != b.distance ? a.distance < b.distance : a.slot < b.slot;
    };
    const std::vector<Hit> first = *find({.k = kPage, .ef = 12});
    const std::vector<Hit> wide = *find({.k = 2 * kPage, .ef = 256});
    for (size_t i = kPage; i < wide.size(); ++i)
      naive_repeat_count += std::count(first.begin(), first.end(), wide[i]);
    std::set<Slot> returned;
    for (uint32_t page = 0; page < kPages; ++page) {
      SearchOptions options{.k = kPage * (page + 1), .ef = 256};
      const auto hits =
          page == 0 ? first : *SearchAfterFirstPage({kPage, 12}, options, find, comes_before);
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
  IndexOptions index_options;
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
  options.ef = kPoints;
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
  IndexOptions options;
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

TEST_F(Search, RangeSearchReportsErrors) {
  const float nan = std::numeric_limits<float>::quiet_NaN();
  EXPECT_EQ(ReasonOf(index_->RangeSearch(queries_[0], nan, {}).status()), Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(index_->RangeSearch({queries_[0].data(), 3}, 1, {}).status()),
            Reason::kInvalidArgument);
  SearchOptions none;
  none.k = 0;
  EXPECT_EQ(ReasonOf(index_->RangeSearch(queries_[0], 1, none).status()), Reason::kInvalidArgument);
  Budget expired({.clock = &SystemClock(), .deadline = SystemClock().Now()});
  const BudgetScope scope(&expired);
  ASSERT_FALSE(CheckBudget().ok());
  EXPECT_EQ(ReasonOf(index_->RangeSearch(queries_[0], 1, {}).status()), Reason::kDeadlineExceeded);
}

TEST(SearchLimits, EveryTraversalCountsWorkAndStopsWhenWorkBudgetIsExhausted) {
  IndexOptions options;
  options.dimension = kDimension;
  const auto index = MakeIndex(options);
  PutAll(*index, ClusteredVectors(kCount, kDimension, 1));
  IndexAll(*index);
  const auto query = ClusteredVectors(1, kDimension, 2)[0];
  const auto search_with = [&](Budget* budget, FilterPlan plan) {
    SearchOptions search;
    search.ef = 1280;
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

TEST(SearchLimits, CancellationAbortsWholeBatch) {
  IndexOptions options;
  options.dimension = kDimension;
  const auto index = MakeIndex(options);
  PutAll(*index, ClusteredVectors(kCount, kDimension, 1));
  IndexAll(*index);
  std::vector<float> queries(20 * kDimension, 0.5f);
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
  EXPECT_EQ(ReasonOf(index->SearchBatch(queries, search).status()), Reason::kCancelled);
  EXPECT_LT(checked, 1000u);
}

TEST_F(Search, BatchMatchesIndividualSearches) {
  std::vector<float> all;
  for (const auto& query : queries_) all.insert(all.end(), query.begin(), query.end());
  const auto expect_same = [&](const SearchOptions& options) {
    const auto results = index_->SearchBatch(all, options);
    ASSERT_TRUE(results.ok());
    ASSERT_EQ(results->size(), queries_.size());
    for (size_t i = 0; i < queries_.size(); ++i) {
      EXPECT_EQ((*results)[i], SearchOrDie(*index_, queries_[i], options)) << i;
    }
  };
  SearchOptions options;
  expect_same(options);
  options.filter = [](Slot slot) { return slot % 10 < 3; };
  for (const auto plan : {FilterPlan::kScan, FilterPlan::kTwoHop, FilterPlan::kInline}) {
    options.filter_plan = plan;
    expect_same(options);
  }
  roaring_bitmap_t* slots = roaring_bitmap_from_range(0, kCount, 3);
  options.filter = nullptr;
  options.filter_slots = slots;
  for (const auto plan : {FilterPlan::kScan, FilterPlan::kTwoHop, FilterPlan::kInline}) {
    options.filter_plan = plan;
    expect_same(options);
  }
  roaring_bitmap_free(slots);
}

TEST_F(Search, BatchErrorIdentifiesTheInvalidQuery) {
  std::vector<float> all(3 * kDimension, 1.0f);
  all[2 * kDimension + 5] = kInfinity;
  const Status status = index_->SearchBatch(all, {}).status();
  EXPECT_EQ(ReasonOf(status), Reason::kInvalidArgument);
  EXPECT_THAT(std::string(status.message()),
              ::testing::HasSubstr("component 5 of the query at index 2"));
  all.pop_back();
  EXPECT_EQ(ReasonOf(index_->SearchBatch(all, {}).status()), Reason::kInvalidArgument);
  EXPECT_EQ(ReasonOf(index_->SearchBatch({}, {}).status()), Reason::kInvalidArgument);
}

TEST_F(Search, CursorReturnsEveryVectorOnce) {
  SearchCursor cursor(*index_, queries_[0], {});
  const auto truth = ExactNeighbors(queries_[0]);
  std::set<Slot> returned;
  size_t in_first_100 = 0;
  for (size_t count = 1;; count = count * 2 % 97 + 1) {
    const auto hits = cursor.Next(count);
    ASSERT_TRUE(hits.ok());
    for (const Hit& hit : *hits) {
      EXPECT_TRUE(returned.insert(hit.slot).second);
      if (returned.size() > 100) continue;
      in_first_100 += std::find(truth.begin(), truth.begin() + 100, hit) != truth.begin() + 100;
    }
    if (hits->size() < count) break;
  }
  EXPECT_EQ(returned.size(), kCount);
  EXPECT_GE(in_first_100, 97u);
  EXPECT_TRUE(cursor.Next(10)->empty());
}

TEST_F(Search, CursorSeesDeletionsAndDoesNotBlockConsolidation) {
  SearchOptions options;
  options.filter = [](Slot slot) { return slot % 2 == 0; };
  SearchCursor cursor(*index_, queries_[0], options);
  std::set<Slot> returned;
  const auto first = cursor.Next(50);
  for (const Hit& hit : *first) returned.insert(hit.slot);
  EXPECT_EQ(returned.size(), 50u);
  for (Slot slot = 0; slot < kCount; ++slot) {
    if (!returned.contains(slot)) index_->Delete(slot);
  }
  // All other vectors are deleted, so the cursor can return only hits that it had already buffered.
  EXPECT_LE(cursor.Next(kCount)->size(), 64u);
  testing::ConsolidateAll(*index_);
  EXPECT_EQ(index_->Stats().deleted_count, 0u);
  EXPECT_TRUE(cursor.Next(10)->empty());
}

TEST_F(Search, CursorDoesNotRepeatReplacedVectors) {
  SearchCursor cursor(*index_, queries_[0], {});
  std::set<uint64_t> returned;
  for (int page = 0; page < 4; ++page) {
    const auto hits = cursor.Next(20);
    ASSERT_EQ(hits->size(), 20u);
    for (const Hit& hit : *hits) {
      EXPECT_TRUE(returned.insert(hit.label).second) << page;
      ASSERT_TRUE(index_->Put(*index_->GetVector(hit.slot), hit.label).ok());
      index_->Delete(hit.slot);
    }
  }
}

TEST_F(Search, CursorReturnsEachLabelOnce) {
  constexpr uint64_t kDocuments = 50;
  const auto index = MakeIndex(Options());
  uint64_t next = 0;
  for (const auto& vector : ClusteredVectors(kCount, kDimension, 1)) {
    ASSERT_TRUE(index->Put(vector, next++ % kDocuments).ok());
  }
  SearchCursor cursor(*index, queries_[0], {});
  const auto nearest = cursor.Next(10);
  EXPECT_EQ(nearest->size(), 10u);
  EXPECT_TRUE(std::is_sorted(nearest->begin(), nearest->end(),
                             [](const Hit& a, const Hit& b) { return a.distance < b.distance; }));
  EXPECT_EQ(cursor.Next(kDocuments)->size(), kDocuments - 10);
}

TEST_F(Search, CursorPropagatesErrors) {
  SearchCursor cursor(*index_, queries_[0], {});
  {
    const std::atomic<bool> cancelled = true;
    Budget budget({.cancelled = &cancelled});
    const BudgetScope scope(&budget);
    ASSERT_FALSE(CheckBudget().ok());
    EXPECT_EQ(ReasonOf(cursor.Next(10).status()), Reason::kCancelled);
  }
  EXPECT_EQ(cursor.Next(10)->size(), 10u);
  EXPECT_EQ(ReasonOf(SearchCursor(*index_, {}, {}).Next(1).status()), Reason::kInvalidArgument);
}

}  // namespace
}  // namespace vectron::index
