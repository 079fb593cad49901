#include "index/hnsw/graph/remaining_candidates.h"

#include <algorithm>

namespace vectron::index {

void RemainingCandidates::Reset(const Scorer& scorer, const std::vector<Candidate>& candidates) {
  begin_ = 0;
  end_ = candidates.size();
  if (slots_.size() < end_) {
    slots_.resize(end_);
    rows_.resize(end_);
    entries_.resize(end_);
    distances_.resize(end_);
  }
  for (size_t i = 0; i < end_; ++i) {
    slots_[i] = candidates[i].slot;
    rows_[i] = scorer.Row(candidates[i].slot);
    entries_[i] = {candidates[i].distance, false};
  }
}

Slot RemainingCandidates::TakeNearest() {
  size_t nearest = begin_;
  float distance = entries_[begin_].distance;
  for (size_t i = begin_ + 1; i < end_; ++i) {
    if (entries_[i].distance >= distance) continue;
    distance = entries_[i].distance;
    nearest = i;
  }
  std::swap(slots_[nearest], slots_[begin_]);
  std::swap(rows_[nearest], rows_[begin_]);
  std::swap(entries_[nearest], entries_[begin_]);
  return TakeFirst();
}

void RemainingCandidates::DropOccluded(const Scorer& scorer, Slot selected, float alpha,
                                       PreparedQuery* prepared) {
  if (empty()) return;
  const size_t count = end_ - begin_;
  Slot* const slots = &slots_[begin_];
  const std::byte** const rows = &rows_[begin_];
  Entry* const entries = &entries_[begin_];
  float* const distances = distances_.data();
  scorer.PrepareNode(selected, prepared);
  scorer.Distances(*prepared, rows, count, distances);
  scorer.AdjustForNorms(*prepared, slots, count, distances);
  // Branch-free, because whether a candidate is occluded is unpredictable.
  size_t kept = 0;
  for (size_t i = 0; i < count; ++i) {
    Entry entry = entries[i];
    entry.is_dominated |= distances[i] < entry.distance;
    const bool is_occluded = alpha * distances[i] < entry.distance;
    slots[kept] = slots[i];
    rows[kept] = rows[i];
    entries[kept] = entry;
    kept += !is_occluded;
  }
  end_ = begin_ + kept;
}

}  // namespace vectron::index
