#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/collection.h"

namespace vectron::internal {
class ShardDescription;
}  // namespace vectron::internal

namespace vectron::shard {

// A shard's vector schema and hash range. It is part of the replicated state: initial replicas are
// created with it, and later ones read it from the log or a snapshot, never from the current
// cluster map.
struct Description {
  std::vector<VectorConfig> vectors;  // A vector's position is its number in storage keys.
  HashRange range;                    // Range of point id hashes.
  uint64_t version = 1;               // Version of the range (Epoch::version).

  bool operator==(const Description&) const = default;
};
using DescriptionPtr = std::shared_ptr<const Description>;

void EncodeDescription(const Description& description, vectron::internal::ShardDescription* out);
std::string EncodeDescription(const Description& description);
// Returns CORRUPTION if the description is invalid.
StatusOr<Description> DecodeDescription(const vectron::internal::ShardDescription& message);
StatusOr<Description> DecodeDescription(std::string_view bytes);

// Decodes a legacy description, which has only vector names, dimensions and metrics, and fills in
// the rest from `reference`. Returns INCOMPATIBLE_FORMAT if the vectors do not match.
StatusOr<Description> CompleteDescription(std::string_view stored, const Description& reference);

}  // namespace vectron::shard
