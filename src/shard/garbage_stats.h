#pragma once

#include <cstdint>

namespace vectron::shard {

// Amount of data deleted or overwritten in a replica since its last compaction. It is stored with
// every write, so it survives restarts. It is local to the replica and not part of the state hash.
struct GarbageStats {
  uint64_t record_bytes = 0;  // uncompressed
  uint64_t vector_count = 0;

  bool empty() const { return record_bytes == 0 && vector_count == 0; }
  bool operator==(const GarbageStats&) const = default;
};

}  // namespace vectron::shard
