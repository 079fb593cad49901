#include "index/hnsw/checkpoint/vector_restorer.h"

namespace vectron::index {

void VectorRestorer::Restore(Slot slot, std::span<const float> vector) {
  // A fingerprint does not prove that the vector is valid, because the files are untrusted.
  if (Fingerprint(vector) != core_.vectors.fingerprint(slot) ||
      !core_.space.Validate(vector, "vector").ok() || !core_.vectors.Write(slot, vector.data()))
    return;
  has_vector_[slot] = 1;
  if (core_.codes.RestoreByEncoding(slot, vector.data()) > 0) has_lossy_codes_ = true;
}

std::vector<Slot> VectorRestorer::Finish() {
  const CodeSet* const codes = core_.codes.current();
  std::vector<Slot> missing;
  for (uint64_t i = 0; i < has_vector_.size(); ++i) {
    const auto slot = static_cast<Slot>(i);
    if (has_vector_[slot] != 0 || !(core_.graph.State(slot) & Graph::kOccupied)) continue;
    if (core_.live.Test(slot)) missing.push_back(slot);
    if (codes != nullptr) SubstituteCode(*codes, slot);
  }
  core_.codes.FinishRestore(core_.live_count - missing.size(), has_lossy_codes_);
  return missing;
}

void VectorRestorer::SubstituteCode(const CodeSet& codes, Slot slot) {
  const auto copy = [&](Slot other) {
    return has_vector_[other] != 0 && core_.codes.RestoreSavedCode(slot, codes.Row(other));
  };
  // Searches give duplicates the distance of their chain's head, so that needs the exact code.
  if (!core_.graph.IsDuplicate(slot) && core_.FindDuplicate(slot, has_vector_.size(), copy)) return;
  if (core_.FindNear(slot, copy)) return;
  core_.codes.RestoreByEncoding(slot, std::vector<float>(core_.options.dimension).data());
}

}  // namespace vectron::index
