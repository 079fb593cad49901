#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "model/data_ops.h"
#include "shard/read/field_counts.h"
#include "shard/store/store.h"

namespace vectron::shard {

// All that a shard keeps in memory while it is unloaded (shard_loader.h).
struct ShardSummary {
  StateHash marker_hash() const {
    return recorded_hashes.empty() ? StateHash() : recorded_hashes.back();
  }
  // Whether no point has been written or deleted between this summary and `later`.
  bool HasSamePointsAs(const StoreState& later) const {
    return later.totals.next_number == state.totals.next_number &&
           later.hash.point_count == state.hash.point_count;
  }

  ShardDescriptorPtr descriptor;  // Not null.
  StoreState state;               // Without `last_write`.
  // The applied index of the store. Later entries, up to state.applied(), had no command.
  LogIndex durable;
  ShardStats stats;  // `index_bytes` is what loading the indexes will take.
  storage::DatabaseStats store;
  std::string indexes_key;   // See KeyOfIndexes. These indexes have all points.
  FieldCounts field_counts;  // Any field may be missing.
  std::vector<uint64_t> hash_quantiles;
  std::vector<StateHash> recorded_hashes;  // See ShardState::HashAt. Not saved.
};

// A summary is saved in its state's directory, so that a start need not open the store. It lists
// the state's files, which change whenever RocksDB is opened or flushed. So an outdated summary is
// recognized however it came about, and so is a missing file.

// The state in `path` must be closed.
Status SaveSummary(const ShardSummary& summary, const std::string& path);
Status RemoveSummary(const std::string& path);

struct SavedSummary {
  ShardSummary summary;
  bool is_current = false;  // The files are as they were when it was saved.
};
// Returns nullopt if the summary is missing, unreadable or damaged.
std::optional<SavedSummary> ReadSummary(const std::string& path);

}  // namespace vectron::shard
