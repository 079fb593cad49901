#pragma once

#include <atomic>
#include <cstdint>
#include <span>
#include <vector>

#include "index/index_core.h"

namespace vectron::index {

// Puts the vectors back into an index that was loaded from a checkpoint, and recomputes their
// codes. Only for an index without a VectorSource.
//
// Some vectors no longer exist: those of the deleted nodes in the checkpoint, and those that were
// replaced or deleted after it. Such a node is never a search result, but it guides graph searches
// until it is consolidated. It gets a copy of a neighbor's vector, which keeps it at about the same
// place. Unlike an average, a copy of integer components is still exact in bytes.
//
// Thread safety: Restore may be called concurrently for different slots.
class VectorRestorer {
 public:
  // `fingerprints` has one element per slot of `core`, which must outlive this object.
  VectorRestorer(IndexCore* core, std::vector<uint64_t> fingerprints);

  uint64_t fingerprint(Slot slot) const { return fingerprints_[slot]; }
  // See VectorIndex::RestoreVector.
  void Restore(Slot slot, std::span<const float> vector);
  // Fills all other occupied slots with substitutes, and returns those that are live.
  std::vector<Slot> Finish();

 private:
  // Returns the number of components that are outside the quantizer's range.
  size_t Store(Slot slot, const float* vector);
  // Copies the vector of `from`, if it has one, and returns whether `to` has one afterwards.
  bool CopyIfMissing(Slot from, Slot to);
  void FillFromNeighbors(std::vector<Slot> missing);
  bool IsDuplicate(Slot slot) const { return (core_.graph.State(slot) & Graph::kDuplicate) != 0; }

  IndexCore& core_;
  const std::vector<uint64_t> fingerprints_;
  std::vector<uint8_t> has_vector_;  // By slot.
  std::atomic<uint64_t> out_of_range_count_{0};
  std::vector<float> scratch_;
};

}  // namespace vectron::index
