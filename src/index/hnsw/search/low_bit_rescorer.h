#pragma once

#include <absl/container/flat_hash_set.h>

#include <vector>

#include "index/hnsw/search/full_scan.h"
#include "index/hnsw/search/search_plan.h"

namespace vectron::index {

// Computes exact distances for the candidates of a search on low-bit codes. Each costs a read of a
// full vector, usually from disk, so their number is bounded:
// - A candidate is rescored only if its error bound allows it to be among the k nearest (Gao and
//   Long, "RaBitQ", SIGMOD 2024, section 4), and only once, even if the search is repeated.
// - Rescoring stops at SearchPlan::rescore_limit, since the remaining candidates are rarely better.
//   The exception is a cluster that is tighter than the codes' error, whose members are in nearly
//   random order. There the limit is kTightClusterFactor times higher.
//
// Create one object per search.
class LowBitRescorer {
 public:
  static constexpr size_t kTightClusterFactor = 8;

  LowBitRescorer(const IndexCore& core, const HitOrder& order, size_t k, SearchScratch* scratch)
      : core_(core), order_(order), k_(k), scratch_(*scratch) {}

  enum class Verdict {
    kDone,
    kNeedsWiderBeam,  // The search probably dropped some of the k nearest.
    kNeedsFloats,     // The query is in a tight cluster that is too large to rescore.
  };
  // Rescores candidates of scratch->found, and sets `hits` to the best k + 1 of this and earlier
  // calls. The search dropped candidates beyond the estimated distance `prune_bound`.
  Verdict Rescore(const Scorer& scorer, const SearchPlan& plan, float prune_bound,
                  std::vector<Hit>* hits);

 private:
  bool IsAtLimit(const Scorer& scorer, size_t limit);
  float KthDistance() const { return best_[std::min(best_.size(), k_) - 1].distance; }

  const IndexCore& core_;
  const HitOrder& order_;
  const size_t k_;
  SearchScratch& scratch_;

  std::vector<Hit> best_;      // Sorted. At most k_ + 1.
  std::vector<Hit> rescored_;  // In the order of rescoring.
  absl::flat_hash_set<Slot> rescored_slots_;
  bool is_tight_cluster_ = false;
};

}  // namespace vectron::index
