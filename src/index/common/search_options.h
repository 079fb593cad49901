#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "index/common/effort.h"
#include "model/collection.h"

struct roaring_bitmap_s;  // CRoaring's roaring_bitmap_t

namespace vectron::index {

// The internal id of a vector in the index. It is stable while the vector is live. A slot is reused
// only after its vector is deleted, the links to it are repaired, and every search that could have
// seen it has finished.
using Slot = uint32_t;
inline constexpr Slot kNoSlot = ~Slot{0};
// Maximum number of slots. Search candidates and graph links use the highest bit of a Slot as a
// flag, and kNoSlot is reserved.
inline constexpr uint64_t kSlotsMax = (uint64_t{1} << 31) - 1;

// Converts a Hit's distance to the score shown to users. The conversion is monotonic, but different
// distances may yield the same score.
inline float ScoreOf(Metric metric, float distance) {
  if (metric == Metric::kCosine) return 1.0f - distance;
  return metric == Metric::kDot ? -distance : distance;
}

struct Hit {
  Slot slot = kNoSlot;
  // The exact distance, computed from the f32 vectors. Smaller is nearer for every metric: it is
  // the distance for l2 and manhattan, 1 - similarity for cosine, and the negated inner product for
  // dot. It is an estimate only if SearchOptions::rescore is false.
  float distance = 0;
  // The label of the vector that `distance` was computed from. Looking it up by slot later would be
  // unsafe, because the slot may have been reused.
  uint64_t label = 0;

  bool operator==(const Hit&) const = default;
};

// The strategy of a filtered search.
enum class FilterPlan {
  kAuto,    // Lowest estimated cost. Small indexes are scanned.
  kScan,    // Computes the distance to every match (pre-filtering).
  kTwoHop,  // Traverses only matches, hopping over non-matching nodes (ACORN-1).
  kInline,  // Traverses all nodes and collects the matches. The beam widens as matches get rarer.
};

struct SearchOptions {
  // Returns how many of the `count` nearest neighbors in the collection this shard has on average.
  size_t ShareOf(size_t count) const { return (count + shard_count - 1) / shard_count; }
  // Returns the beam width that corresponds to `effort`. A graph search raises it to k.
  uint32_t Width() const { return effort.Width(ShareOf(k)); }

  uint32_t k = 10;  // >= 1
  Effort effort = {.ef = 64};
  bool exact = false;  // Scan every vector instead of searching the graph.
  // Lets an exact search skip the vectors whose low-bit codes are five standard deviations too far.
  // That misses one in three million of the closest calls, and reads far fewer vectors.
  bool trusts_error_bounds = false;
  // Number of shards that the request searches (>= 1). Each gets an equal share of
  // HnswOptions::full_scan_threshold_components, so adding shards does not add to the cost of
  // scanning.
  uint32_t shard_count = 1;

  // Uses the full vectors throughout, as if there were no codes.
  bool ignore_codes = false;
  // A graph search on codes rescores at least this many times k candidates. It may rescore more if
  // the quantization error bounds require it.
  float oversampling = 1;
  // If false, a search on low-bit codes does not read the full vectors, and both ranks by and
  // returns estimated distances. Has no effect on other searches, including exact ones.
  bool rescore = true;

  // Restricts the results to slots that are in `filter_slots` (if not null) and for which `filter`
  // (if not empty) returns true.
  //
  // Prefer the bitmap, because its matches can be counted and enumerated without testing every
  // slot. It must not change during the search, and may contain deleted or nonexistent slots. The
  // predicate is called many times on the searching thread and must be cheap. Slots are reused, so
  // a caller that caches them must check the labels of the hits.
  const roaring_bitmap_s* filter_slots = nullptr;
  std::function<bool(Slot)> filter;
  // Ignores the slots that Put or Relabel has given a larger label. A caller whose labels only grow
  // thus searches the index as of an earlier moment, less what was deleted or relabeled since. A
  // slot that is relabeled during the search may be returned with its new label.
  uint64_t label_max = UINT64_MAX;
  // Approximate number of live slots that pass the filter. Estimated by sampling if absent.
  std::optional<uint64_t> filter_count;
  FilterPlan filter_plan = FilterPlan::kAuto;  // Override only in tests and benchmarks.
  // Compares two labels to break ties between hits with equal scores, including ties at the k-th
  // result. If this function is empty, ties are broken by slot. A graph search is approximate, so
  // it may not consider every tied vector if there are thousands of them.
  std::function<bool(uint64_t, uint64_t)> label_less;
  // A pagination cursor, like Lucene's searchAfter. Only hits after the cursor are returned: those
  // with a worse score, and those with an equal score for which is_label_after(label) is true (none
  // if the function is empty). The index keeps no state between pages.
  struct After {
    float score = 0;
    std::function<bool(uint64_t label)> is_label_after;
  };
  std::optional<After> after;
};

}  // namespace vectron::index
