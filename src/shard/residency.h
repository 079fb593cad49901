#pragma once

#include <algorithm>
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

// Which kind of index (ADR 96) and which codes (ADR 110) a replica should use for the fields whose
// settings leave that open. The values are in the order of falling size.
enum class IndexSize : uint8_t {
  kFastest,
  kWiderCodes,  // See index::Index::WidenCodes. The indexes keep their kind, as for the next value.
  kNarrowestCodes,
  kSmallest,  // The old indexes serve until the new ones are built.
  // The old indexes are dropped first. That frees their memory, but searches have to wait.
  kSmallestAtOnce,
};

// The memory of a shard's indexes, and how other kinds of index would change it. All are estimates.
struct IndexSizes {
  IndexSizes& operator+=(const IndexSizes& other) {
    memory_bytes += other.memory_bytes;
    shrinkable_bytes += other.shrinkable_bytes;
    growth_bytes += other.growth_bytes;
    narrowable_bytes += other.narrowable_bytes;
    narrowest_code_bytes = std::max(narrowest_code_bytes, other.narrowest_code_bytes);
    wider_code_bytes += other.wider_code_bytes;
    is_narrowing |= other.is_narrowing;
    is_shrinking |= other.is_shrinking;
    is_growing |= other.is_growing;
    return *this;
  }

  uint64_t memory_bytes = 0;
  uint64_t shrinkable_bytes = 0;  // What IndexSize::kSmallest would save.
  uint64_t growth_bytes = 0;      // What IndexSize::kFastest would add.
  // See index::CodeWidth for these. Indexes can be narrowed one after another, so a sum has the
  // largest `narrowest_code_bytes`.
  uint64_t narrowable_bytes = 0;
  uint64_t narrowest_code_bytes = 0;
  uint64_t wider_code_bytes = 0;
  bool is_narrowing = false;
  bool is_shrinking = false;  // A smaller kind of index is being built.
  bool is_growing = false;    // A faster kind of index is being built.
};

}  // namespace vectron::shard
