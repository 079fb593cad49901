#pragma once

#include <absl/container/flat_hash_set.h>

#include <utility>
#include <vector>

#include "index/vector_index.h"

namespace vectron::index {

// Iterates over the results of a search without a fixed k. It is used for pagination and by callers
// that discard some hits (grouping, post-filtering) and then need more.
//
// The cursor repeats the search, doubling k each time, and skips hits that it has already returned.
// Fetching n hits therefore costs about twice as much as one search with k = n. Between calls, the
// cursor does not keep the index from reclaiming deleted vectors, and each new search sees
// concurrent puts and deletions.
//
// Each call to Next returns its hits nearest first, but the order is not guaranteed across calls. A
// later call may find a nearer vector that was inserted in the meantime, or that the earlier search
// missed because of its smaller ef.
//
// Each label (the caller's id for a vector) is returned at most once, even if its vector was
// replaced. If several vectors share a label, the nearest one found is returned.
//
// Not thread-safe.
class SearchCursor {
 public:
  // `index` and everything that `options` points to must outlive the cursor. options.k is ignored.
  SearchCursor(const VectorIndex& index, std::span<const float> query, SearchOptions options)
      : index_(index), query_(query.begin(), query.end()), options_(std::move(options)) {}

  // Returns the next `count` hits, or fewer at the end. Returns the same errors as Search.
  StatusOr<std::vector<Hit>> Next(size_t count);

 private:
  Status SearchWithK(size_t k);

  const VectorIndex& index_;
  const std::vector<float> query_;
  SearchOptions options_;
  std::vector<Hit> pending_hits_;                  // New hits from the last search.
  size_t next_ = 0;                                // Index of the next hit in pending_hits_.
  size_t last_k_ = 0;                              // The k of the last search.
  bool exhausted_ = false;                         // Whether the last search found everything.
  absl::flat_hash_set<uint64_t> returned_labels_;  // Labels returned so far.
};

}  // namespace vectron::index
