#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "model/collection.h"
#include "model/data_ops.h"

namespace vectron::shard {

// The state of one field number (see Schema). After a vector field is removed, its field number can
// be reused for a new field (ADR 67).
struct FieldNumberState {
  // The log index at which a field with this number was last added or removed, or 0. A point record
  // that was written before this index has no vector in this field, even if its vector mask (one
  // bit per field number) has the field's bit set.
  uint64_t changed_at_index = 0;
  bool is_vacant = false;  // No field has this number. Its VectorConfig is only a placeholder.
  // Set if the field has been renamed. The hashes in the records are of this name.
  std::optional<std::string> first_name = {};

  bool operator==(const FieldNumberState&) const = default;
};

// The vector fields (named vectors) of a shard. Empty until the shard has received its
// configuration (ShardDescriptor). The position of a field in the schema is its "field number",
// which appears in storage keys and never changes. Immutable.
class Schema {
 public:
  Schema() = default;
  // `field_states` is empty or has one element per element of `vectors`.
  explicit Schema(std::vector<VectorConfig> vectors,
                  std::vector<FieldNumberState> field_states = {})
      : vectors_(std::move(vectors)), field_states_(std::move(field_states)) {}

  size_t size() const { return vectors_.size(); }
  const std::vector<VectorConfig>& vectors() const { return vectors_; }
  const VectorConfig& vector(size_t field_number) const { return vectors_[field_number]; }
  FieldNumberState field_state(size_t field_number) const {
    return field_states_.empty() ? FieldNumberState{} : field_states_[field_number];
  }
  // Returns true if `field_number` refers to the same vector field in this schema and in `next`.
  // It may have another name there, or have become derived.
  bool HasSameFieldAt(const Schema& next, size_t field_number) const;
  // Returns the name that the field called `name` had when it was added.
  std::string_view FirstNameOf(std::string_view name) const;
  // Returns `mask`, the vector mask of a record written at log index `version`, without the bits of
  // the fields that were removed after that index.
  uint16_t LiveMask(uint16_t mask, uint64_t version) const;
  // Returns the field number of the vector field with this name.
  std::optional<size_t> Find(std::string_view name) const;
  // Like Find, but returns INVALID_ARGUMENT, listing the available names, if it does not exist.
  StatusOr<size_t> Require(std::string_view name) const;

  // Checks that the point's vectors have known names, correct dimensions, sorted sparse indices and
  // finite values. The point was already validated before its log entry was proposed. Checking
  // it again prevents an invalid entry from stopping all replicas when they apply it.
  Status Check(const Point& point) const;

 private:
  std::vector<VectorConfig> vectors_;
  std::vector<FieldNumberState> field_states_;
};

}  // namespace vectron::shard
