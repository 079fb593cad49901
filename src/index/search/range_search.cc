#include <algorithm>
#include <cmath>

#include "index/vector_index.h"

namespace vectron::index {
namespace {

constexpr uint32_t kRangeSearchInitialK = 32;
constexpr uint32_t kRangeSearchKGrowth = 4;
constexpr uint32_t kRangeSearchKMax = uint32_t{1} << 31;  // Exceeds the maximum number of slots.

}  // namespace

StatusOr<std::vector<Hit>> VectorIndex::RangeSearch(std::span<const float> query, float radius,
                                                    const SearchOptions& options) const {
  if (std::isnan(radius)) return InvalidArgument("the radius is not a number");
  SearchOptions wider_options = options;
  for (uint64_t next_k = kRangeSearchInitialK;; next_k *= kRangeSearchKGrowth) {
    wider_options.k =
        static_cast<uint32_t>(std::min<uint64_t>({options.k, next_k, kRangeSearchKMax}));
    // Keep ef well above k. Otherwise recall would be lower for the farthest of the k hits.
    wider_options.ef = std::max(options.ef, wider_options.k / 2 * 3);
    VECTRON_ASSIGN_OR_RETURN(std::vector<Hit> hits, Search(query, wider_options));
    const bool is_complete = hits.size() < wider_options.k || hits.back().distance > radius;
    if (!is_complete && wider_options.k < std::min(options.k, kRangeSearchKMax)) continue;
    std::erase_if(hits, [&](const Hit& hit) { return hit.distance > radius; });
    return hits;
  }
}

}  // namespace vectron::index
