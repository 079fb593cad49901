#include "index/hnsw/index_core.h"

#include <algorithm>
#include <vector>

namespace vectron::index {

ExternalVectors::Context IndexCore::MakeVectorContext() const {
  return {
      .live_label = [this](Slot slot) -> std::optional<uint64_t> {
        if ((graph.State(slot) & (Graph::kOccupied | Graph::kDead)) != Graph::kOccupied) return {};
        return labels[slot];
      },
      .integral_code = [this](Slot slot) -> const uint8_t* {
        const CodeSet* const set = codes.current();
        const bool is_integral = set != nullptr && set->sq8 != nullptr && set->sq8->integral();
        return is_integral ? set->Row(slot) : nullptr;
      },
      .approximate_vector = [this](Slot slot, float* out) { return SubstituteVector(slot, out); }};
}

bool IndexCore::SubstituteVector(Slot slot, float* vector) const {
  constexpr uint64_t kDuplicatesMax = 64;
  const auto copy = [&](Slot other) { return live.Test(other) && vectors.TryCopy(other, vector); };
  // Identical vectors form a linked list, and searches reach them through the head of that list.
  // The head therefore needs its exact vector even after it is deleted.
  if (FindDuplicate(slot, kDuplicatesMax, copy)) return true;
  if (const CodeSet* set = codes.current()) {
    set->quantizer->Decode(set->Row(slot), vector);
    return true;
  }
  // A near vector keeps the node at about the same place in the graph. Zeros would not, and would
  // distort the training of the quantizer.
  if (!FindNear(slot, copy)) std::fill_n(vector, options.dimension, 0.0f);
  return false;
}

bool IndexCore::FindDuplicate(Slot slot, uint64_t count_max,
                              absl::FunctionRef<bool(Slot)> accept) const {
  for (uint64_t i = 0; i < count_max && (slot = graph.NextDuplicate(slot)) != kNoSlot; ++i) {
    if (accept(slot)) return true;
  }
  return false;
}

bool IndexCore::FindNear(Slot slot, absl::FunctionRef<bool(Slot)> accept) const {
  constexpr size_t kNearCountMax = 256;
  constexpr uint64_t kArbitraryCountMax = 64;
  std::vector<Slot> near = {slot};
  for (size_t i = 0; i < near.size(); ++i) {
    if (i > 0 && accept(near[i])) return true;
    // Neighbor selection puts the nearest neighbors first.
    graph.ForEachLink(near[i], 0, [&](Slot neighbor) {
      if (near.size() < kNearCountMax && std::count(near.begin(), near.end(), neighbor) == 0)
        near.push_back(neighbor);
    });
  }
  const uint64_t count = SlotCount();
  const uint64_t step = std::max<uint64_t>(count / kArbitraryCountMax, 1);
  for (uint64_t i = 1; i < std::min(count, kArbitraryCountMax); ++i) {
    if (accept(static_cast<Slot>((slot + i * step) % count))) return true;
  }
  return false;
}

}  // namespace vectron::index
