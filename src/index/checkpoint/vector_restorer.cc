#include "index/checkpoint/vector_restorer.h"

#include <algorithm>
#include <utility>

namespace vectron::index {
namespace {

// A node that is more links than this away from every remaining vector gets an arbitrary one.
constexpr int kSubstituteHopsMax = 8;

}  // namespace

VectorRestorer::VectorRestorer(IndexCore* core, std::vector<uint64_t> fingerprints)
    : core_(*core), fingerprints_(std::move(fingerprints)), has_vector_(fingerprints_.size()) {}

void VectorRestorer::Restore(Slot slot, std::span<const float> vector) {
  if (vector.size() != core_.options.dimension || Fingerprint(vector) != fingerprints_[slot])
    return;
  // A fingerprint does not prove that the vector is valid, because the files are untrusted.
  const Datatype type = VectorStore::TypeOf(core_.vectors.Row(slot));
  if (type != Datatype::kFloat32 && Wider(type, NarrowestType(vector, type)) != type) return;
  if (type != Datatype::kUint8 && !core_.space.Validate(vector, "vector").ok()) return;
  if (const size_t count = Store(slot, vector.data()); count > 0) {
    out_of_range_count_.fetch_add(count, std::memory_order_relaxed);
  }
}

size_t VectorRestorer::Store(Slot slot, const float* vector) {
  has_vector_[slot] = 1;
  core_.vectors.Restore(slot, vector);
  const uint8_t* const bytes = VectorStore::BytesOf(core_.vectors.Row(slot));
  if (bytes != nullptr && core_.codes.RestoreFromUint8(slot, bytes)) return 0;
  return core_.codes.RestoreByEncoding(slot, vector);
}

bool VectorRestorer::CopyIfMissing(Slot from, Slot to) {
  if (has_vector_[to] != 0) return true;
  if (from >= has_vector_.size() || has_vector_[from] == 0) return false;
  // The slab of `to` may be narrower than that of `from`. If there is no memory to widen it, the
  // node keeps a vector of zeros.
  const float* const stored = core_.vectors.Vector(from, &scratch_, /*read_error=*/nullptr);
  std::vector<float> vector(stored, stored + core_.options.dimension);
  if (!core_.vectors.Write(to, vector.data())) std::fill(vector.begin(), vector.end(), 0.0f);
  Store(to, vector.data());
  return true;
}

std::vector<Slot> VectorRestorer::Finish() {
  std::vector<Slot> missing_live;
  std::vector<Slot> missing_nodes;
  std::vector<Slot> duplicates;
  uint64_t restored_count = 0;
  for (uint64_t i = 0; i < has_vector_.size(); ++i) {
    const auto slot = static_cast<Slot>(i);
    if (!(core_.graph.State(slot) & Graph::kOccupied)) continue;
    if (IsDuplicate(slot)) duplicates.push_back(slot);
    restored_count += has_vector_[slot];
    if (has_vector_[slot] != 0) continue;
    if (core_.live.Test(slot)) missing_live.push_back(slot);
    if (!IsDuplicate(slot)) missing_nodes.push_back(slot);
  }
  core_.codes.FinishRestore(restored_count, out_of_range_count_.load());
  // Searches give duplicates the distance of their chain's head, so a chain must have one vector,
  // and the exact one if any member is live.
  for (const Slot slot : duplicates) CopyIfMissing(slot, core_.graph.Parent(slot));
  FillFromNeighbors(std::move(missing_nodes));
  for (const Slot slot : duplicates) CopyIfMissing(core_.graph.Parent(slot), slot);
  return missing_live;
}

void VectorRestorer::FillFromNeighbors(std::vector<Slot> missing) {
  for (int hop = 0; hop < kSubstituteHopsMax; ++hop) {
    // Choose all sources before copying, so that a vector travels only one link per round.
    std::vector<std::pair<Slot, Slot>> copies;
    for (const Slot slot : missing) {
      // Neighbor selection puts the nearest neighbors first.
      Slot source = kNoSlot;
      core_.graph.ForEachRawLink(slot, 0, [&](Slot neighbor) {
        if (source == kNoSlot && neighbor < has_vector_.size() && has_vector_[neighbor] != 0)
          source = neighbor;
      });
      copies.emplace_back(source, slot);
    }
    missing.clear();
    for (const auto& [source, slot] : copies) {
      if (!CopyIfMissing(source, slot)) missing.push_back(slot);
    }
  }
  const auto any =
      static_cast<Slot>(std::find(has_vector_.begin(), has_vector_.end(), 1) - has_vector_.begin());
  const std::vector<float> zeros(core_.options.dimension);
  for (const Slot slot : missing) {
    if (!CopyIfMissing(any, slot)) Store(slot, zeros.data());
  }
}

}  // namespace vectron::index
