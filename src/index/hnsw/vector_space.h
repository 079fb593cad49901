#pragma once

#include <cstdint>
#include <cstring>
#include <memory>
#include <span>
#include <vector>

#include "base/error.h"
#include "index/common/metric_space.h"
#include "index/common/quantizer.h"
#include "index/common/rabitq_quantizer.h"
#include "index/hnsw/hnsw_options.h"
#include "index/hnsw/memory/slab_array.h"
#include "index/hnsw/quantization_noise.h"
#include "index/hnsw/vector_store.h"

namespace vectron::index {

// Computes exact distances to the vectors of a VectorStore. Immutable, and therefore thread-safe.
class VectorSpace : public MetricSpace {
 public:
  VectorSpace(Metric metric, const VectorStore& vectors, const Kernels& kernels)
      : MetricSpace(metric, vectors.dimension(), kernels), vectors_(vectors) {}

  const VectorStore& vectors() const { return vectors_; }

  // Like FloatDistances, for `rows` that point to stored vectors in vectors(). See
  // ExternalVectors::Read for `read_error`.
  void Distances(const PreparedQuery& prepared, const std::byte* const* rows, size_t count,
                 float* distances, Status* read_error) const;
  double Norm(const std::byte* row, Status* read_error) const;

 private:
  const VectorStore& vectors_;
};

// A trained quantizer and the codes that it produced for all vectors. Codes are stored by slot,
// which is a vector's position in the index. Retraining the quantizer replaces the whole set.
struct CodeSet {
  CodeSet(std::unique_ptr<const Quantizer> trained, uint64_t samples, uint64_t slots)
      : quantizer(std::move(trained)),
        sq8(dynamic_cast<const Sq8Quantizer*>(quantizer.get())),
        rabitq(dynamic_cast<const RabitqQuantizer*>(quantizer.get())),
        sample_count(samples),
        slot_count(slots),
        codes(quantizer->padded_bytes()),
        zero_code(sq8 != nullptr ? FindZeroCode(*sq8) : std::vector<uint8_t>()) {}

  static std::vector<uint8_t> FindZeroCode(const Sq8Quantizer& quantizer);
  bool IsZero(const uint8_t* code) const {
    return !zero_code.empty() && code[0] == zero_code[0] &&
           std::memcmp(code, zero_code.data(), zero_code.size()) == 0;
  }

  // Returns the size of a code in a checkpoint, which omits the padding of 8-bit codes.
  size_t serialized_bytes() const {
    return sq8 != nullptr ? sq8->dimension() : rabitq->padded_bytes();
  }
  uint32_t bits() const { return sq8 != nullptr ? 8 : rabitq->bits(); }  // Per dimension.
  uint8_t* Row(Slot slot) const { return codes.At<uint8_t>(slot); }
  [[nodiscard]] bool Reserve(uint64_t slots) {
    return codes.Reserve(slots) && (!quantizer->is_dot() || norms.Reserve(slots));
  }
  // Call after writing the code of `slot`.
  void StoreNorm(Slot slot) {
    if (quantizer->is_dot()) norms[slot] = quantizer->Norm(Row(slot));
  }

  const std::unique_ptr<const Quantizer> quantizer;
  // Downcasts of `quantizer`, exactly one of which is non-null. SQ8 codes have one strict error
  // bound for all vectors, whereas RaBitQ ("low-bit") codes have a probabilistic bound per vector.
  const Sq8Quantizer* const sq8;
  const RabitqQuantizer* const rabitq;
  const uint64_t sample_count;  // Approximate size of the training sample.
  const uint64_t slot_count;    // Slot count at the time of training.
  SlabArray codes;
  // Cosine metric only: the SQ8 code that identifies a zero vector, or empty if there is no such
  // code. Distances to zero vectors need a correction. On codes, the cosine distance is computed as
  // |x - y|^2 / 2, which is valid only for unit vectors and gives 0.5 instead of 1 for a zero
  // vector. Uncorrected, zero vectors would displace true neighbors in the graph and in results.
  const std::vector<uint8_t> zero_code;
  TypedSlabArray<float> norms;  // Norms of the decoded vectors. Dot metric only.
  // The number of recently encoded vectors, and how many of their components were outside the
  // quantizer's trained range.
  std::atomic<uint64_t> encoded_count{0};
  std::atomic<uint64_t> out_of_range_count{0};

