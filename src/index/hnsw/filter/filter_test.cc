#include <gtest/gtest.h>
#include <roaring/roaring.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <memory>
#include <set>

#include "index/hnsw/filter/slot_filter.h"
#include "index/hnsw/hnsw.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::ClusteredVectors;
using testing::IndexAll;
using testing::MakeIndex;
using testing::PutAll;
using testing::SearchOrDie;
using testing::Vectors;

struct BitmapDeleter {
  void operator()(roaring_bitmap_t* bitmap) const { roaring_bitmap_free(bitmap); }
};
using Bitmap = std::unique_ptr<roaring_bitmap_t, BitmapDeleter>;

Bitmap BitmapOf(const std::set<Slot>& slots) {
  Bitmap bitmap(roaring_bitmap_create());
  for (const Slot slot : slots) roaring_bitmap_add(bitmap.get(), slot);
  return bitmap;
}

constexpr uint64_t kSlots = 300'000;

class SlotFilterTest : public ::testing::Test {
 protected:
  SlotFilterTest() {
    EXPECT_TRUE(live_.Reserve(kSlots));
    for (uint64_t slot = 0; slot < kSlots; ++slot) {
      if (slot % 7 != 0) live_.Set(slot);
    }
  }

  void ExpectPasses(const SearchOptions& options) {
    const LabelStore labels;
    SlotFilter filter(options, live_, labels);
    std::vector<Slot> expected;
    for (Slot slot = 0; slot < kSlots; ++slot) {
      const bool is_in_bitmap =
          options.filter_slots == nullptr || roaring_bitmap_contains(options.filter_slots, slot);
      const bool passes =
          is_in_bitmap && slot % 7 != 0 && (!options.filter || options.filter(slot));
      ASSERT_EQ(filter.Passes(slot), passes) << slot;
      if (passes) expected.push_back(slot);
    }
    std::vector<Slot> visited;
    SlotFilter::Iterator slot_iterator(filter, kSlots);
    std::array<Slot, 100> batch;
    while (const size_t count = slot_iterator.Next(batch.size(), batch.data())) {
      for (size_t i = 0; i < count; ++i) {
        if (filter.PassesPredicate(batch[i])) visited.push_back(batch[i]);
      }
    }
    EXPECT_EQ(visited, expected);
  }

  SlotBitmap live_;
};

