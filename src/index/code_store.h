#pragma once

#include <atomic>
#include <memory>
#include <vector>

#include "base/memory_limit.h"
#include "base/mutex.h"
#include "index/graph/graph.h"
#include "index/memory/epoch.h"
#include "index/vector_space.h"

namespace vectron::index {

// Stores the quantized codes of all vectors and trains the quantizer that produces them.
//
// Until there are enough vectors to train on, there are no codes and graph searches use floats. A
// graph builder thread then trains the quantizer. It is retrained each time the index grows
// fourfold (until the sample reaches its maximum size), when too many new vectors lie outside the
// trained ranges or far from the trained centroid, and when searches often fall back to floats and
// retraining may help.
//
// Training builds a new generation of codes while searches and puts continue. New operations use it
// once it is complete. The old generation is kept up to date until its last user has finished.
// Retraining does not modify the graph. It affects the accuracy of the traversal, but never the
// distances that a search returns. It is postponed while the new generation does not fit into the
// memory limit. It is abandoned, and tried again later, if an on-disk vector cannot be read.
//
// Thread safety: only the apply thread calls Reserve and Encode. Any thread may call TrainIfDue,
// and current() while holding an epoch guard.
class CodeStore {
 public:
  // `quantization` must be the result of EffectiveQuantization.
  CodeStore(Quantization quantization, const VectorSpace& space, const Graph& graph,
            EpochManager& epochs, const std::atomic<uint64_t>& slot_count, MemoryLimit* memory);

  // Returns nullptr until the quantizer has been trained.
  const CodeSet* current() const { return current_.load(std::memory_order_acquire); }
  // Like current(), but needs no guard. The codes of the vectors put so far stay valid until their
  // slots are freed, even if the quantizer is retrained.
  std::shared_ptr<const CodeSet> Pin() const;

  [[nodiscard]] bool Reserve(uint64_t slots);

  // Encodes the vector of `slot` into every generation in use, then calls publish() to make it
  // visible. No new generation can start between the two steps.
  template <typename Publish>
  void Encode(Slot slot, const float* vector, Publish&& publish) {
    MutexLock lock(mutex_);
    for (Generation& generation : generations_) EncodeInto(*generation.set, slot, vector);
    if (generations_.size() > 1) DropUnused();
    publish();
  }

  // Checkpoint loading, which must finish before the first search:
  // 1. Restore installs the saved quantizer. It returns false if out of memory.
  // 2. Any number of threads restore the codes (a no-op without a quantizer). RestoreCode encodes a
  //    vector and returns its number of out-of-range components. RestoreExact copies byte values
  //    directly, or returns false if the quantizer is not integral. RestoreSaved copies a code
  //    that a checkpoint holds, or returns false if it is invalid. It requires a quantizer.
  // 3. FinishRestore records the totals.
  [[nodiscard]] bool Restore(std::unique_ptr<const Quantizer> quantizer, uint64_t sample_count,
                             uint64_t slots);
  size_t RestoreCode(Slot slot, const float* vector);
  bool RestoreExact(Slot slot, const uint8_t* values);
  bool RestoreSaved(Slot slot, const uint8_t* saved);
  void FinishRestore(uint64_t encoded_count, uint64_t out_of_range_count);

  // Trains the quantizer if necessary. If another thread is already training, returns immediately
  // unless there are no codes yet. `live_count` (> 0) is the number of vectors available for
  // training.
  void TrainIfDue(uint64_t live_count);

  // Frees generations that are no longer in use. Thread-safe.
  void FreeOldGenerations();

  // Releases the memory of the codes of slots [first, first + count). See SlabArray::Discard.
  uint64_t Discard(uint64_t first, uint64_t count);

  uint64_t memory_bytes() const;

 private:
  struct Generation {
    std::shared_ptr<CodeSet> set;
    uint64_t unused_after = 0;  // Epoch at which it was replaced; 0 while in use.
  };

  bool IsTrainingDue(uint64_t live_count) const;
  void Train(uint64_t live_count);
  std::vector<Slot> SampleSlots() const;
  std::unique_ptr<const Quantizer> TrainOn(const std::vector<Slot>& sample) const;
  // Whether a vector outside the trained ranges makes the codes unusable.
  bool MustCoverAllVectors() const;
  // Returns the number of out-of-range components.
  size_t EncodeRow(CodeSet& set, Slot slot, const float* vector) const;
  void EncodeInto(CodeSet& set, Slot slot, const float* vector) const;
  void CountOutOfRange(CodeSet& set, size_t out_of_range) const;
  // Returns false as soon as VectorStore::failed_read_count differs from `failed_read_count`.
  bool EncodeAll(CodeSet& set, uint64_t slots, uint64_t failed_read_count) const;
  void DropUnused() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Quantization quantization_;
  const VectorSpace& space_;
  const Graph& graph_;
  EpochManager& epochs_;
  const std::atomic<uint64_t>& slot_count_;
  MemoryLimit* const memory_;  // Null means unlimited.

  std::atomic<CodeSet*> current_{nullptr};
  std::atomic<uint32_t> clip_retrain_count_{0};  // Number of retrainings caused by clipped codes.
  Mutex train_mutex_;                            // Held by the thread that is training.
  mutable Mutex mutex_;
  std::vector<Generation> generations_ ABSL_GUARDED_BY(mutex_);
  uint64_t reserved_slots_ ABSL_GUARDED_BY(mutex_) = 0;  // Number of reserved slots.
};

}  // namespace vectron::index
