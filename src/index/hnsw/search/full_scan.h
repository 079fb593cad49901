#pragma once

#include <span>
#include <vector>

#include "base/error.h"
#include "index/common/hit_order.h"
#include "index/hnsw/filter/slot_filter.h"
#include "index/hnsw/graph/graph_search.h"
#include "index/hnsw/index_core.h"

namespace vectron::index {

// Per-thread buffers, reused from one search to the next.
struct SearchScratch {
  GraphSearchScratch graph_search;
  CandidatePool found;
  PreparedQuery query;        // For approximate distances, computed from quantized codes.
  PreparedQuery exact_query;  // For exact distances.
  std::vector<Candidate> candidates;
  std::vector<const std::byte*> rows;
  std::vector<float> distances;
  // A query with very small components, scaled up so that its dot products do not underflow.
  std::vector<float> scaled_query;
};

// Replaces the distances of `hits` with exact ones. scratch->exact_query must be prepared.
void ComputeExactDistances(const Scorer& scorer, std::span<Hit> hits, SearchScratch* scratch);

// An exact, exhaustive search over all vectors that pass a filter. If the index has quantized
// codes, the search scans them to get a lower bound on each distance, and reads a full vector only
// if it could be in the top k (Weber, Schek and Blott, "A Quantitative Analysis and Performance
// Study for Similarity-Search Methods in High-Dimensional Spaces", VLDB 1998, section 4). If the
// bounds prune nothing, all vectors are read.
//
// Low-bit (RaBitQ) codes are an exception to exactness. Their bounds are probabilistic, so each of
// the true top k is missed with a probability of at most about 0.1%. These codes are not used if
// SearchOptions::exact is set.
//
// Create one FullScan per search. The caller must hold an epoch guard, which keeps concurrent
// writers from freeing index memory. A vector that is added during the scan may or may not be
// found. If a vector is replaced during the scan, the scan sees at least one of its versions.
class FullScan {
 public:
  // scratch->exact_query must be prepared. See ExternalVectors::Read for `read_error`.
  FullScan(const IndexCore& core, const SearchOptions& options, const HitOrder& order,
           SlotFilter& filter, SearchScratch* scratch, Status* read_error)
      : core_(core),
        options_(options),
        order_(order),
        filter_(filter),
        scratch_(*scratch),
        read_error_(read_error) {}

  // Stores up to k best hits in `hits`. Returns false if the request has exhausted its work budget,
  // timed out or been cancelled (see base/budget.h).
  bool Run(std::span<const float> query, std::vector<Hit>* hits);

 private:
  // How the scan uses code distances, which are the distances computed from quantized codes.
  enum class CodeAccuracy {
    kLossless,       // They equal the exact distances.
    kBounded,        // They give guaranteed lower bounds on the exact distances.
    kAngular,        // Low-bit codes give guaranteed, but loose lower bounds.
    kProbabilistic,  // They give lower bounds that hold with high probability.
    kEstimated,      // They are approximate, and are returned without rescoring.
    kUnused,         // The scan reads the full vectors instead of the codes.
  };

  bool Scan(std::span<const float> query, const Scorer& scorer);
  // Returns false if a vector added during the scan has a less accurate code than accuracy_ allows.
  bool AccuracyStillHolds(const Scorer& scorer) const;
  // Returns false if the code of `candidate` shows that it is not in the top k.
  bool MayBeInTopK(const Scorer& scorer, Candidate candidate) const;
  // These two functions return false in the same cases as Run.
  bool RescoreCandidates(const Scorer& scorer);
  bool RescoreBatch(const Scorer& scorer, const Candidate* batch, size_t count);
  // Adds a hit to best_ if it is in the top k so far and after the pagination cursor.
  void MaybeAddHit(float distance, Slot slot);

  const IndexCore& core_;
  const SearchOptions& options_;
  const HitOrder& order_;
  SlotFilter& filter_;
  SearchScratch& scratch_;
  Status* const read_error_;

  CodeAccuracy accuracy_ = CodeAccuracy::kLossless;
  size_t k_ = 0;
  double error_ = 0;             // Bound on the quantization error.
  float code_distance_max_ = 0;  // Candidates with a larger code distance cannot be in the top k.
  std::vector<Hit> best_;        // A heap with the worst hit on top.
};

}  // namespace vectron::index
