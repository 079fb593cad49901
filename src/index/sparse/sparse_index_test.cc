#include "index/sparse/sparse_index.h"

#include <gtest/gtest.h>
#include <roaring/roaring.h>

#include <algorithm>
#include <cmath>
#include <limits>
#include <memory>
#include <string>

#include "base/budget.h"
#include "base/runtime.h"
#include "index/sparse/testing/sparse_model.h"

namespace vectron::index {
namespace {

using testing::ExpectMatchesModel;
using testing::RandomSparse;
using testing::RandomSparseOptions;
using testing::SparseModel;
using testing::SparseVector;

// An index and a brute-force reference implementation (the model) that hold the same vectors. A
// slot is the id that the index assigns to a vector, and a label is the id that the caller assigns.
struct IndexAndModel {
  SparseIndex index{SparseIndexOptions{.runtime = &SystemRuntime()}};
  SparseModel model;
  std::vector<Slot> slots;  // The live slots.
  uint64_t next_label = 0;

  void Put(const SparseVector& vector, uint64_t label) {
    const auto slot = index.Put(vector, label);
    ASSERT_TRUE(slot.ok()) << slot.status();
    model.Put(*slot, vector, label);
    slots.push_back(*slot);
  }
  void DeleteRandom(Random* random) {
    const size_t position = random->Below(slots.size());
    index.Delete(slots[position]);
    model.Delete(slots[position]);
    slots[position] = slots.back();
    slots.pop_back();
  }
  void Fill(size_t count, const RandomSparseOptions& shape, Random* random) {
    // Labels are unique and ordered differently from slots.
    for (size_t i = 0; i < count; ++i) {
      Put(RandomSparse(shape, random), next_label = (next_label + 7919) % 1'000'003);
    }
  }
  void ExpectSearchMatchesModel(const SparseVector& query, const SearchOptions& options) const {
    const auto hits = index.Search(query, options);
    ASSERT_TRUE(hits.ok()) << hits.status();
    EXPECT_EQ(*hits, model.Search(query, options));
  }
};

struct Case {
  std::string name;
  RandomSparseOptions shape;
};

class SparseSearch : public ::testing::TestWithParam<Case> {};

INSTANTIATE_TEST_SUITE_P(
    Shapes, SparseSearch,
    ::testing::Values(Case{"positive", {}}, Case{"negative", {.negative = true}},
                      Case{"equal_scores",
                           {.vocabulary = 100, .negative = true, .integer_weights = true}},
                      Case{"rare_terms", {.vocabulary = 1'000'000}},
                      Case{"long", {.vocabulary = 300, .terms_max = 200}}),
    [](const auto& info) { return info.param.name; });

TEST_P(SparseSearch, MatchesBruteForce) {
  Random random(1);
  IndexAndModel fixture;
  fixture.Fill(10'000, GetParam().shape, &random);
  for (int i = 0; i < 40; ++i) {
    SearchOptions options;
    options.k = i % 4 == 0 ? 100 : 5;
    if (i % 2 == 0) options.label_less = std::less<>();
    fixture.ExpectSearchMatchesModel(RandomSparse(GetParam().shape, &random), options);
  }
}

TEST_P(SparseSearch, RespectsFiltersAtEverySelectivity) {
  Random random(2);
  IndexAndModel fixture;
  fixture.Fill(10'000, GetParam().shape, &random);
  for (const uint64_t one_in : {1, 2, 30, 1000}) {
    roaring_bitmap_t* const slots = roaring_bitmap_create();
    for (Slot slot = 0; slot < 12'000; ++slot) {
      if (random.Below(one_in) == 0) roaring_bitmap_add(slots, slot);
    }
    for (int i = 0; i < 10; ++i) {
      SearchOptions options;
      options.filter_slots = slots;
      if (i % 2 == 0) options.filter = [](Slot slot) { return slot % 3 != 0; };
      fixture.ExpectSearchMatchesModel(RandomSparse(GetParam().shape, &random), options);
    }
    roaring_bitmap_free(slots);
  }
}

TEST_P(SparseSearch, PagesContainEachHitOnce) {
  Random random(3);
  IndexAndModel fixture;
  fixture.Fill(3000, GetParam().shape, &random);
  const SparseVector query = RandomSparse({.vocabulary = 20, .terms_max = 20}, &random);
  SearchOptions options;
  options.label_less = std::less<>();
  options.k = 3000;
  const std::vector<Hit> all = fixture.model.Search(query, options);
  options.k = 37;
  std::vector<Hit> paged;
  for (;;) {
    const auto hits = fixture.index.Search(query, options);
    ASSERT_TRUE(hits.ok()) << hits.status();
    if (hits->empty()) break;
    paged.insert(paged.end(), hits->begin(), hits->end());
    const Hit last = hits->back();
    options.after = {.score = -last.distance,
                     .is_label_after = [last](uint64_t label) { return last.label < label; }};
  }
  EXPECT_EQ(paged, all);
}

TEST_P(SparseSearch, MatchesModelAfterUpdates) {
  Random random(4);
  IndexAndModel fixture;
  for (int round = 0; round < 8; ++round) {
    fixture.Fill(round % 2 == 0 ? 1500 : 300, GetParam().shape, &random);
    const size_t keep_count = round == 5 ? 0 : fixture.slots.size() / 3;
    while (fixture.slots.size() > keep_count) fixture.DeleteRandom(&random);
    ExpectMatchesModel(fixture.index, fixture.model);
    for (int i = 0; i < 10; ++i) {
      fixture.ExpectSearchMatchesModel(RandomSparse(GetParam().shape, &random), SearchOptions{});
    }
  }
  // 7,200 vectors were inserted, so this holds only if slots are reused.
  EXPECT_LE(fixture.index.Stats().slot_count, 5000);
}

// The float score must not depend on the order in which a search sums the terms.
TEST(SparseIndexTest, ScoresAreIndependentOfSummationOrder) {
  Random random(5);
  IndexAndModel fixture;
  // The weights of each vector sum to about 1 or 1 + 2^-24. The second value is halfway between two
  // adjacent floats, so a very small error in the sum changes how it is rounded.
  const float tiny = std::ldexp(1.0f, -24);
  for (int i = 0; i < 5000; ++i) {
    SparseVector vector = {{1, 1}};
    if (random.Below(2) == 0) vector.push_back({2, tiny});
    if (random.Below(2) == 0) vector.push_back({3, std::ldexp(1.0f, -77)});
    if (random.Below(2) == 0) vector.push_back({4, -std::ldexp(1.0f, -78)});
    fixture.Put(vector, random.Below(1000));
  }
  const SparseVector query = {{1, 1}, {2, 1}, {3, 1}, {4, 1}};
  SearchOptions options;
  options.label_less = std::less<>();
  for (const uint32_t k : {1, 10, 1000, 5000}) {
    options.k = k;
    fixture.ExpectSearchMatchesModel(query, options);
  }
  const auto hits = fixture.index.Search(query, options);
  for (const Hit& hit : *hits) {
    EXPECT_EQ(SparseDotProduct(query, fixture.model.entries().at(hit.slot).vector), -hit.distance);
  }
}

TEST(SparseIndexTest, CountTermsRespectsFilter) {
  Random random(8);
  IndexAndModel fixture;
  fixture.Fill(3000, {}, &random);
  while (fixture.slots.size() > 2000) fixture.DeleteRandom(&random);
  const std::vector<uint32_t> terms = {0, 2, 4, 10, 1'000'000'000};
  SearchOptions options;
  options.filter = [](Slot slot) { return slot % 3 == 0; };
  roaring_bitmap_t* const slots = roaring_bitmap_from_range(0, 2500, 1);
  for (const bool use_bitmap : {false, true}) {
    if (use_bitmap) options.filter_slots = slots;
    SparseIndex::TermCounts expected{.counts = std::vector<uint64_t>(terms.size())};
    for (const auto& [slot, entry] : fixture.model.entries()) {
      if (slot % 3 != 0 || (use_bitmap && slot >= 2500)) continue;
      ++expected.live_count;
      for (const TermWeight& weight : entry.vector) {
        const auto found = std::find(terms.begin(), terms.end(), weight.term);
        if (found != terms.end()) ++expected.counts[found - terms.begin()];
      }
    }
    const auto term_counts = fixture.index.CountTerms(terms, options);
    ASSERT_TRUE(term_counts.ok()) << term_counts.status();
    EXPECT_EQ(term_counts->counts, expected.counts);
    EXPECT_EQ(term_counts->live_count, expected.live_count);
  }
  roaring_bitmap_free(slots);
}

TEST(SparseIndexTest, OnlyVectorsThatShareATermAreHits) {
  IndexAndModel fixture;
  fixture.Put({}, 1);
  fixture.Put({{7, 0}}, 2);  // A term with weight 0 still matches.
  fixture.Put({{8, 1}}, 3);
  fixture.Put({{7, -4}}, 4);
  const auto hits = fixture.index.Search(SparseVector{{7, 1}, {9, 1}}, SearchOptions{});
  ASSERT_TRUE(hits.ok());
  ASSERT_EQ(hits->size(), 2);
  EXPECT_EQ((*hits)[0].label, 2);
  EXPECT_EQ((*hits)[1].label, 4);
  EXPECT_TRUE(fixture.index.Search(SparseVector{}, SearchOptions{})->empty());
  ExpectMatchesModel(fixture.index, fixture.model);
}

TEST(SparseIndexTest, ClampsOverflowingScores) {
  const float huge = std::numeric_limits<float>::max();
  IndexAndModel fixture;
  fixture.Put({{1, huge}}, 1);
  fixture.Put({{1, -huge}}, 2);
  const auto hits = fixture.index.Search(SparseVector{{1, huge}}, SearchOptions{});
  ASSERT_EQ(hits->size(), 2);
  EXPECT_EQ((*hits)[0].distance, -huge);
  EXPECT_EQ((*hits)[1].distance, huge);
}

TEST(SparseIndexTest, RejectsInvalidInputAndRejectsPutWhenFull) {
  SparseIndex index({.runtime = &SystemRuntime(), .slots_max = 1});
  const SparseVector invalid_vectors[] = {
      {{2, 1}, {1, 1}}, {{1, 1}, {1, 2}}, {{1, std::numeric_limits<float>::quiet_NaN()}}};
  for (const SparseVector& vector : invalid_vectors) {
    EXPECT_EQ(ReasonOf(index.Put(vector, 1).status()), Reason::kInvalidArgument);
    EXPECT_EQ(ReasonOf(index.Search(vector, SearchOptions{}).status()), Reason::kInvalidArgument);
  }
  EXPECT_EQ(ReasonOf(index.Search(SparseVector{{1, 1}}, {.k = 0}).status()),
            Reason::kInvalidArgument);
  const Slot slot = index.Put(SparseVector{{1, 1}}, 1).value();
  EXPECT_EQ(ReasonOf(index.Put(SparseVector{{1, 1}}, 1).status()), Reason::kOverloaded);
  index.Delete(slot);
  EXPECT_EQ(ReasonOf(index.GetVector(slot).status()), Reason::kPointNotFound);
  EXPECT_EQ(index.Put(SparseVector{{3, 1}}, 1).value(), slot);
}

TEST(SparseIndexTest, SearchRespectsCancellationAndDeadline) {
  Random random(6);
  IndexAndModel fixture;
  fixture.Fill(100, {}, &random);
  const SparseVector query = {{0, 1}, {2, 1}};
  const std::atomic<bool> cancelled{true};
  Budget cancelled_budget({.cancelled = &cancelled});
  Budget expired({.clock = &SystemRuntime(), .deadline = SystemRuntime().Now()});
  const auto search_with = [&](Budget* budget) {
    const BudgetScope scope(budget);
    EXPECT_FALSE(CheckBudget().ok());
    return ReasonOf(fixture.index.Search(query, {}).status());
  };
  EXPECT_EQ(search_with(&cancelled_budget), Reason::kCancelled);
  EXPECT_EQ(search_with(&expired), Reason::kDeadlineExceeded);
}

TEST(SparseIndexTest, MemoryOfDeletedVectorsIsFreed) {
  Random random(7);
  IndexAndModel fixture;
  const uint64_t before = fixture.index.Stats().memory_bytes;
  constexpr size_t kCount = 5000;
  fixture.Fill(kCount, {.vocabulary = 30'000, .terms_max = 200}, &random);
  uint64_t postings = 0;
  for (const auto& [slot, entry] : fixture.model.entries()) postings += entry.vector.size();
  const uint64_t full = fixture.index.Stats().memory_bytes;
  // Allow 18 bytes per posting. About half of that is per-term overhead, because there are about
  // 20,000 terms with only 20 postings each.
  EXPECT_LT(full, postings * 18);
  while (!fixture.slots.empty()) fixture.DeleteRandom(&random);
  EXPECT_EQ(fixture.index.Stats().deleted_count, kCount);
  while (fixture.index.Consolidate()) {
  }
  EXPECT_EQ(fixture.index.Stats().deleted_count, 0);
  EXPECT_LT(fixture.index.Stats().memory_bytes, before + full / 5);
}

}  // namespace
}  // namespace vectron::index
