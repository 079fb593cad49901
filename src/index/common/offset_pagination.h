#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "base/error.h"
#include "index/common/search_options.h"

namespace vectron::index {

// Minimum ef of the searches for pages after the first. A hit that one of them misses is on no
// page.
inline constexpr uint32_t kLaterPageEfMin = 256;
// Each search of SearchPages is for this many times more hits than the previous one.
inline constexpr uint32_t kPageSearchGrowth = 4;

// Returns the first options.k hits of a ranking that does not depend on options.k, so that pages of
// `page_size` hits, each requested separately with an offset, never share a hit.
//
// One approximate search per page would not do: the search for a later page may find a good hit
// that an earlier one missed, which pushes a hit of the earlier page onto the later one. The
// ranking is therefore the result of a fixed series of searches, which begins with the first page's
// own. Each appends the hits that rank after the last one so far.
//
// `find` runs one search. It takes SearchOptions and returns a StatusOr of a vector of hits, sorted
// by `comes_before`. options.k must be at most 2^29.
template <typename Find, typename Order>
auto SearchPages(uint32_t page_size, const SearchOptions& options, Find&& find,
                 Order&& comes_before) -> decltype(find(options)) {
  SearchOptions step = options;
  step.k = page_size;
  VECTRON_ASSIGN_OR_RETURN(auto hits, find(step));
  for (bool has_more = hits.size() == step.k; has_more && hits.size() < options.k;) {
    step.k *= kPageSearchGrowth;
    step.effort = options.effort.AtLeast(std::max(kLaterPageEfMin, step.k + step.k / 2),
                                         step.ShareOf(step.k));
    VECTRON_ASSIGN_OR_RETURN(auto next_hits, find(step));
    has_more = next_hits.size() == step.k;
    for (auto& hit : next_hits) {
      if (hits.size() == options.k) break;
      if (comes_before(hits.back(), hit)) hits.push_back(std::move(hit));
    }
  }
  return hits;
}

}  // namespace vectron::index
