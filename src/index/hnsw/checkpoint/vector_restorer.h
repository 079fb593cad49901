#pragma once

#include <atomic>
#include <cstdint>
#include <span>
#include <vector>

#include "index/hnsw/index_core.h"

namespace vectron::index {

// Gives the vectors back to an index whose checkpoint has no codes, and encodes them if the
// checkpoint has a quantizer.
//
// Some vectors no longer exist: those of the deleted nodes in the checkpoint, and those that were
// replaced or deleted after it. Such a node is never a search result, but it guides graph searches
// until it is consolidated. It gets a copy of a neighbor's code, which keeps it at about the same
// place.
//
// Thread safety: Restore may be called concurrently for different slots.
class VectorRestorer {
 public:
  // `core` must outlive this object.
  explicit VectorRestorer(IndexCore* core) : core_(*core), has_vector_(core->SlotCount()) {}

  // See Hnsw::RestoreVector.
  void Restore(Slot slot, std::span<const float> vector);
  // Gives all other occupied slots substitute codes, and returns those that are live.
  std::vector<Slot> Finish();

 private:
  void SubstituteCode(const CodeSet& codes, Slot slot);

  IndexCore& core_;
  std::vector<uint8_t> has_vector_;  // By slot.
  std::atomic<bool> has_lossy_codes_{false};
};

}  // namespace vectron::index