  std::atomic<uint64_t> encoded_since_training{0};
  // True if every code represents its vector exactly. Updated before a vector becomes visible.
  std::atomic<bool> lossless{sq8 != nullptr && sq8->integral()};
  // Dot metric only: true if a vector was clipped to the quantizer's range when it was encoded.
  // Inner products with its code may be far too small, so the set is unusable until the quantizer
  // is retrained.
  std::atomic<bool> has_clipped_codes{false};
  FallbackTracker fallback_tracker;
};

// Computes distances for graph operations, like Faiss's DistanceComputer. It uses quantized codes
// if it was given a CodeSet, and the full-precision vectors ("floats") otherwise. It does not own
// the CodeSet. Use a scorer for one operation only, while holding the epoch guard that keeps the
// CodeSet from being freed. Distances from different scorers are not comparable.
class Scorer {
 public:
  // `codes` may be null. `read_error` is passed to each ExternalVectors::Read.
  Scorer(const VectorSpace& space, const CodeSet* codes, Status* read_error)
      : space_(&space),
        codes_(codes),
        read_error_(read_error),
        row_bytes_(codes != nullptr ? codes->quantizer->padded_bytes()
                                    : space.dimension() * sizeof(float)) {}

  const VectorSpace& space() const { return *space_; }
  const CodeSet* codes() const { return codes_; }  // Null if the scorer uses floats.
  bool uses_floats() const { return codes_ == nullptr; }
  // Whether the codes are low-bit (RaBitQ) codes, whose error is described by ZScore.
  bool uses_low_bit_codes() const { return codes_ != nullptr && codes_->rabitq != nullptr; }
  size_t row_bytes() const { return row_bytes_; }
  // Returns an equivalent scorer that uses floats.
  Scorer WithFloats() const { return Scorer(*space_, nullptr, read_error_); }
  // Converts a result of Distances() to the units of Hit::distance. Approximate if codes are used.
  double ToHitDistance(float distance) const {
    return codes_ != nullptr ? codes_->quantizer->ToHitDistance(distance) : distance;
  }
  // Whether distances between nodes grow with the square of their Euclidean distance.
  bool is_squared() const {
    return space_->metric() == Metric::kCosine || space_->metric() == Metric::kDot ||
           (space_->metric() == Metric::kL2 && codes_ != nullptr);
  }
  // Records whether the operation had to fall back to floats. Requires a scorer with codes.
  void RecordFallback(bool needs_fallback) const {
    codes_->fallback_tracker.RecordFallback(needs_fallback);
  }
  // Returns true if distances computed on codes are bit-identical to those computed on floats,
  // provided that they are below kExactCodeDistanceMax. This holds for L2 and Manhattan if all
  // components of the query (`query_fits_in_bytes`) and of the stored vectors are small integers,
  // because floats add such integers without rounding. Call this after computing the distances,
  // because a concurrent Put can make the codes lossy.
  bool HasExactCodeDistances(bool query_fits_in_bytes) const;
  // Returns true if the rows represent the vectors exactly.
  bool IsLossless() const;
  // Returns true if some code was clipped to the quantizer's range, which can make its vector
  // appear more distant than it is.
  bool has_clipped_codes() const {
    return codes_ != nullptr && codes_->has_clipped_codes.load(std::memory_order_relaxed);
  }
  // Returns a bound on the quantization error of distances from a query, or 0 without codes.
  // `query` and `prepared` are the same query, as prepared by VectorSpace::Prepare and by
  // Scorer::Prepare respectively. Requires !uses_low_bit_codes().
  double ErrorBound(const PreparedQuery& query, const PreparedQuery& prepared) const {
    return codes_ != nullptr ? codes_->sq8->ErrorBound(query.values.As<float>(), prepared) : 0;
  }
  // Returns the largest value that Distances() can yield for a vector whose true distance is at
  // most `distance`. `error` is the result of ErrorBound. Requires !uses_low_bit_codes().
  float MaxCodeDistance(float distance, double error) const;
  // Returns the z-score of `estimate`, the result of Distances() for `slot`, assuming that the true
  // distance is `distance`. Requires uses_low_bit_codes().
  double ZScore(const PreparedQuery& query, Slot slot, double distance, float estimate) const {
    return codes_->rabitq->ZScore(query, codes_->Row(slot), distance, estimate);
  }
  // See RabitqQuantizer::MayBeWithin. Requires uses_low_bit_codes().
  bool MayBeWithin(const PreparedQuery& query, Slot slot, double distance, float estimate) const {
    return codes_->rabitq->MayBeWithin(query, codes_->Row(slot), distance, estimate);
  }
  // See RabitqQuantizer::ResidualCosine. Requires uses_low_bit_codes().
  double ResidualCosine(const PreparedQuery& node, Slot slot) const {
    return codes_->rabitq->ResidualCosine(node, codes_->Row(slot));
  }
  // The inverse of ToHitDistance. Requires uses_low_bit_codes().
  float FromHitDistance(double distance) const { return codes_->rabitq->FromHitDistance(distance); }
  // Returns true if `query` is so far outside the SQ8 quantizer's trained range that codes rank its
  // neighbors poorly. `query` comes from VectorSpace::Prepare.
  bool IsFarOutOfRange(const PreparedQuery& query) const {
    return codes_ != nullptr && !uses_low_bit_codes() &&
           codes_->sq8->IsFarOutOfRange(query.values.As<float>());
  }
  static constexpr float kExactCodeDistanceMax = 16'777'216.0f;  // 2^24

