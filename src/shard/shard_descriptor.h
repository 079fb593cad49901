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

// A shard's vector schema and hash range. It is part of the replicated state: initial replicas are
// created with it, and later ones read it from the log or a snapshot, never from the current
// cluster map. Only the index settings of its vectors are local: they describe the indexes that
// this replica has built (see IndexRebuilder).
struct ShardDescriptor {
  std::vector<VectorConfig> vectors;   // A field's position is its id in storage keys.
  HashRange range;                     // Range of point id hashes.
  uint64_t version = 1;                // Version of the range (Epoch::version).
  std::vector<VectorSlot> slots = {};  // Empty until a field is added or removed.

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
// Returns CORRUPTION if the vectors are invalid.
StatusOr<std::vector<VectorConfig>> DecodeDesiredVectors(
    const vectron::internal::DesiredVectors& message);

// Returns true if the shard has this vector field but the catalog lost it in an unsafe placement
// recovery. The shard keeps its data until the field is created again.
bool IsOrphaned(const VectorConfig& vector);

// Returns `current` with its vector fields updated to match `desired`, the collection's fields at
// map version `desired_version`, as applied by the log entry at `index`. A field created after
// `applied_version`, the last version that the shard applied, replaces any field with the same
// name. If placement was recovered between the two versions, a missing field is orphaned instead of
// removed. Applying the same entry to the result changes nothing.
ShardDescriptor WithDesiredVectors(ShardDescriptor current,
                                   const std::vector<VectorConfig>& desired,
                                   uint64_t applied_version, uint64_t desired_version,
                                   uint64_t index);
// Returns true if `descriptor` has exactly these vector fields, in any order, apart from orphaned
// ones. Ignores mutable settings.
bool HasExactVectors(const ShardDescriptor& descriptor, const std::vector<VectorConfig>& vectors);
// Returns true if both have the same vector fields with the same ids. Ignores mutable settings.
bool HasSameVectors(const ShardDescriptor& a, const ShardDescriptor& b);

// Decodes a legacy descriptor, which has only vector names, dimensions and metrics, and fills in
// the rest from `reference`. Returns INCOMPATIBLE_FORMAT if the vectors do not match.
StatusOr<ShardDescriptor> DecodeLegacyDescriptor(std::string_view stored,
                                                 const ShardDescriptor& reference);

}  // namespace vectron::shard
