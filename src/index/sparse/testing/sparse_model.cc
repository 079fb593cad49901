#include "index/sparse/testing/sparse_model.h"

#include <gtest/gtest.h>
#include <roaring/roaring.h>

#include <algorithm>
#include <utility>

#include "index/search/hit_order.h"

namespace vectron::index::testing {

SparseVector RandomSparse(const RandomSparseOptions& shape, Random* random) {
  std::map<uint32_t, float> weights;
  const size_t count = random->Below(shape.terms_max + 1);
  for (size_t i = 0; i < count; ++i) {
    // The product is skewed toward 0, so a few terms are frequent and most are rare.
    const double fraction = random->Uniform() * random->Uniform() * random->Uniform();
    const auto term = static_cast<uint32_t>(fraction * shape.vocabulary);
    float weight = shape.integer_weights
                       ? static_cast<float>(random->Below(3))
                       : static_cast<float>(random->Uniform() * random->Uniform() * 5);
    if (shape.negative && random->Below(3) == 0) weight = -weight;
    // Even term ids stay small. Odd ones are spread over the 32-bit range, like hashes.
    weights[term % 2 == 0 ? term : term * 2'654'435'761u] = weight;
  }
  SparseVector vector;
  for (const auto& [term, weight] : weights) vector.push_back({term, weight});
  return vector;
}

void SparseModel::Put(Slot slot, SparseVector vector, uint64_t label) {
  ASSERT_FALSE(entries_.contains(slot)) << "slot " << slot << " was allocated twice";
  entries_[slot] = {std::move(vector), label};
}

std::vector<Hit> SparseModel::Search(const SparseVector& query,
                                     const SearchOptions& options) const {
  const HitOrder order(Metric::kDot, options, DotProductScale());
  std::vector<Hit> hits;
  for (const auto& [slot, entry] : entries_) {
    double sum = 0;
    bool shares_term = false;
    for (const TermWeight& query_term : query) {
      for (const TermWeight& stored_term : entry.vector) {
        if (stored_term.term != query_term.term) continue;
        sum += double{query_term.weight} * double{stored_term.weight};
        shares_term = true;
      }
    }
    if (!shares_term) continue;
    if (options.filter_slots != nullptr && !roaring_bitmap_contains(options.filter_slots, slot)) {
      continue;
    }
    if (options.filter && !options.filter(slot)) continue;
    const Hit hit{slot, -static_cast<float>(sum), entry.label};
    if (order.IsAfterCursor(hit)) hits.push_back(hit);
  }
  std::sort(hits.begin(), hits.end(), order);
  if (hits.size() > options.k) hits.resize(options.k);
  return hits;
}

void ExpectMatchesModel(const SparseIndex& index, const SparseModel& model) {
  std::map<Slot, SparseModel::Entry> actual;
  std::map<uint32_t, uint64_t> term_counts;
  index.ForEachLive([&](Slot slot, uint64_t label) {
    const auto vector = index.GetVector(slot);
    ASSERT_TRUE(vector.ok()) << vector.status();
    actual[slot] = {*vector, label};
  });
  EXPECT_EQ(actual, model.entries());
  for (const auto& [slot, entry] : model.entries()) {
    for (const TermWeight& weight : entry.vector) ++term_counts[weight.term];
  }
  std::vector<uint32_t> terms = {4'000'000'000u};  // No vector has this term.
  std::vector<uint64_t> counts = {0};
  for (const auto& [term, count] : term_counts) {
    terms.push_back(term);
    counts.push_back(count);
  }
  const auto actual_counts = index.CountTerms(terms, {});
  ASSERT_TRUE(actual_counts.ok()) << actual_counts.status();
  EXPECT_EQ(actual_counts->counts, counts);
  EXPECT_EQ(actual_counts->live_count, model.entries().size());
  EXPECT_EQ(index.Stats().live_count, model.entries().size());
}

}  // namespace vectron::index::testing