  // `query` must pass VectorSpace::Validate. It need not be normalized for cosine.
  void Prepare(const float* query, PreparedQuery* prepared) const;
  // Prepares the vector stored in `slot` for use as a query.
  void PrepareSlot(Slot slot, PreparedQuery* prepared) const;
  // Like PrepareSlot, but for selecting the neighbors of a graph node. The caller must pass the
  // results of Distances() to AdjustForNorms().
  void PrepareNode(Slot slot, PreparedQuery* prepared) const;
  // Inner products are unsuitable for neighbor selection, because all nodes would link to the
  // vectors with the largest norms and none to the rest. For the dot metric, this function replaces
  // the distance between a node x and a vector y with
  //   |x - y|^2 / (|x| |y|)^1.5,
  // which still favors vectors with large norms, but less strongly. The function does nothing for
  // other metrics, or if `node` did not come from PrepareNode.
  void AdjustForNorms(const PreparedQuery& node, const Slot* slots, size_t count,
                      float* distances) const {
    if (node.node_norm > 0) AdjustDotDistances(node, slots, count, distances);
  }

  const std::byte* Row(Slot slot) const {
    return codes_ != nullptr ? code_rows().Row(slot) : space_->vectors().Row(slot);
  }
  // Must be inlined: gcc 12 considers a function that only prefetches to have no side effects and
  // removes calls to it.
  [[gnu::always_inline]] void Prefetch(const std::byte* row) const {
    codes_ != nullptr ? code_rows().Prefetch(row) : space_->vectors().Prefetch(row);
  }
  // Calls use(rows) with an object that provides Row and Prefetch. This hoists the choice between
  // codes and floats out of hot loops.
  template <typename Use>
  auto WithRows(Use&& use) const {
    return codes_ != nullptr ? use(code_rows()) : use(space_->vectors());
  }
  void Distances(const PreparedQuery& prepared, const std::byte* const* rows, size_t count,
                 float* distances) const {
    if (codes_ != nullptr) {
      codes_->quantizer->Distances(prepared, rows, count, distances);
      if (!codes_->zero_code.empty()) CorrectZeroDistances(prepared, rows, count, distances);
    } else {
      space_->Distances(prepared, rows, count, distances, read_error_);
    }
  }
  // Returns the distance to one slot, with AdjustForNorms applied.
  float Distance(const PreparedQuery& prepared, Slot slot) const {
    const std::byte* row = Row(slot);
    float distance = 0;
    Distances(prepared, &row, 1, &distance);
    AdjustForNorms(prepared, &slot, 1, &distance);
    return distance;
  }
  // Returns the norm of the vector, always > 0. Dot metric only.
  double Norm(Slot slot) const;
  // For the dot metric, norms within this ratio of each other have little effect on the ranking.
  static constexpr double kSimilarNormRatio = 1.25;
  // Returns a lower bound on the distance from `query` to the vector in `slot`. The bound is
  // -|query| * |vector| for the dot metric, and 0 for all other metrics.
  float DistanceLowerBound(const PreparedQuery& query, Slot slot) const;
  // Converts a result of Distance() to a measure that is comparable across all scorers of the
  // index. For the dot metric, the measure is the formula of AdjustForNorms. If `prepared` is a
  // search query, the formula is applied to the query scaled to the norm of the vector in `slot`.
  float ComparableDistance(const PreparedQuery& prepared, Slot slot, float distance) const;

 private:
  void CorrectZeroDistances(const PreparedQuery& prepared, const std::byte* const* rows,
                            size_t count, float* distances) const;
  void AdjustDotDistances(const PreparedQuery& node, const Slot* slots, size_t count,
                          float* distances) const;

  struct CodeRows {
    SlabArray::Layout layout;
    size_t bytes;

    const std::byte* Row(Slot slot) const { return layout.At(slot); }
    [[gnu::always_inline]] void Prefetch(const std::byte* row) const {
      // Low-bit rows do not start at cache line boundaries.
      const uintptr_t start = reinterpret_cast<uintptr_t>(row);
      for (uintptr_t line = start & ~uintptr_t{63}; line < start + bytes; line += 64) {
        __builtin_prefetch(reinterpret_cast<const void*>(line));
      }
    }
  };
  CodeRows code_rows() const { return {codes_->codes.layout(), row_bytes_}; }

  const VectorSpace* space_;
  const CodeSet* codes_;
  Status* read_error_;
  size_t row_bytes_;
};

}  // namespace vectron::index
