#pragma once

#include <cstddef>
#include <cstdint>

namespace vectron::index {

// How much work an approximate search should do, as a beam width or as a recall target. Each index
// translates it into its own terms, so callers need not know the kind of index (ADR 97).
//
// At least one of the fields must be set. Both are set only for the server's defaults: the
// graph then uses `ef`, and IVF uses `recall`.
//
// In the methods, `k` is the number of hits that the search contributes to the final result (see
// SearchOptions::ShareOf).
struct Effort {
  uint32_t ef = 0;    // The beam width of a graph search, or 0.
  double recall = 0;  // The average recall to reach, in (0, 1], or 0.
  // Marks an exact search whose result only serves to measure recall. An index that would have to
  // read all vectors from disk searches with `ef` instead.
  bool is_reference = false;

  bool operator==(const Effort&) const = default;

  // Returns `ef`, or else the width with which a graph reaches `recall` on typical embeddings.
  uint32_t Width(size_t k) const { return ef != 0 ? ef : WidthOfRecall(k); }
  // Returns `recall`, or else the recall that a graph reaches with `ef` on typical embeddings.
  double Recall(size_t k) const;
  // Returns an effort that is at least this one, and at least that of the beam width `width`.
  Effort AtLeast(uint32_t width, size_t k) const;
  // Returns this effort with a recall target that allows `factor` times fewer misses.
  Effort WithFewerMisses(double factor) const {
    return {ef, recall == 0 ? 0 : 1 - (1 - recall) / factor, is_reference};
  }
  // Returns the effort of a search against which the recall of this effort can be measured.
  Effort Reference(size_t k) const;

 private:
  uint32_t WidthOfRecall(size_t k) const;
};

// Decides from a search's own progress when it has reached a recall target (ADR 97).
//
// The search watches its best `watched_count` candidates. A candidate is *late* if the search found
// it in the last three quarters of its work so far. Many late candidates mean that more work
// would still improve the result, so the search may stop only when at most `late_count_max` are.
struct StoppingRule {
  static constexpr double kLateFactor = 4;
  // A search stops at the work of this beam width in any case, unless it has started beyond that.
  static constexpr uint32_t kWidthMax = 4'096;

  // `recall` and `k` are as for Effort.
  StoppingRule(double recall, size_t k);

  size_t watched_count;
  size_t late_count_max;
};

}  // namespace vectron::index
