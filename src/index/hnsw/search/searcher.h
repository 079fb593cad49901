#pragma once

#include <limits>
#include <optional>
#include <span>
#include <vector>

#include "base/error.h"
#include "index/common/hit_order.h"
#include "index/hnsw/filter/filtered_graph_search.h"
#include "index/hnsw/filter/slot_filter.h"
#include "index/hnsw/graph/graph_search.h"
#include "index/hnsw/index_core.h"
#include "index/hnsw/search/full_scan.h"
#include "index/hnsw/search/quantization_error_model.h"
#include "index/hnsw/search/search_plan.h"

namespace vectron::index {

// Executes one search. Create one object per search; any number may run concurrently on an index.
//
// PlanSearch decides between FullScan and a search of the HNSW graph. If a graph search finds too
// few results, the searcher scans after all.
//
// A search on 8-bit codes rescores candidates with exact distances until the quantization error is
// unlikely to have hidden one of the k nearest neighbors. If the error may have pushed one of those
// neighbors out of the beam, the search is repeated on the full-precision vectors. A search on
// low-bit codes is repeated with a wider beam first (see LowBitRescorer). No search depends on an
// earlier one.
//
// New vectors wait in the unindexed queue until they are inserted into the graph. A search that
// runs while a vector is replaced (Put of the new vector, then Delete of the old one) never misses
// both versions, because the search proceeds in this order:
// 1. Record the head of the unindexed queue.
// 2. Search the graph, then drop deleted nodes from the results.
// 3. Scan the queue in order from the recorded head to its current end, skipping deleted vectors.
//
// If the search sees the old vector as deleted, the Put has already happened. There are two cases:
// - The new vector was inserted into the graph before step 2, which can find it like any node.
// - The new vector is in the queue, at or after the recorded head. Step 3 reaches it, because the
//   search reads the end of the queue after it has seen the deletion.
class Searcher {
 public:
  // `scale` is the factor applied to dot products; see DotProductScale.
  Searcher(const IndexCore& core, const SearchOptions& options, const DotProductScale& scale,
           SlotFilter& filter, SearchScratch* scratch)
      : core_(core),
        options_(options),
        order_(core.options.metric, options, scale),
        filter_(filter),
        k_(options.k),
        scratch_(*scratch) {}

  // `query` must be valid, and k at least 1. Fails if a vector cannot be read from disk.
  StatusOr<std::vector<Hit>> Run(std::span<const float> query);

 private:
  enum class Outcome {
    kFound,
    kNeedsScan,  // The graph search found too few results.
    kAborted,    // The request has exhausted its work budget, timed out or been cancelled.
  };

  // Whether the hits are the complete result, or the search must be repeated with a larger k_.
  enum class Completeness {
    kComplete,  // No other vector belongs in the result.
    kTied,      // Other vectors may tie with the last hit.
    kTooFew,    // There are too few hits.
  };

  // The result is valid only if read_error_ is OK afterwards.
  StatusOr<std::vector<Hit>> Search(std::span<const float> query);
  // Returns whether, in a sample, nearly all inner products with the query are negative and the
  // norms vary. Such a query needs a scan: its best results may be vectors with small norms, but
  // the graph favors large norms (see Scorer::AdjustForNorms).
  bool HasMostlyNegativeProducts(std::span<const float> query);
  SearchFacts DescribeSearch(const Scorer& scorer, int widenings);
  // Finds the k_ nearest vectors and a few more, and stores them sorted in `hits`.
  Outcome Find(std::span<const float> query, std::vector<Hit>* hits);
  // Drops the hits up to the pagination cursor (options_.after), then keeps the first options_.k.
  Completeness Truncate(std::vector<Hit>* hits) const;
  // Both store the best candidates in scratch_.found.
  Outcome ScanCodes(const Scorer& scorer);
  Outcome SearchGraph(const Scorer& scorer);
  Outcome SearchUnfiltered(const GraphSearcher& graph_searcher, const Scorer& scorer,
                           Candidate start);
  // Invalidates the previous beam.
  Beam MakeBeam(size_t width, const Scorer& scorer, Candidate start);
  Outcome SearchFiltered(const GraphSearcher& graph_searcher, const Scorer& scorer,
                         Graph::EntryPoint entry);
  Outcome SearchTwoHop(const Scorer& scorer, Candidate start);
  // Traverses matching and non-matching nodes, and stores the matches in scratch_.found.
  TraversalResult InlineFilter(const Scorer& scorer, Candidate start);
  void ResetFound();
  void CopyLiveResults();
  void CopyLiveWithDuplicates();
  // Returns false if the search must be aborted (see Outcome::kAborted).
  bool ScanUnindexed(const Scorer& scorer, UnindexedQueue::Cursor from);

  bool FoundEnough() const;
  uint64_t LiveIndexedCount() const;
  // Stores the best candidates of scratch_.found in `hits`, rescoring 8-bit codes if necessary.
  // Returns false, leaving `hits` invalid, if they were too inaccurate to tell which are the best.
  bool SelectBestHits(const Scorer& scorer, std::vector<Hit>* hits);
  bool Rescore(const Scorer& scorer, std::vector<Hit>* hits);
  void SampleHits(const std::vector<Hit>& hits, QuantizationErrorModel* model);

  const IndexCore& core_;
  const SearchOptions& options_;
  const HitOrder order_;
  SlotFilter& filter_;
  // Number of hits to search for. It starts at options_.k and grows if hits are dropped by the
  // pagination cursor or tie with the last hit.
  size_t k_;
  SearchScratch& scratch_;
  Status read_error_;  // The first failure to read a vector from disk.
  // Whether the codes are lossless and every query component is an integer from 0 to 255.
  bool query_fits_in_bytes_ = false;
  SearchPlan plan_;                   // Of the current attempt.
  bool limits_reads_ = false;         // Whether any attempt's plan had limits_scan_reads.
  std::optional<BeamGrowth> growth_;  // Of the current beam, if the search has a recall target.
  // The approximate distance at which the graph search pruned candidates.
  float prune_bound_ = std::numeric_limits<float>::infinity();
  bool found_all_ = false;  // Whether the hits include every eligible vector.
};

}  // namespace vectron::index
