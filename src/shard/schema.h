#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "model/collection.h"
#include "model/data_ops.h"

namespace vectron::shard {

// The history of one vector number, which is reused after its vector is removed (ADR 67).
struct VectorSlot {
  // The log index at which a vector with this number was last added or removed, or 0. Records that
  // were written earlier do not have this vector, regardless of their mask.
  uint64_t since = 0;
  bool is_vacant = false;  // The number's VectorConfig is a placeholder that holds no vectors.

  bool operator==(const VectorSlot&) const = default;
};

// The named vectors of a shard. Empty until the shard has a descriptor. A vector's number is its
// position in the schema; it appears in storage keys and never changes. Immutable.
class Schema {
 public:
  Schema() = default;
  // `slots` is empty or has one element per vector.
  explicit Schema(std::vector<VectorConfig> vectors, std::vector<VectorSlot> slots = {})
      : vectors_(std::move(vectors)), slots_(std::move(slots)) {}

  size_t size() const { return vectors_.size(); }
  const VectorConfig& vector(size_t number) const { return vectors_[number]; }
  VectorSlot slot(size_t number) const { return slots_.empty() ? VectorSlot{} : slots_[number]; }
  // Returns true if vector `number` of this schema is the same vector in `next`.
  bool IsKeptIn(const Schema& next, size_t number) const {
    return number < size() && number < next.size() && slot(number) == next.slot(number) &&
           IsSameVectorSpace(vector(number), next.vector(number));
  }
  // Returns true if a vector was ever added or removed.
  bool has_changed() const { return !slots_.empty(); }
  // Returns `mask`, the vector mask of a record written at log index `version`, without the vectors
  // that were removed since.
  uint16_t LiveMask(uint16_t mask, uint64_t version) const;
  // Returns the number of the named vector.
  std::optional<size_t> Find(std::string_view name) const;
  // Like Find, but returns INVALID_ARGUMENT, listing the available names, if it does not exist.
  StatusOr<size_t> Require(std::string_view name) const;

  // Checks the point's vectors: known names, correct dimensions, ascending sparse indices, and
  // finite values. The proposer has already validated the point. Checking again keeps an invalid
  // entry from halting all replicas.
  Status Check(const Point& point) const;

 private:
  std::vector<VectorConfig> vectors_;
  std::vector<VectorSlot> slots_;
};

}  // namespace vectron::shard
