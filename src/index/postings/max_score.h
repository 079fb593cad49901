#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "index/common/hit_order.h"
#include "index/common/live_numbers.h"
#include "index/common/search_options.h"
#include "index/postings/posting_cursor.h"

namespace vectron::index {

struct QueryTerm {
  PostingCursor cursor;
  double weight = 0;
};

// Finds the points with the largest inner products with a query, exactly, by block-max MaxScore
// (Turtle and Flood, "Query evaluation: strategies and optimizations", Information Processing &
// Management 1995). Only points that have a term of the query are considered.
//
// The search processes one window of consecutive numbers at a time. In each window, the score
// bounds split the terms into essential and non-essential ones. The non-essential terms together
// cannot score high enough for the top k, so every hit contains an essential term. The posting
// lists of the essential terms are summed one term at a time. The other lists are probed only for
// points that can still reach the top k. A window without essential terms is skipped without
// reading its postings.
class MaxScoreSearch {
 public:
  // Considers the `allowed` numbers, which must be live, or all live ones if that is null. Uses
  // only `k`, `label_less` and `after` of `options`. The arguments must outlive this object.
  MaxScoreSearch(const LiveNumbers* live, const NumberSet* allowed, const SearchOptions* options);

  // Searches the postings of `terms`, and keeps the best hits. Further calls must be for other
  // points, such as those of another tenant. Fails if the request's work budget runs out.
  Status Run(std::vector<QueryTerm> terms);
  // Returns the hits, best first. A label is a number, and a distance is the negated product.
  StatusOr<std::vector<Hit>> TakeHits();

 private:
  static constexpr uint64_t kWindowSize = 4096;
  using Bits = std::array<uint64_t, kWindowSize / 64>;

  // A term in the current window.
  struct Term {
    QueryTerm* query = nullptr;
    // Upper bound on the term's contribution. At least 0, because a point may lack the term.
    double max_score = 0;
    uint32_t block_count = 0;  // Blocks of its postings that overlap the window.
  };
  struct Candidate {
    Number number = 0;
    bool has_term = false;  // Whether the point has at least one query term.
    double sum = 0;         // The score from the terms processed so far.
  };

  // Searches [first, first + kWindowSize) and returns the start of the next window.
  Number SearchWindow(Number first);
  // Computes each term's score bound for the window. Returns the number up to which the bounds are
  // valid.
  Number UpdateBounds(Number first);
  // Fills allowed_bits_ for the window, starting at next_allowed_. Returns how many bits it set.
  uint64_t FillAllowed(Number first);
  // Returns the largest n such that terms [0, n) together cannot score high enough for the top k.
  // terms_ must be in ascending order of max_score once best_ holds k hits.
  size_t CountNonEssential() const;
  // Sums the scores of the essential terms, [from, terms_.size()), and fills candidates_ with the
  // points that can still reach the top k. Returns the next number that has one of these terms.
  Number Accumulate(Number first, size_t from);
  // Adds the contributions of terms [0, count) to the candidates and drops those that cannot be
  // hits.
  void AddNonEssential(size_t count);

  // Returns true if a point whose score is at most `max_score` cannot be a hit.
  bool CanPrune(double max_score) const { return max_score < threshold_; }
  void UpdateThreshold();
  // Adds `candidate` to best_ if it is live and in the top k so far.
  void MaybeAddHit(const Candidate& candidate);
  // Recomputes the score by adding the terms in query order. The floating-point rounding then does
  // not depend on the order in which the search processed the terms.
  double SumInOrder(Number number) const;

  const LiveNumbers& live_;
  const SearchOptions& options_;
  const HitOrder order_;
  std::optional<NumberSet::Cursor> next_allowed_;

  std::vector<QueryTerm> query_;
  std::vector<Term> terms_;
  // Bound on how much a score in the current window can vary with the order of summation.
  double error_ = 0;
  double threshold_ = 0;  // Scores below this are pruned.

  std::array<double, kWindowSize> sums_{};
  Bits touched_{};  // The numbers that have an entry in sums_.
  Bits allowed_bits_{};
  std::vector<Candidate> candidates_;
  std::vector<Hit> best_;  // A heap with the worst hit on top.
};

}  // namespace vectron::index
