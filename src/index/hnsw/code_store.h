#pragma once

#include <atomic>
#include <memory>
#include <vector>

#include "base/memory_governor.h"
#include "base/mutex.h"
#include "index/hnsw/graph/graph.h"
#include "index/hnsw/memory/epoch.h"
#include "index/hnsw/vector_space.h"
#include "index/hnsw/width_choice.h"

namespace vectron::index {

// Stores the quantized codes of all vectors and trains the quantizer that produces them. Codes are
// addressed by slot, which is a vector's position in the index.
//
// Until there are enough vectors to train on, there are no codes and graph searches use the float
// vectors. Once there are enough, a graph builder thread trains the quantizer on a sample. The
// quantizer is retrained when:
// - the index has grown fourfold and the last training sample was smaller than the maximum size;
// - too many new vectors lie outside the trained ranges (8-bit scalar quantizer) or far from the
//   trained centroid (RaBitQ);
// - most searches fall back to the float vectors because the codes are too inaccurate, and many
//   vectors have been added since the last training;
// - the WidthChoice wants another width.
//
// Each training builds a new generation of codes (a CodeSet) while searches and inserts continue.
// New operations use that generation once it is complete. The old generation is kept up to date
// until its last user has finished. Retraining does not modify the graph. It affects the accuracy
// of graph traversal, but not the distances of rescored results. Training is postponed while a new
// generation would exceed the memory limit. If a vector cannot be read, training is
// abandoned and retried later.
//
// Thread safety: only the thread that applies writes to the index may call Reserve and Encode. Any
// thread may call TrainIfDue. A caller of current() must hold an EpochManager::Guard.
class CodeStore {
 public:
  // All arguments must outlive this object.
  CodeStore(const HnswOptions& options, const VectorSpace& space, const Graph& graph,
            EpochManager& epochs, const std::atomic<uint64_t>& slot_count);

  // Returns nullptr until the quantizer has been trained.
  const CodeSet* current() const { return current_.load(std::memory_order_acquire); }
  // Like current(), but needs no epoch guard. In the returned set, the code of each vector inserted
  // before this call stays valid until its slot is freed, even if the quantizer is retrained.
  std::shared_ptr<const CodeSet> Pin() const;

  [[nodiscard]] bool Reserve(uint64_t slots);

  WidthChoice& choice() { return choice_; }
  const WidthChoice& choice() const { return choice_; }
  WidthChoice::State width() const;
  // See Index::NarrowCodes and Index::WidenCodes. They require Quantization::kAuto, and Narrow also
  // an index that can have low-bit codes. The next TrainIfDue makes the codes.
  bool Narrow();
  bool Widen();

  // Encodes the vector of `slot` into every generation in use, then calls publish(), which must
  // make the vector visible to readers. No new generation can start between the two steps.
  template <typename Publish>
  void Encode(Slot slot, const float* vector, Publish&& publish) {
    MutexLock lock(mutex_);
    for (Generation& generation : generations_) EncodeInto(*generation.set, slot, vector);
    if (generations_.size() > 1) DropUnused();
    choice_.CountChange();
    publish();
  }

  // Checkpoint loading, which must finish before the first search:
  // 1. Restore installs the saved quantizer. It returns false if out of memory.
  // 2. Any number of threads restore the codes, calling one of these for each slot:
  //    - RestoreByEncoding encodes a float vector and returns its number of out-of-range
  //      components. It does nothing if there is no quantizer.
  //    - RestoreSavedCode copies a code. It requires a quantizer, and returns false if the code is
  //      invalid.
  // 3. FinishRestore records the number of codes, and whether a vector did not fit the quantizer.
  [[nodiscard]] bool Restore(std::unique_ptr<const Quantizer> quantizer, uint64_t sample_count,
                             uint64_t slots);
  size_t RestoreByEncoding(Slot slot, const float* vector);
  bool RestoreSavedCode(Slot slot, const uint8_t* saved);
  void FinishRestore(uint64_t encoded_count, bool has_lossy_codes);

  // Trains the quantizer if necessary. Waits if another thread is doing the first training, but
  // returns immediately if another thread is retraining. `live_count` is the number of vectors
  // available for training. Only a new width is a reason to train unless `has_new_vectors`.
  void TrainIfDue(uint64_t live_count, bool has_new_vectors);

  // Frees generations that are no longer in use. Returns whether no old one is left. Thread-safe.
  bool FreeOldGenerations();

  // Releases the memory of the codes of slots [first, first + count). See SlabArray::ReleaseMemory.
  uint64_t ReleaseMemory(uint64_t first, uint64_t count);

  // Counts one generation, because the others are gone soon, and must not cause a split.
  uint64_t memory_bytes() const;

 private:
  struct Generation {
    std::shared_ptr<CodeSet> set;
    uint64_t unused_after = 0;  // Epoch at which a newer generation replaced this one, or 0.
  };

  bool IsJudgementDue(uint64_t live_count) const;
  bool IsTrainingDue(uint64_t live_count, bool has_new_vectors) const;
  // Returns whether it has obtained the memory for a new generation.
  bool ReserveGeneration(uint32_t bits) ABSL_EXCLUSIVE_LOCKS_REQUIRED(train_mutex_);
  void Train(uint64_t live_count, uint32_t bits) ABSL_EXCLUSIVE_LOCKS_REQUIRED(train_mutex_);
  std::vector<Slot> SampleSlots(uint32_t bits) const;
  std::unique_ptr<const Quantizer> TrainOn(const std::vector<Slot>& sample, uint32_t bits) const;
  // Whether the trained ranges must contain every vector. True for 8-bit codes with the dot metric.
  bool MustCoverAllVectors(uint32_t bits) const;
  // Returns the number of out-of-range components.
  size_t EncodeRow(CodeSet& set, Slot slot, const float* vector) const;
  void EncodeInto(CodeSet& set, Slot slot, const float* vector) const;
  void CountOutOfRange(CodeSet& set, size_t out_of_range) const;
  // Stops and returns false if the index is closing, if the codes are now too wide, or if a read
  // has failed since training began. `failed_read_count` is the value that
  // VectorStore::failed_read_count had at that time.
  bool EncodeAll(CodeSet& set, uint64_t slots, uint64_t failed_read_count)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(train_mutex_);
  // Encodes the live vectors of `slots` again. Returns those that could still not be read.
  std::vector<Slot> EncodeMissed(CodeSet& set, std::vector<Slot> slots) const;
  void DropUnused() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const HnswOptions& options_;
  const VectorSpace& space_;
  const Graph& graph_;
  EpochManager& epochs_;
  const std::atomic<uint64_t>& slot_count_;
  WidthChoice choice_;

  std::atomic<CodeSet*> current_{nullptr};
  // Number of retrainings caused by an out-of-range vector while MustCoverAllVectors is true.
  std::atomic<uint32_t> clip_retrain_count_{0};
  Mutex train_mutex_;  // Held by the thread that is training.
  MemoryReservation reservation_ ABSL_GUARDED_BY(train_mutex_);  // For the next generation.
  std::atomic<bool> is_narrowing_{false};  // From Narrow until the old codes are freed.
  mutable Mutex mutex_;
  std::vector<Generation> generations_ ABSL_GUARDED_BY(mutex_);
  uint64_t reserved_slots_ ABSL_GUARDED_BY(mutex_) = 0;  // Number of reserved slots.
};

}  // namespace vectron::index
