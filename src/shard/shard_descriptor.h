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
  std::vector<VectorConfig> vectors;   // A vector's position is its number in storage keys.
  HashRange range;                     // Range of point id hashes.
  uint64_t version = 1;                // Version of the range (Epoch::version).
  std::vector<VectorSlot> slots = {};  // Empty until a vector is added or removed.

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

// Returns true if the shard has this vector but the catalog lost it in an unsafe placement
// recovery. The shard keeps its values until the vector is added again.
bool IsOrphaned(const VectorConfig& vector);

// Returns `current` after the log entry at `index` adds and removes vectors to match `desired`, the
// collection's vectors at map version `desired_version`. The shard has applied the changes up to
// `applied_version`, so a vector that was added later replaces one with the same name. If placement
// was recovered between the two versions, a missing vector is orphaned instead of removed.
// Applying the same entry to the result changes nothing.
ShardDescriptor WithDesiredVectors(ShardDescriptor current,
                                   const std::vector<VectorConfig>& desired,
                                   uint64_t applied_version, uint64_t desired_version,
                                   uint64_t index);
// Returns true if `descriptor` has exactly these vectors, in any order, apart from orphaned ones.
// Ignores changeable settings.
bool HasExactVectors(const ShardDescriptor& descriptor, const std::vector<VectorConfig>& vectors);
// Returns true if both have the same vectors under the same numbers. Ignores changeable settings.
bool HasSameVectors(const ShardDescriptor& a, const ShardDescriptor& b);

// Decodes a legacy descriptor, which has only vector names, dimensions and metrics, and fills in
// the rest from `reference`. Returns INCOMPATIBLE_FORMAT if the vectors do not match.
StatusOr<ShardDescriptor> DecodeLegacyDescriptor(std::string_view stored,
                                                 const ShardDescriptor& reference);

}  // namespace vectron::shard
