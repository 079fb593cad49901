#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <string_view>

#include "index/hnsw/graph/graph.h"
#include "index/hnsw/memory/epoch.h"
#include "index/hnsw/vector_space.h"

namespace vectron::index {

// Chooses the *width* of an index's codes, which is their number of bits per dimension (ADR 110).
// If the options name a quantization, that decides. With Quantization::kAuto, the width is the
// smaller of two:
//
// - The *suitable* width is the narrowest with which searches keep their recall and speed. Narrow
//   codes are quicker to compare, but more candidates must be read from the store and rescored.
//   Judge counts those candidates for a sample of the index's own vectors.
// - The *limit* is lowered while memory is short.
//
// Thread-safe, but calls of Judge must not overlap.
class WidthChoice {
 public:
  // See CodeWidth in index/index.h.
  struct State {
    uint32_t bits = 8;  // Of the codes in use, or of the first ones if there are none yet.
    std::string_view reason = {};
    uint32_t wider_bits = 0;  // Twice the limit, if that limit holds the width down, or 0.
    bool is_narrowing = false;
  };

  WidthChoice(const HnswOptions& options, const VectorSpace& space, const Graph& graph,
              EpochManager& epochs);

  // Returns the width that the next codes should have.
  uint32_t bits() const { return std::min<uint32_t>(is_judged() ? +suitable_bits_ : 8, bits_max_); }
  // `codes` are those in use, or null.
  State Describe(const CodeSet* codes) const;

  // Returns whether Judge should be called, because the index has grown or its vectors have
  // changed.
  bool IsJudgementDue(const CodeSet& codes, uint64_t live_count) const;
  // Sets the suitable width. Compares 128 vectors with all `slot_count` codes, and reads their
  // nearest neighbors. The caller must hold a long epoch guard.
  void Judge(const CodeSet& codes, uint64_t live_count, uint64_t slot_count);
  // Call for each vector that is put or deleted.
  void CountChange() { changed_count_.fetch_add(1, std::memory_order_relaxed); }

  uint32_t bits_max() const { return bits_max_; }
  void set_bits_max(uint32_t bits) { bits_max_ = bits; }

  // For checkpoints. 0 means that the width has not been judged.
  uint32_t suitable_bits() const { return is_automatic_ ? +suitable_bits_ : 0; }
  // Returns the changes since the last judgement as a share of `live_count`, of at most UINT16_MAX.
  uint16_t ChangedShare(uint64_t live_count) const;
  // Takes over the choice of a checkpoint whose codes have `saved_bits`.
  void Restore(uint32_t saved_bits, uint32_t suitable_bits, uint16_t changed_share,
               uint64_t live_count);

 private:
  bool is_judged() const { return suitable_bits_ != 0; }
  // Returns by how many cache lines a code of `bits` is shorter than one of 8 bits.
  double SavedCacheLines(uint32_t bits) const;
  // Returns whether the vectors are long enough for any narrower codes to pay.
  bool CanGain() const;

  const HnswOptions& options_;
  const VectorSpace& space_;
  const Graph& graph_;
  EpochManager& epochs_;
  const bool is_automatic_;
  std::atomic<uint32_t> suitable_bits_;
  std::atomic<uint32_t> bits_max_;
  std::atomic<uint64_t> judged_count_{0};   // The live vectors at the last judgement.
  std::atomic<uint64_t> changed_count_{0};  // Puts and deletes since then.
};

}  // namespace vectron::index
