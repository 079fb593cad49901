#include "filter_sets.h"

#include <algorithm>
#include <utility>

#include "base/random.h"

namespace vectron::bench {
namespace {

// With MatchLayout::kVaried, the queries cycle through this many random filters.
constexpr size_t kVariedSetCount = 16;
constexpr size_t kPivotCount = 4;

Bitmap RandomRows(size_t count, size_t matches, uint64_t seed) {
  Random random(seed);
  Bitmap bitmap(roaring_bitmap_create());
  while (roaring_bitmap_get_cardinality(bitmap.get()) < matches) {
    roaring_bitmap_add(bitmap.get(), static_cast<uint32_t>(random.Below(count)));
  }
  return bitmap;
}

double SquaredDistance(const float* a, const float* b, size_t dimension) {
  double sum = 0;
  for (size_t d = 0; d < dimension; ++d) sum += (a[d] - b[d]) * (a[d] - b[d]);
  return sum;
}

// Returns the rows nearest to the vector `pivot`. `matches` is the number of rows to return.
Bitmap NearestRows(const DataSet& data, const float* pivot, size_t matches) {
  std::vector<std::pair<double, uint32_t>> order(data.count());
  for (size_t i = 0; i < data.count(); ++i) {
    order[i] = {SquaredDistance(data.Row(i), pivot, data.dimension), static_cast<uint32_t>(i)};
  }
  std::nth_element(order.begin(), order.begin() + static_cast<ptrdiff_t>(matches - 1), order.end());
  Bitmap bitmap(roaring_bitmap_create());
  for (size_t i = 0; i < matches; ++i) roaring_bitmap_add(bitmap.get(), order[i].second);
  return bitmap;
}

// Picks a few random rows as pivots, and creates one filter per pivot that matches the rows nearest
// to it. Each query gets the filter of its nearest pivot if `near`, or else of its farthest pivot.
FilterSets ClusteredAroundPivots(const DataSet& data, size_t matches, bool near) {
  Random random(7);
  FilterSets filters;
  std::vector<size_t> pivots;
  for (size_t p = 0; p < kPivotCount; ++p) {
    pivots.push_back(random.Below(data.count()));
    filters.sets.push_back(NearestRows(data, data.Row(pivots[p]), matches));
  }
  for (size_t query = 0; query < data.query_count(); ++query) {
    const auto distance = [&](size_t p) {
      const double squared =
          SquaredDistance(data.Query(query), data.Row(pivots[p]), data.dimension);
      return near ? squared : -squared;
    };
    size_t best = 0;
    for (size_t p = 1; p < kPivotCount; ++p) {
      if (distance(p) < distance(best)) best = p;
    }
    filters.set_of_query.push_back(best);
  }
  return filters;
}

FilterSets AroundEachQuery(const DataSet& data, size_t matches) {
  FilterSets filters;
  for (size_t query = 0; query < data.query_count(); ++query) {
    filters.sets.push_back(NearestRows(data, data.Query(query), matches));
    filters.set_of_query.push_back(query);
  }
  return filters;
}

}  // namespace

const char* MatchLayoutName(MatchLayout layout) {
  switch (layout) {
    case MatchLayout::kScattered:
      return "scattered";
    case MatchLayout::kVaried:
      return "varied";
    case MatchLayout::kFar:
      return "far";
    case MatchLayout::kNear:
      return "near";
    case MatchLayout::kCentered:
      return "centered";
  }
  return "";
}

FilterSets MakeFilterSets(MatchLayout layout, const DataSet& data, size_t matches) {
  if (layout == MatchLayout::kFar || layout == MatchLayout::kNear) {
    return ClusteredAroundPivots(data, matches, layout == MatchLayout::kNear);
  }
  if (layout == MatchLayout::kCentered) return AroundEachQuery(data, matches);
  FilterSets filters;
  const size_t sets = layout == MatchLayout::kVaried ? kVariedSetCount : 1;
  for (size_t set = 0; set < sets; ++set) {
    filters.sets.push_back(RandomRows(data.count(), matches, matches + set));
  }
  for (size_t query = 0; query < data.query_count(); ++query) {
    filters.set_of_query.push_back(query % sets);
  }
  return filters;
}

}  // namespace vectron::bench
