#pragma once

#include "index/common/dot_product_scale.h"
#include "index/common/search_options.h"

namespace vectron::index {

// Orders hits by score, then by label (the caller's id), then by slot (the internal id).
//
// Two different distances can round to the same score. Callers see only scores and expect ties to
// be ordered by label, so this class compares scores rather than distances.
class HitOrder {
 public:
  // `options` must outlive this object. The hits' distances are scaled by `scale`.
  HitOrder(Metric metric, const SearchOptions& options, const DotProductScale& scale)
      : metric_(metric), options_(options), scale_(scale) {}

  float Score(const Hit& hit) const {
    return ScoreOf(metric_, scale_.ToOriginalDistance(hit.distance));
  }

  // Whether `a` comes before `b`.
  bool operator()(const Hit& a, const Hit& b) const {
    const float a_score = Score(a);
    const float b_score = Score(b);
    if (a_score != b_score) return IsBetterScore(metric_, a_score, b_score);
    if (options_.label_less && a.label != b.label) return options_.label_less(a.label, b.label);
    return a.slot < b.slot;
  }

  // Whether `hit` comes after the pagination cursor options.after, if there is one.
  bool IsAfterCursor(const Hit& hit) const {
    if (!options_.after.has_value()) return true;
    const float score = Score(hit);
    if (score != options_.after->score) {
      return IsBetterScore(metric_, options_.after->score, score);
    }
    return options_.after->is_label_after && options_.after->is_label_after(hit.label);
  }

 private:
  const Metric metric_;
  const SearchOptions& options_;
  const DotProductScale scale_;
};

}  // namespace vectron::index
