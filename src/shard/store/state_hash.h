#pragma once

#include <cstdint>
#include <string_view>

#include "base/ids.h"

namespace vectron::shard {

// One point's contribution to a StateHash.
struct PointHash {
  uint64_t low = 0;
  uint64_t high = 0;
};
// `record` is the stored form of the point (shard/store/record.h).
PointHash HashPoint(std::string_view key, std::string_view record);

// A 128-bit hash of the id, version and content of all points in a shard. It is the sum of the
// per-point hashes, so it is independent of order and can be updated in constant time. Replicas
// with equal hashes at the same log index hold the same data.
struct StateHash {
  LogIndex index;  // Applied index that the hash corresponds to.
  uint64_t point_count = 0;
  uint64_t low = 0;
  uint64_t high = 0;

  bool operator==(const StateHash&) const = default;

  void Add(const PointHash& point);
  void Remove(const PointHash& point);
};

}  // namespace vectron::shard
