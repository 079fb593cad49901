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

// Filter bitmaps of matching slots. Each query is assigned one of them.
struct FilterSets {
  std::vector<Bitmap> sets;
  std::vector<size_t> set_of_query;

  const roaring_bitmap_t* OfQuery(size_t query) const { return sets[set_of_query[query]].get(); }
};

// How the matching vectors are distributed in space.
enum class Place {
  kScattered,  // Random, and the same for all queries.
  kVaried,     // Random, and different between queries to defeat caching.
  kFar,        // Clustered around the pivot that is farthest from the query.
  kNear,       // Clustered around the pivot that is nearest to the query.
  kAmid,       // Clustered around the query itself.
};
inline constexpr Place kPlaces[] = {Place::kScattered, Place::kVaried, Place::kFar, Place::kNear,
                                    Place::kAmid};

const char* PlaceName(Place place);

// Creates filters that each match `matches` rows of `data`.
FilterSets MakeFilterSets(Place place, const DataSet& data, size_t matches);

}  // namespace vectron::bench
