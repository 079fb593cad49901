#pragma once

#include <cstdint>

namespace vectron::shard {

// How a tenant's size is counted. A write with kExact converts the entries of its tenants for good.
enum class UsageRule : uint8_t {
  // Cluster version 1: an id in a set has 32 bytes and a vector's component 4, and the vectors of a
  // removed field count until their point is written again.
  kEstimate,
  kExact,
};

}  // namespace vectron::shard
