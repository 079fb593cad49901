#pragma once

#include <cstdint>

namespace vectron::shard {

// Amount of data deleted or overwritten in a replica since its last compaction. The counters are
// persisted with every write, so they survive restarts. They can differ between replicas, so they
// are not part of the state hash that is used to check replicas for consistency.
struct GarbageStats {
  uint64_t record_bytes = 0;  // uncompressed
  uint64_t vector_count = 0;

  bool empty() const { return record_bytes == 0 && vector_count == 0; }
  bool operator==(const GarbageStats&) const = default;
};

}  // namespace vectron::shard
