#include "index/index_core.h"

#include <algorithm>

namespace vectron::index {

std::unique_ptr<ExternalVectors> IndexCore::MakeExternalVectors() const {
  if (options.vector_source == nullptr) return nullptr;
  return std::make_unique<ExternalVectors>(
      options.dimension, options.vector_source,
      ExternalVectors::Context{
          .live_label = [this](Slot slot) -> std::optional<uint64_t> {
            if ((graph.State(slot) & (Graph::kUsed | Graph::kDead)) != Graph::kUsed) return {};
            return labels[slot];
          },
          .substitute = [this](Slot slot, float* vector) { SubstituteVector(slot, vector); }});
}

void IndexCore::SubstituteVector(Slot slot, float* vector) const {
  constexpr uint64_t kTriesMax = 64;
  // Searches reach duplicates through the head of their chain, so even a deleted head needs its
  // exact vector. Read it from one of the live duplicates.
  Slot duplicate = graph.NextDuplicate(slot);
  for (uint64_t i = 0; i < kTriesMax && duplicate != kNoSlot; ++i) {
    if (live.Test(duplicate) && external->TryRead(duplicate, vector)) return;
    duplicate = graph.NextDuplicate(duplicate);
  }
  if (const CodeSet* set = codes.current()) return set->quantizer->Decode(set->Row(slot), vector);
  // There are no codes to decode yet. The result may be used to train the quantizer, so substitute
  // another live vector, and use zeros only if none can be read.
  const uint64_t count = SlotCount();
  for (uint64_t i = 1; i < std::min(count, kTriesMax); ++i) {
    const auto other =
        static_cast<Slot>((slot + i * std::max<uint64_t>(count / kTriesMax, 1)) % count);
    if (live.Test(other) && external->TryRead(other, vector)) return;
  }
  std::fill_n(vector, options.dimension, 0.0f);
}

}  // namespace vectron::index
