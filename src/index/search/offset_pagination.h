#pragma once

#include <algorithm>
#include <vector>

#include "base/error.h"
#include "index/vector_index.h"

namespace vectron::index {

// The parameters of the search for the first page. With offset pagination each page is a separate
// search. The search for a later page uses a larger ef, so it may find better hits that the first
// search missed. Those would push first-page hits onto the later page, and the client would see
// them twice. To prevent this, the request for a later page also repeats the first search, and puts
// those results at the start of the ranking.
struct FirstPage {
  uint32_t k = 0;   // Number of hits on the first page.
  uint32_t ef = 0;  // Beam width (efSearch) of the search for the first page.
};

// Returns up to options.k hits: those of the first page, followed by hits that rank after its last
// hit. `find` runs one search. It takes SearchOptions and returns a StatusOr of a vector of hits,
// sorted by `comes_before`.
template <typename Find, typename Order>
auto SearchAfterFirstPage(const FirstPage& page, const SearchOptions& options, Find&& find,
                          Order&& comes_before) -> decltype(find(options)) {
  SearchOptions adjusted = options;
  adjusted.k = page.k;
  adjusted.ef = page.ef;
  VECTRON_ASSIGN_OR_RETURN(auto hits, find(adjusted));
  if (hits.size() < page.k) return hits;  // There are no more hits.
  adjusted.k = options.k + page.k;        // Allow for hits that are skipped below.
  adjusted.ef = options.ef;
  VECTRON_ASSIGN_OR_RETURN(auto next_hits, find(adjusted));
  const auto last = hits.back();
  for (auto& hit : next_hits) {
    if (hits.size() >= options.k) break;
    if (comes_before(last, hit)) hits.push_back(std::move(hit));
  }
  return hits;
}

}  // namespace vectron::index
