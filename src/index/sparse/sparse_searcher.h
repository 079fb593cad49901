#pragma once

#include <roaring/roaring.h>

#include <array>
#include <cstdint>
#include <vector>

#include "index/search/hit_order.h"
#include "index/sparse/posting_cursor.h"
#include "index/sparse/sparse_core.h"
#include "index/sparse/sparse_vector.h"

namespace vectron::index {

// Executes one search of a sparse index using block-max MaxScore (Turtle and Flood, "Query
// evaluation: strategies and optimizations", Information Processing & Management 1995). A slot is
// a vector's number in the index, like a document id. The search processes one window of
// consecutive slots at a time.
//
// In each window, the score bounds split the terms into essential and non-essential ones. The
// non-essential terms together cannot score high enough for the top k, so every hit contains an
// essential term. The posting lists of the essential terms are summed one term at a time. The other
// lists are probed only for vectors that can still reach the top k. A window without essential
// terms is skipped without reading its postings.
class SparseSearcher {
 public:
  // Searches the index as of `version`. The caller must hold a SparseCore::View of that version.
  SparseSearcher(const SparseCore& core, uint64_t version, const SearchOptions& options);

  StatusOr<std::vector<Hit>> Run(SparseVectorView query);

 private:
  static constexpr uint64_t kWindowSlots = 4096;
  using Bits = std::array<uint64_t, kWindowSlots / 64>;

  struct Term {
    PostingCursor cursor;
    double weight = 0;  // Weight in the query.
    // The remaining fields describe the current window.
    // Upper bound on the term's contribution. At least 0, because a vector may lack the term.
    double max_score = 0;
    uint32_t block_count = 0;  // Blocks of the posting list that overlap the window.
  };
  struct Candidate {
    Slot slot = 0;
    bool has_term = false;  // Whether the vector contains at least one query term.
    double sum = 0;         // The score from the terms processed so far.
  };

  // Searches [first, first + kWindowSlots) and returns the start of the next window.
  uint64_t SearchWindow(uint64_t first);
  // Computes each term's score bound for the window. Returns the slot up to which the bounds are
  // valid.
  uint64_t UpdateBounds(uint64_t first);
  // Fills allowed_ with the window's slots that are in the filter bitmap, starting at
  // next_allowed_. Returns how many slots it set.
  uint64_t FillAllowedSlots(uint64_t first);
  // Returns the largest n such that terms [0, n) together cannot score high enough for the top k.
  // terms_ must be in ascending order of max_score once best_ holds k hits.
  size_t CountNonEssential() const;
  // Sums the scores of the essential terms, [from, terms_.size()), and fills candidates_ with the
  // vectors that can still reach the top k. Returns a slot such that these terms have no postings
  // between the end of the window and that slot.
  uint64_t Accumulate(uint64_t first, size_t from);
  // Adds the contributions of terms [0, count) to the candidates and drops those that cannot be
  // hits.
  void AddNonEssential(size_t count);

  // Returns true if a vector whose score is at most `max_score` cannot be a hit.
  bool CanPrune(double max_score) const { return max_score < threshold_; }
  void UpdateThreshold();
  // Adds `candidate` to best_ if it is visible, passes the filter and is in the top k so far.
  void MaybeAddHit(const Candidate& candidate);
  // Recomputes the slot's score by adding the terms in query order. The floating-point rounding
  // then does not depend on the order in which the search processed the terms.
  double SumInOrder(Slot slot) const;

  const SparseCore& core_;
  const uint64_t version_;
  const SearchOptions& options_;
  const HitOrder order_;

  SparseVectorView query_;
  std::vector<Term> terms_;
  // Bound on how much a score in the current window can vary with the order of summation.
  double error_ = 0;
  double threshold_ = 0;  // Scores below this are pruned.
  std::array<double, kWindowSlots> sums_{};
  Bits touched_{};  // Slots that have an entry in sums_.
  Bits allowed_{};  // Slots in the filter bitmap, if there is one.
  roaring_uint32_iterator_t next_allowed_{};
  std::vector<Candidate> candidates_;
  std::vector<Hit> best_;  // A heap with the worst hit on top.
};

}  // namespace vectron::index
