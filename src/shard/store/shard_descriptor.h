#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/collection.h"
#include "shard/store/schema.h"

namespace vectron::internal {
class ShardDescriptor;
class DesiredVectors;
}  // namespace vectron::internal

namespace vectron::shard {

// A shard's vector fields and hash range. The descriptor is part of the replicated state. The
// initial replicas are created with it. Replicas that join later read it from the Raft log or a
// snapshot, never from the current cluster map.
//
// The index settings of the vector fields describe the indexes that the local replica has built
// (see IndexSet). They are the only part that can differ between replicas.
struct ShardDescriptor {
  std::vector<VectorConfig> vectors;  // A field's position is its field number in storage keys.
  HashRange range;                    // Range of point id hashes.
  uint64_t version = 1;               // Version of the range (Epoch::version).
  // Indexed by field number, like `vectors`. Empty until a vector field is added or removed.
  std::vector<FieldNumberState> field_states = {};

  bool operator==(const ShardDescriptor&) const = default;
};
using ShardDescriptorPtr = std::shared_ptr<const ShardDescriptor>;

void EncodeDescriptor(const ShardDescriptor& descriptor, vectron::internal::ShardDescriptor* out);
std::string EncodeDescriptor(const ShardDescriptor& descriptor);
// Returns CORRUPTION if the descriptor is invalid.
StatusOr<ShardDescriptor> DecodeDescriptor(const vectron::internal::ShardDescriptor& message);
StatusOr<ShardDescriptor> DecodeDescriptor(std::string_view bytes);

// Encodes the vector fields that a shard should have, for use in a Raft log entry.
void EncodeDesiredVectors(const std::vector<VectorConfig>& vectors,
                          vectron::internal::DesiredVectors* out);
// Returns CORRUPTION if the vector fields are invalid.
StatusOr<std::vector<VectorConfig>> DecodeDesiredVectors(
    const vectron::internal::DesiredVectors& message);

// Returns true if this vector field is orphaned: the shard has the field, but the catalog (the
// cluster metadata) lost it in an unsafe recovery of the placement driver. The shard keeps the
// field's data, so that the user can get the data back by creating the same field again.
bool IsOrphaned(const VectorConfig& vector);

// Returns `current` with its vector fields updated to match `desired`, which lists the collection's
// fields at cluster map version `desired_version`. `index` is the log index of the entry that makes
// the change, and `applied_version` is the last cluster map version that the shard applied.
//
// A desired field that was created after `applied_version` replaces an existing field with the same
// name. If the placement driver went through an unsafe recovery between the two versions, a field
// that is missing from `desired` is orphaned instead of removed. The function is idempotent.
ShardDescriptor WithDesiredVectorFields(ShardDescriptor current,
                                        const std::vector<VectorConfig>& desired,
                                        uint64_t applied_version, uint64_t desired_version,
                                        uint64_t index);
// Returns true if `descriptor` has all the fields in `vectors`, in any order, and all its other
// fields are orphaned. Ignores settings that can change after a field is created.
bool MatchesVectorFields(const ShardDescriptor& descriptor,
                         const std::vector<VectorConfig>& vectors);
// Returns true if both have the same vector fields with the same field numbers. Ignores settings
// that can change after a field is created.
bool HasSameVectorFields(const ShardDescriptor& a, const ShardDescriptor& b);

}  // namespace vectron::shard
