#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <vector>

#include "index/hnsw/graph/candidate_pool.h"
#include "index/hnsw/vector_space.h"

namespace vectron::index {

// Computes the distances from many nodes (the rows) to a fixed list of nodes (the columns).
//
// For low-bit codes, and for 8-bit codes with the l2 or cosine metric, it copies the columns into
// panels (see Kernels::dot_panels) and computes a matrix product. Otherwise it calls the scorer on
// blocks of columns that fit in the CPU cache. The distances are never negative and rank pairs of
// nodes as Scorer::PrepareNode does, but their unit may differ.
//
// Immutable, and therefore thread-safe. Use it under the epoch guard that protects the scorer.
class DistanceMatrix {
 public:
  static constexpr size_t kRowsMax = kPanelRowsMax;

  // The distances of up to kRowsMax rows. Each thread needs its own block.
  class Block {
   public:
    std::span<const float> Row(size_t row) const { return {&distances_[row * stride_], count_}; }

   private:
    friend class DistanceMatrix;

    size_t count_ = 0;
    size_t stride_ = 0;
    std::vector<float> distances_;
    std::vector<int16_t> rows_;
    std::vector<uint32_t> products_;
    std::array<PreparedQuery, kRowsMax> queries_;
  };

  // `columns` must outlive the matrix. They are copied only if the copy fits in `copy_bytes_max`.
  DistanceMatrix(const Scorer& scorer, std::span<const Slot> columns, size_t copy_bytes_max);

  // Computes the distances from each of 1 to kRowsMax `rows` to the first `column_count` columns.
  void Compute(std::span<const Slot> rows, size_t column_count, Block* block) const;

 private:
  void CopyColumns();
  // Writes the weighted components of a code to `out`, and returns its weighted squared norm.
  uint32_t Widen(Slot slot, int16_t* out) const;
  void Multiply(std::span<const Slot> rows, Block* block) const;
  void Score(std::span<const Slot> rows, Block* block) const;
  void AdjustForNorms(const PreparedQuery& row, std::span<float> distances) const;

  const Scorer scorer_;
  const std::span<const Slot> columns_;
  std::vector<const std::byte*> column_rows_;  // Scorer::Row of each column.
  // Used only for the dot metric: the norm of each column to the powers of 2 and -1.5.
  std::vector<double> dot_squares_;
  std::vector<double> dot_factors_;

  // Used only for the matrix product.
  const size_t length_;  // The dimension, rounded up to an even number.
  AlignedBuffer panels_;
  std::vector<uint32_t> squared_norms_;
  std::vector<size_t> zero_columns_;  // See CodeSet::zero_code.
  RabitqQuantizer::Panels low_bit_panels_;
};

// FindLaneMinima supports this many columns per lane.
inline constexpr size_t kLaneColumnsMax = 4096;

// Selects near columns without a branch per column. Column c belongs to lane c % minima.size(), and
// each element of `minima` receives the nearest column of its lane, with the column's index as the
// slot, or kNoSlot if the lane is empty. The nearest column overall is always selected, and the
// n-th nearest with a probability of about (1 - 1 / minima.size())^(n - 1).
//
// Distances are truncated to 12 significant bits, and ties go to the first column. The number of
// lanes must be a multiple of 8.
void FindLaneMinima(std::span<const float> distances, std::span<Candidate> minima);

// Moves the `count` nearest candidates to the front, in their original order, and leaves the rest
// unspecified. Distances must not be negative, and `count` must be from 1 to candidates.size().
void MoveNearestToFront(std::span<Candidate> candidates, size_t count);

}  // namespace vectron::index
