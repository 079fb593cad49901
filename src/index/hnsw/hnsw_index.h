#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "index/hnsw/hnsw.h"
#include "index/slot_index.h"

namespace vectron::index {

// The graph of a dense field. It is the fastest kind of index, but its links and codes must be in
// memory. A write only queues its vectors, and Optimize inserts them into the graph.
class HnswIndex final : public SlotIndex<Hnsw> {
 public:
  // See IndexKind in index/factory.h.
  static bool Supports(const VectorConfig& field) { return field.kind == VectorKind::kDense; }
  static uint64_t EstimateBytes(const VectorConfig& field, uint64_t count);

  using SlotIndex::SlotIndex;

  uint64_t ExpectedBytes(uint64_t count) const override;
  CodeWidth WidthOfCodes(uint64_t count) const override;
  bool NarrowCodes() override;
  bool WidenCodes() override { return is_loaded() && structure().codes().Widen(); }
  bool Optimize(size_t count_max) override;
  Status RemoveDeleted(const Removal& removal) override;

 private:
  StatusOr<std::unique_ptr<Hnsw>> Open(std::shared_ptr<const FieldVectors> vectors,
                                       const std::string* path) override;
  // If the checkpoint has no codes, gives each slot its vector from the store, and deletes the
  // slots whose vectors the store no longer has.
  Status FinishLoad(const FieldVectors& vectors) override;
  // Returns once the vectors that were deleted before the call have left the graph.
  Status PurgeGraph(const Removal& removal);
  bool is_automatic() const { return settings().quantization == Quantization::kAuto; }
  uint64_t CodeBytesOf(uint32_t bits, uint64_t count) const;
  // Returns the width of the checkpoint's codes, or 8 if there are none.
  uint32_t SavedBits() const;

  // These are for Quantization::kAuto.
  mutable std::atomic<uint32_t> saved_bits_{0};  // 0 until SavedBits has read it.
  std::atomic<uint32_t> bits_max_{8};            // For Load.
  std::atomic<uint32_t> counted_bits_{0};        // The width of which the checkpoint policy knows.
};

}  // namespace vectron::index
