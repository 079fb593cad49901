#pragma once

#include <cstdint>

#include "base/clock.h"

namespace vectron::shard {

// How much of a shard is in memory (ADR 91).
enum class Residency : uint8_t {
  kUnloaded,   // Only its ShardSummary.
  kStoreOpen,  // That is all that writes, scans and backups need.
  kLoaded,     // The indexes are loaded too.
};

// What the decision to unload a shard is based on.
struct ShardUsage {
  Residency residency = Residency::kUnloaded;
  TimePoint used_at;      // By the last read or write of a client.
  TimePoint accessed_at;  // By that, or by background work.
  // False if only background work has needed the shard since it was unloaded.
  bool is_used = false;
};

}  // namespace vectron::shard
