#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/memory_governor.h"
#include "shard/residency.h"

namespace vectron::worker {

// These pure functions decide which shards give way when the MemoryGovernor reports a shortage. The
// ShardReclaimer carries their decisions out.

// What the policy knows about one replica.
struct ShardUse {
  std::string_view collection;
  bool is_resharding = false;
  shard::ShardUsage usage = {};
  shard::IndexSizes sizes = {};
};

// A shard that may leave memory (ADR 91).
struct UnloadCandidate {
  // Returns whether the shard should leave during such a shortage.
  bool ShouldLeave(MemoryGovernor::Shortage shortage) const;

  size_t position = 0;  // In the argument of ListUnloadCandidates.
  // Only background work has needed it, and that seems to have ended. It leaves without a shortage.
  bool is_unused = false;
  // It has not been used for much longer than loading it again would take.
  bool is_idle = false;
  // Its collection was used last. If that left a full node, writes would resume, and it would grow
  // until it could not return. So it leaves only for a shard that cannot be loaded otherwise.
  bool is_latest = false;
};

// Returns the shards that are in memory, in the order in which they should leave: first those that
// no client has used, then the least recently used. A request needs all shards of its collection,
// so those count as used together. Shards that are being split or merged are left out.
std::vector<UnloadCandidate> ListUnloadCandidates(std::span<const ShardUse> shards, TimePoint now);

// Chooses the size of each collection's indexes (ADR 96). `collections` has the sum over each one's
// shards on this node. A result of nullopt means that they stay as they are.
//
// If narrower codes can end a shortage, graphs get those and keep their links. Only otherwise are
// they replaced. The collections that can save the most shrink first, and one that saves less than
// `saving_bytes_min` never does. All shards of a collection follow, including those that appear
// later. Otherwise the rest would keep the memory nearly full, and leave no cache for the smaller
// indexes.
std::vector<std::optional<shard::IndexSize>> ChooseIndexSizes(
    std::span<const shard::IndexSizes> collections, const MemoryGovernor::IndexBudget& budget,
    uint64_t saving_bytes_min);

}  // namespace vectron::worker
