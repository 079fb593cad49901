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

// Why a shard is read.
enum class ReadPurpose : uint8_t {
  kUse,  // The read loads the shard, and keeps it in memory as recently used.
  // The read opens only the store and the payload indexes that it needs, and is not a use.
  // Otherwise, a dashboard that polls every collection would keep all of them in memory.
  kMonitoring,
};

// How a shard is used, and how ready it is.
struct ShardUsage {
  Residency residency = Residency::kUnloaded;
  TimePoint used_at;      // By the last read or write of a client.
  TimePoint accessed_at;  // By that, or by background work.
  // False if only background work has needed the shard since it was unloaded.
  bool is_used = false;
  // Neither the indexes of the vector fields nor the declared ones need to catch up.
  bool is_warm = false;
  bool has_vectors_in_memory = false;  // A search reads none from the store.
};

// The memory of the dense fields whose kind of index the node may choose (ADR 96).
struct IndexChoices {
  uint64_t graph_bytes = 0;        // Of the graphs that an IVF index could replace.
  uint64_t saved_graph_bytes = 0;  // That graphs would take in the place of the IVF indexes.
  bool is_moving_to_ivf = false;
  bool is_moving_to_graph = false;
};

}  // namespace vectron::shard
