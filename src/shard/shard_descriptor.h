#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/collection.h"
#include "shard/schema.h"

namespace vectron::internal {
class ShardDescriptor;
class DesiredVectors;
}  // namespace vectron::internal

namespace vectron::shard {

// A shard's vector fields and hash range. The descriptor is part of the replicated state: initial
// replicas are created with it, and later ones read it from the log or a snapshot, never from the
// current cluster map. Only the index settings of the vector fields can differ between replicas:
// they describe the indexes that this replica has built (see IndexRebuilder).
struct ShardDescriptor {
  std::vector<VectorConfig> vectors;  // A field's position is its field number in storage keys.
  HashRange range;                    // Range of point id hashes.
  uint64_t version = 1;               // Version of the range (Epoch::version).
  // One element per element of `vectors`. Empty until a vector field is added or removed.
  std::vector<FieldNumberState> field_states = {};

  bool operator==(const ShardDescriptor&) const = default;
};
using ShardDescriptorPtr = std::shared_ptr<const ShardDescriptor>;

void EncodeDescriptor(const ShardDescriptor& descriptor, vectron::internal::ShardDescriptor* out);
std::string EncodeDescriptor(const ShardDescriptor& descriptor);
// Returns CORRUPTION if the descriptor is invalid.
StatusOr<ShardDescriptor> DecodeDescriptor(const vectron::internal::ShardDescriptor& message);
StatusOr<ShardDescriptor> DecodeDescriptor(std::string_view bytes);

void EncodeDesiredVectors(const std::vector<VectorConfig>& vectors,
                          vectron::internal::DesiredVectors* out);
// Returns CORRUPTION if the vector fields are invalid.
StatusOr<std::vector<VectorConfig>> DecodeDesiredVectors(
    const vectron::internal::DesiredVectors& message);

// Returns true if the shard has this vector field but the catalog lost it in an unsafe recovery of
// the placement driver. The shard keeps the field's data until the field is created again.
bool IsOrphaned(const VectorConfig& vector);

// Returns `current` with its vector fields updated to match `desired`, which lists the collection's
// fields at cluster map version `desired_version`. `index` is the log index of the entry that makes
// the change, and `applied_version` is the last cluster map version that the shard applied.
//
// A field created after `applied_version` replaces any field with the same name. If the placement
// driver went through an unsafe recovery between the two versions, a field that is missing from
// `desired` is orphaned instead of removed. Applying the same entry to the result changes nothing.
ShardDescriptor WithDesiredVectors(ShardDescriptor current,
                                   const std::vector<VectorConfig>& desired,
                                   uint64_t applied_version, uint64_t desired_version,
                                   uint64_t index);
// Returns true if `descriptor` has exactly these vector fields, in any order, apart from orphaned
// ones. Ignores mutable settings.
bool HasExactVectors(const ShardDescriptor& descriptor, const std::vector<VectorConfig>& vectors);
// Returns true if both have the same vector fields with the same field numbers. Ignores mutable
// settings.
bool HasSameVectors(const ShardDescriptor& a, const ShardDescriptor& b);

// Decodes a legacy descriptor, which has only the name, dimension and metric of each vector field,
// and fills in the rest from `reference`. Returns INCOMPATIBLE_FORMAT if the fields do not match.
StatusOr<ShardDescriptor> DecodeLegacyDescriptor(std::string_view stored,
                                                 const ShardDescriptor& reference);

}  // namespace vectron::shard
