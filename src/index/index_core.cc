#include "index/index_core.h"

#include <algorithm>

namespace vectron::index {

std::unique_ptr<ExternalVectors> IndexCore::MakeExternalVectors() const {
  if (options.vector_source == nullptr) return nullptr;
  return std::make_unique<ExternalVectors>(
      options.dimension, options.vector_source,
      ExternalVectors::Context{.live_label = [this](Slot slot) -> std::optional<uint64_t> {
                                 if ((graph.State(slot) & (Graph::kOccupied | Graph::kDead)) !=
                                     Graph::kOccupied)
                                   return {};
                                 return labels[slot];
                               },
                               .approximate_vector =
                                   [this](Slot slot, float* out, Status* read_error) {
                                     SubstituteVector(slot, out, read_error);
                                   }});
}

// Fills `vector` with the best available substitute when the vector of `slot` cannot be read from
// the VectorSource.
void IndexCore::SubstituteVector(Slot slot, float* vector, Status* read_error) const {
  constexpr uint64_t kTriesMax = 64;
  // Identical vectors form a linked list, and searches reach them through the head of that list.
  // The head therefore needs its exact vector even after it is deleted. Read the vector from one of
  // the head's live duplicates.
  Slot duplicate = graph.NextDuplicate(slot);
  for (uint64_t i = 0; i < kTriesMax && duplicate != kNoSlot; ++i) {
    if (live.Test(duplicate) && external->TryRead(duplicate, vector, read_error)) return;
    duplicate = graph.NextDuplicate(duplicate);
  }
  if (const CodeSet* set = codes.current()) return set->quantizer->Decode(set->Row(slot), vector);
  // There are no quantized codes to decode yet. The substitute may be used to train the quantizer,
  // and zeros would distort the training. Use another live vector if one can be read.
  const uint64_t count = SlotCount();
  for (uint64_t i = 1; i < std::min(count, kTriesMax); ++i) {
    const auto other =
        static_cast<Slot>((slot + i * std::max<uint64_t>(count / kTriesMax, 1)) % count);
    if (live.Test(other) && external->TryRead(other, vector, read_error)) return;
  }
  std::fill_n(vector, options.dimension, 0.0f);
}

}  // namespace vectron::index
