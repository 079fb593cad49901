#pragma once

#include <roaring/roaring.h>

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "data_set.h"

namespace vectron::bench {

struct BitmapDeleter {
  void operator()(roaring_bitmap_t* bitmap) const { roaring_bitmap_free(bitmap); }
};
using Bitmap = std::unique_ptr<roaring_bitmap_t, BitmapDeleter>;

// The filters of a benchmark. Each is a bitmap of the data set rows that match it. Each query is
// assigned one filter.
struct FilterSets {
  std::vector<Bitmap> sets;
  std::vector<size_t> set_of_query;

  const roaring_bitmap_t* ForQuery(size_t query) const { return sets[set_of_query[query]].get(); }
};

// How the matching vectors are distributed in space. The pivots are a few randomly chosen vectors
// of the data set.
enum class MatchLayout {
  kScattered,  // Random, and the same for all queries.
  kVaried,     // Random, and different between queries to defeat caching.
  kFar,        // Clustered around the pivot that is farthest from the query.
  kNear,       // Clustered around the pivot that is nearest to the query.
  kCentered,   // Clustered around the query itself.
};
inline constexpr MatchLayout kMatchLayouts[] = {MatchLayout::kScattered, MatchLayout::kVaried,
                                                MatchLayout::kFar, MatchLayout::kNear,
                                                MatchLayout::kCentered};

const char* MatchLayoutName(MatchLayout layout);

// Creates filters that each match `matches` rows of `data`.
FilterSets MakeFilterSets(MatchLayout layout, const DataSet& data, size_t matches);

}  // namespace vectron::bench
