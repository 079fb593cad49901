#pragma once

#include <atomic>
#include <cstdint>

#include "index/hnsw/hnsw_options.h"
#include "index/hnsw/memory/slab_array.h"

namespace vectron::index {

// The label of each slot. Only the apply thread changes labels, and any thread may read them.
class LabelStore {
 public:
  [[nodiscard]] bool Reserve(uint64_t count) { return labels_.Reserve(count); }

  uint64_t operator[](Slot slot) const { return labels_[slot].load(std::memory_order_acquire); }
  void Set(Slot slot, uint64_t label) {
    if (label > largest_.load(std::memory_order_relaxed))
      largest_.store(label, std::memory_order_release);
    labels_[slot].store(label, std::memory_order_release);
  }
  // For a checkpoint's labels, which SearchOptions::label_max need not hide.
  void Restore(Slot slot, uint64_t label) { labels_[slot].store(label, std::memory_order_relaxed); }

  // Usually avoids reading the slot's label, which is a likely cache miss.
  bool IsAtMost(Slot slot, uint64_t label_max) const {
    return largest_.load(std::memory_order_acquire) <= label_max || (*this)[slot] <= label_max;
  }

  uint64_t memory_bytes() const { return labels_.memory_bytes(); }

 private:
  TypedSlabArray<std::atomic<uint64_t>> labels_;
  std::atomic<uint64_t> largest_{0};
};

}  // namespace vectron::index
