#pragma once

#include <cstddef>
#include <vector>

#include "index/hnsw/graph/candidate_pool.h"
#include "index/hnsw/vector_space.h"

namespace vectron::index {

// The candidates that are neither selected nor occluded while NeighborSelector selects a node's
// neighbors. Each selected neighbor is compared with all of them in one call to the scorer, which
// is faster than one call per candidate if most candidates have to be examined. Not thread-safe.
class RemainingCandidates {
 public:
  void Reset(const Scorer& scorer, const std::vector<Candidate>& candidates);

  bool empty() const { return begin_ == end_; }
  // Returns whether the first candidate is nearer to a selected neighbor than to the node.
  bool IsFirstDominated() const { return entries_[begin_].is_dominated; }
  // These remove a candidate and return it. Only TakeFirst keeps the others in order.
  Slot TakeFirst() { return slots_[begin_++]; }
  Slot TakeNearest();
  // Records that `selected` became a neighbor, and removes each candidate c that has
  // alpha * distance(selected, c) < distance(node, c). `prepared` is scratch memory.
  void DropOccluded(const Scorer& scorer, Slot selected, float alpha, PreparedQuery* prepared);

 private:
  struct Entry {
    float distance;  // From the node.
    bool is_dominated;
  };

  size_t begin_ = 0;
  size_t end_ = 0;
  // Parallel arrays, because the scorer takes the first two as they are.
  std::vector<Slot> slots_;
  std::vector<const std::byte*> rows_;
  std::vector<Entry> entries_;
  std::vector<float> distances_;
};

}  // namespace vectron::index
