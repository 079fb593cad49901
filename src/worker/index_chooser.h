#pragma once

#include <optional>
#include <span>

#include "base/clock.h"
#include "base/memory_limit.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Decides which collections of a node have graphs, and which have IVF indexes (ADR 96). A graph is
// faster, so a collection moves only when the shards in use are about to fill the memory, the one
// with the largest graphs first. It moves back when its graphs would leave half of the memory free.
// All its shards on the node follow, including those that appear later. Not thread-safe.
class IndexChooser {
 public:
  // `memory` must outlive this object.
  explicit IndexChooser(const MemoryLimit* memory) : memory_(*memory) {}

  // Call about once a second. Returns whether a move frees memory, or can once that is short.
  bool Update(std::span<const HostedShardPtr> shards, TimePoint now);

 private:
  // Whether the memory is nearly full without `idle_bytes`, and not only for a burst of requests.
  bool IsShort(uint64_t idle_bytes, TimePoint now);

  const MemoryLimit& memory_;
  std::optional<TimePoint> short_since_;
};

}  // namespace vectron::worker