TEST_F(SlotFilterTest, MatchesBitmapForAllContainerTypes) {
  // Covers Roaring's array, run and bitset containers, a range of slots without a container, and
  // slots beyond the end of the index.
  Bitmap bitmap(roaring_bitmap_create());
  for (uint32_t slot = 0; slot < 65'536; slot += 31) roaring_bitmap_add(bitmap.get(), slot);
  roaring_bitmap_add_range(bitmap.get(), 70'000, 90'000);
  for (uint32_t slot = 131'072; slot < 196'608; slot += 3) roaring_bitmap_add(bitmap.get(), slot);
  roaring_bitmap_add_range(bitmap.get(), kSlots - 10, kSlots + 100'000);
  roaring_bitmap_add(bitmap.get(), ~uint32_t{0});
  roaring_bitmap_run_optimize(bitmap.get());
  SearchOptions options;
  options.filter_slots = bitmap.get();
  ExpectPasses(options);
  options.filter = [](Slot slot) { return slot % 5 != 1; };
  ExpectPasses(options);
  // Containers shared between bitmaps have an extra level of indirection.
  roaring_bitmap_set_copy_on_write(bitmap.get(), true);
  const Bitmap copy(roaring_bitmap_copy(bitmap.get()));
  options.filter_slots = copy.get();
  ExpectPasses(options);
}

TEST_F(SlotFilterTest, UsesPredicateWithoutBitmap) {
  SearchOptions options;
  ExpectPasses(options);
  options.filter = [](Slot slot) { return slot % 1000 < 3; };
  ExpectPasses(options);
}

TEST_F(SlotFilterTest, EstimatesMatchCount) {
  const auto estimate = [&](const SearchOptions& options) {
    const LabelStore labels;
    SlotFilter filter(options, live_, labels);
    std::vector<Slot> sampled;
    filter.Sample(kSlots, 100, &sampled);
    EXPECT_LE(sampled.size(), 100u);
    for (const Slot slot : sampled) EXPECT_TRUE(filter.Passes(slot));
    // The samples span the whole slot range.
    if (sampled.size() == 100) {
      EXPECT_LT(*std::min_element(sampled.begin(), sampled.end()), kSlots / 4);
      EXPECT_GT(*std::max_element(sampled.begin(), sampled.end()), kSlots / 4 * 3);
    }
    return filter.EstimateCount(kSlots, kSlots / 7 * 6);
  };
  SearchOptions options;
  options.filter = [](Slot slot) { return slot % 4 == 1; };
  EXPECT_NEAR(static_cast<double>(estimate(options)), 64'000, 32'000);
  const Bitmap bitmap(roaring_bitmap_from_range(0, kSlots, 3));
  options.filter_slots = bitmap.get();
  EXPECT_NEAR(static_cast<double>(estimate(options)), 21'000, 10'000);
  options.filter = nullptr;
  EXPECT_EQ(estimate(options), kSlots / 3);
  options.filter_count = 5;
  EXPECT_EQ(estimate(options), 5u);
  options.filter_count = ~uint64_t{0};
  EXPECT_EQ(estimate(options), kSlots / 7 * 6);

  const Bitmap empty(roaring_bitmap_create());
  options = {};
  options.filter_slots = empty.get();
  EXPECT_EQ(estimate(options), 0u);
}

HnswOptions Options() {
  HnswOptions options;
  options.dimension = 24;
  return options;
}

// Returns the slots of `vectors`, sorted by increasing distance from `point`.
std::vector<Slot> SlotsByDistance(const Vectors& vectors, const std::vector<float>& point) {
  std::vector<std::pair<double, Slot>> order;
  for (Slot slot = 0; slot < vectors.size(); ++slot) {
    order.emplace_back(testing::TrueDistance(Metric::kL2, point, vectors[slot]), slot);
  }
  std::sort(order.begin(), order.end());
  std::vector<Slot> slots;
  for (const auto& [distance, slot] : order) slots.push_back(slot);
  return slots;
}

// Tests recall@10 of each plan, for scattered matches and for matches clustered away from the
// query.
class EveryPlan : public ::testing::TestWithParam<FilterPlan> {
 protected:
  static constexpr size_t kCount = 6000;

  EveryPlan() : vectors_(ClusteredVectors(kCount, 24, 1)), index_(MakeIndex(Options())) {
    PutAll(*index_, vectors_);
    IndexAll(*index_);
  }

  double Recall(const SearchOptions& filter, const Vectors& queries) const {
    size_t expected_count = 0;
    size_t found = 0;
    for (const auto& query : queries) {
      SearchOptions options = filter;
      options.effort = {.ef = 128};
      options.filter_plan = GetParam();
      const auto hits = SearchOrDie(*index_, query, options);
      options.exact = true;
      const auto truth = SearchOrDie(*index_, query, options);
      EXPECT_EQ(hits.size(), truth.size());
      expected_count += truth.size();
      for (const Hit& hit : truth) {
        found += std::ranges::contains(hits, hit);
      }
      for (const Hit& hit : hits) {
        EXPECT_TRUE(roaring_bitmap_contains(filter.filter_slots, hit.slot));
      }
    }
    return static_cast<double>(found) / static_cast<double>(std::max<size_t>(expected_count, 1));
  }

  const Vectors vectors_;
  const std::unique_ptr<Hnsw> index_;
};

std::string NameOf(const ::testing::TestParamInfo<FilterPlan>& info) {
  const char* const names[] = {"auto", "scan", "two_hop", "inline"};
  return names[static_cast<size_t>(info.param)];
}

INSTANTIATE_TEST_SUITE_P(Filter, EveryPlan,
                         ::testing::Values(FilterPlan::kAuto, FilterPlan::kScan,
                                           FilterPlan::kTwoHop, FilterPlan::kInline),
                         NameOf);

TEST_P(EveryPlan, FindsScatteredMatches) {
  const Vectors queries = ClusteredVectors(50, 24, 2);
  for (const uint32_t step : {1u, 2u, 5u, 20u}) {
    const Bitmap bitmap(roaring_bitmap_from_range(0, kCount, step));
    SearchOptions options;
    options.filter_slots = bitmap.get();
    EXPECT_GE(Recall(options, queries), 0.95) << step;
  }
}

TEST_P(EveryPlan, FindsMatchesFarFromTheQuery) {
  const Vectors queries = ClusteredVectors(20, 24, 2);
  for (const size_t matches : {3000u, 1000u, 100u, 3u}) {
    for (const auto& query : queries) {
      const std::vector<Slot> order = SlotsByDistance(vectors_, query);
      const Bitmap bitmap = BitmapOf({order.end() - static_cast<ptrdiff_t>(matches), order.end()});
      SearchOptions options;
      options.filter_slots = bitmap.get();
      EXPECT_GE(Recall(options, {query}), 0.8) << matches;
    }
  }
}

// In high-dimensional random data, hundreds of vectors are almost as near to the query as its
// nearest neighbor (low contrast). The search detects this and raises ef (adaptive ef).
TEST(FilteredSearch, AdaptiveEfImprovesRecallOnLowContrastData) {
  constexpr size_t kCount = 4000;
  const Vectors vectors = ClusteredVectors(kCount + 100, 96, 1, /*cluster_count=*/1);
  const auto index = MakeIndex({.dimension = 96});
  PutAll(*index, {vectors.begin(), vectors.begin() + kCount});
  IndexAll(*index);
  const Bitmap bitmap(roaring_bitmap_from_range(0, kCount, 2));
  for (const FilterPlan plan : {FilterPlan::kTwoHop, FilterPlan::kInline}) {
    size_t found = 0;
    for (size_t i = kCount; i < vectors.size(); ++i) {
      SearchOptions options{.k = 10, .effort = {.ef = 32}};
      options.filter_slots = bitmap.get();
      options.filter_plan = plan;
      const auto hits = SearchOrDie(*index, vectors[i], options);
      options.exact = true;
      const float last = SearchOrDie(*index, vectors[i], options).back().distance;
      for (const Hit& hit : hits) found += hit.distance <= last;
    }
    // There are 1,000 true neighbors. Without adaptive ef, two-hop finds 928 and inline finds 885.
    EXPECT_GE(found, plan == FilterPlan::kTwoHop ? 960u : 910u);
  }
}

TEST_P(EveryPlan, NeverReturnsDeletedVectors) {
  for (Slot slot = 0; slot < kCount; slot += 2) index_->Delete(slot);
  const Bitmap bitmap(roaring_bitmap_from_range(0, 2 * kCount, 1));
  SearchOptions options;
  options.filter_slots = bitmap.get();
  options.filter_plan = GetParam();
  for (const auto& query : ClusteredVectors(20, 24, 2)) {
    const auto hits = SearchOrDie(*index_, query, options);
    ASSERT_EQ(hits.size(), 10u);
    for (const Hit& hit : hits) EXPECT_EQ(hit.slot % 2, 1u);
  }
  EXPECT_GE(Recall(options, ClusteredVectors(50, 24, 2)), 0.95);
}

TEST_P(EveryPlan, AppliesBothBitmapAndPredicate) {
  const Bitmap bitmap(roaring_bitmap_from_range(0, kCount, 2));
  SearchOptions options;
  options.filter_slots = bitmap.get();
  options.filter = [](Slot slot) { return slot % 3 == 0; };
  options.filter_plan = GetParam();
  for (const auto& query : ClusteredVectors(20, 24, 2)) {
    const auto hits = SearchOrDie(*index_, query, options);
    ASSERT_EQ(hits.size(), 10u);
    for (const Hit& hit : hits) EXPECT_EQ(hit.slot % 6, 0u);
  }
}

TEST_P(EveryPlan, EmptyOrOutOfRangeBitmapReturnsNoHits) {
  const Bitmap empty(roaring_bitmap_create());
  const Bitmap out_of_range(roaring_bitmap_from_range(kCount, kCount + 1000, 1));
  for (const Bitmap* bitmap : {&empty, &out_of_range}) {
    SearchOptions options;
    options.filter_slots = bitmap->get();
    options.filter_plan = GetParam();
    EXPECT_TRUE(SearchOrDie(*index_, vectors_[0], options).empty());
    options.exact = true;
    EXPECT_TRUE(SearchOrDie(*index_, vectors_[0], options).empty());
  }
}

// `filter_count`, the caller's estimate of the number of matches, affects the choice of plan but
// not the results.
TEST_P(EveryPlan, WrongFilterCountDoesNotChangeResults) {
  const Bitmap bitmap(roaring_bitmap_from_range(0, kCount, 1000));
  SearchOptions options;
  options.filter_slots = bitmap.get();
  options.filter_plan = GetParam();
  for (const uint64_t count : {uint64_t{0}, uint64_t{5}, ~uint64_t{0}}) {
    options.filter_count = count;
    EXPECT_EQ(SearchOrDie(*index_, vectors_[0], options).size(), 6u);
  }
}

TEST_P(EveryPlan, FindsUnindexedVectors) {
  const auto slots = PutAll(*index_, ClusteredVectors(200, 24, 3));
  const Bitmap bitmap = BitmapOf({slots.begin(), slots.end()});
  SearchOptions options;
  options.filter_slots = bitmap.get();
  EXPECT_GE(Recall(options, ClusteredVectors(20, 24, 2)), 0.95);
}

// Tests a selective predicate whose match count is known.
class PredicateWithKnownCount : public ::testing::Test {
 protected:
  static constexpr size_t kCount = 60'000;
  static constexpr size_t kMatches = 90;
  static constexpr size_t kClusters = 60;

  static void SetUpTestSuite() {
    vectors_ = ClusteredVectors(kCount, 24, 1, kClusters);
    index_ = MakeIndex(Options());
    PutAll(*index_, vectors_);
    IndexAll(*index_);
  }
  static void TearDownTestSuite() { index_.reset(); }

  // Adds the vectors nearest to the one in slot `pivot` to `matches_`. `matches` is their number.
  void AddMatchesAround(Slot pivot, size_t matches) {
    const std::vector<Slot> order = SlotsByDistance(vectors_, vectors_[pivot]);
    matches_.insert(order.begin(), order.begin() + static_cast<ptrdiff_t>(matches));
  }

  struct Outcome {
    double recall = 0;
    double checked_fraction = 0;  // Predicate calls per query, as a fraction of all vectors.
  };
  Outcome Search(uint64_t count) const {
    const Vectors queries = ClusteredVectors(20, 24, 2);
    size_t checked = 0;
    size_t found = 0;
    for (const auto& query : queries) {
      SearchOptions options;
      options.filter_count = count;
      options.filter = [&](Slot slot) {
        ++checked;
        return matches_.contains(slot);
      };
      const auto hits = SearchOrDie(*index_, query, options);
      EXPECT_EQ(hits.size(), 10u);
      options.filter = [&](Slot slot) { return matches_.contains(slot); };
      options.exact = true;
      for (const Hit& hit : SearchOrDie(*index_, query, options)) {
        found += std::ranges::contains(hits, hit);
      }
    }
    return {static_cast<double>(found) / static_cast<double>(10 * queries.size()),
            static_cast<double>(checked) / static_cast<double>(kCount * queries.size())};
  }

  // Built once, because the tests do not modify the index.
  inline static Vectors vectors_;
  inline static std::unique_ptr<Hnsw> index_;

  std::set<Slot> matches_;
};

// One match lies just outside the cluster, and can be reached only through non-matching nodes.
TEST_F(PredicateWithKnownCount, FindsMatchThatNoOtherMatchLinksTo) {
  constexpr size_t kClustered = 39;
  AddMatchesAround(77, kClustered);
  matches_.insert(SlotsByDistance(vectors_, vectors_[77])[600]);
  EXPECT_GE(Search(kClustered + 1).recall, 0.98);
}

// The few matches outside the cluster may be the nearest ones.
TEST_F(PredicateWithKnownCount, FindsMatchesOutsideCluster) {
  const Vectors queries = ClusteredVectors(20, 24, 2);
  AddMatchesAround(77, kMatches - 2);
  matches_.insert(SlotsByDistance(vectors_, queries[0])[500]);
  matches_.insert(SlotsByDistance(vectors_, queries[1])[700]);
  EXPECT_EQ(Search(kMatches).recall, 1);
}

TEST_F(PredicateWithKnownCount, ScatteredMatchesAreAllFound) {
  for (size_t i = 0; i < kMatches; ++i) matches_.insert(static_cast<Slot>(i * 211));
  const Outcome outcome = Search(kMatches);
  EXPECT_EQ(outcome.recall, 1);
  EXPECT_LT(outcome.checked_fraction, 1.2);
}

// Nearly all matches are in one cluster, but the few outside it are the nearest to the queries.
TEST_F(PredicateWithKnownCount, InexactCountDoesNotReduceRecall) {
  constexpr size_t kOutsideCluster = 10;
  const Vectors queries = ClusteredVectors(20, 24, 2);
  AddMatchesAround(77, 290);
  for (size_t i = 0; i < kOutsideCluster; ++i) {
    matches_.insert(SlotsByDistance(vectors_, queries[i])[2'000]);
  }
  const size_t count = matches_.size();
  for (const size_t estimate : {count * 95 / 100, count * 97 / 100, count, count * 103 / 100}) {
    EXPECT_EQ(Search(estimate).recall, 1) << estimate;
  }
}

TEST_F(PredicateWithKnownCount, TooSmallCountDoesNotReduceRecall) {
  AddMatchesAround(77, kMatches / 2);
  AddMatchesAround(78, kMatches / 2);
  EXPECT_GE(Search(kMatches / 2).recall, 0.98);
  EXPECT_GE(Search(kMatches / 4).recall, 0.98);
}

// The caller reports 0 or 1 matches, but there are 12. The search must find them all, although a
// sample of the slots rarely contains any of them.
TEST_F(PredicateWithKnownCount, ZeroCountDoesNotReduceRecall) {
  for (Slot shift = 0; shift < 5; ++shift) {
    matches_.clear();
    for (Slot i = 0; i < 12; ++i) matches_.insert(i * 1'500 + shift);
    EXPECT_EQ(Search(0).recall, 1) << shift;
    EXPECT_EQ(Search(1).recall, 1) << shift;
  }
}

// Inline filtering finds matches near the query, whereas a scan would test every slot.
TEST(Predicate, FindsNearbyMatchesWithFewPredicateCalls) {
  constexpr size_t kCount = 80'000;
  constexpr uint32_t kDimension = 8;
  const auto index = MakeIndex({.dimension = kDimension, .m = 8, .ef_construction = 32});
  const Vectors vectors = ClusteredVectors(kCount, kDimension, 1);
  PutAll(*index, vectors);
  IndexAll(*index);

  for (Slot pivot = 0; pivot < 5; ++pivot) {
    const std::vector<Slot> order = SlotsByDistance(vectors, vectors[pivot]);
    // Alternate between more matches than ef and fewer. With fewer, the result list never fills, so
    // the search must visit extra nodes before it can stop.
    const std::set<Slot> matches(order.begin(), order.begin() + (pivot % 2 == 0 ? 300 : 30));
    size_t checked = 0;
    SearchOptions options;
    options.filter = [&](Slot slot) {
      ++checked;
      return matches.contains(slot);
    };
    options.filter_count = matches.size();
    const auto hits = SearchOrDie(*index, vectors[pivot], options);
    ASSERT_EQ(hits.size(), 10u);
    size_t found = 0;
    for (const Hit& hit : hits) {
      found += std::find(order.begin(), order.begin() + 10, hit.slot) != order.begin() + 10;
    }
    EXPECT_GE(found, 9u);
    EXPECT_LT(checked, kCount / 50);
  }
}

}  // namespace
}  // namespace vectron::index
