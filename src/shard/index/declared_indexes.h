#pragma once

#include <vector>

#include "model/collection.h"
#include "model/payload/index.h"

namespace vectron::shard {

// The indexes that a collection's settings ask for.
struct DeclaredIndexes {
  std::vector<VectorConfig> vectors = {};  // Only their index settings matter.
  PayloadSchema payload = {};
  bool is_multitenant = false;

  bool operator==(const DeclaredIndexes&) const = default;
};

}  // namespace vectron::shard
