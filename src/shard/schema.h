#pragma once

#include <cstddef>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "model/collection.h"
#include "model/data_ops.h"

namespace vectron::shard {

// The named vectors of a shard. Empty until the shard has a description. A vector's number is its
// position in the schema; it appears in storage keys and never changes. Immutable.
class Schema {
 public:
  Schema() = default;
  explicit Schema(std::vector<VectorConfig> vectors) : vectors_(std::move(vectors)) {}

  size_t size() const { return vectors_.size(); }
  const VectorConfig& vector(size_t number) const { return vectors_[number]; }
  // Returns the number of the named vector.
  std::optional<size_t> Find(std::string_view name) const;
  // Like Find, but returns INVALID_ARGUMENT, listing the available names, if it does not exist.
  StatusOr<size_t> Require(std::string_view name) const;

  // Checks the point's vectors: known names, correct dimensions, ascending sparse indices, and
  // finite values. The proposer has already validated the point. Checking again keeps a faulty
  // proposer from stopping all replicas.
  Status Check(const Point& point) const;

 private:
  std::vector<VectorConfig> vectors_;
};

}  // namespace vectron::shard
