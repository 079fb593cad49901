#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "model/tenant.h"
#include "shard/record.h"
#include "shard/store.h"

namespace vectron::shard {

// What a shard has of one tenant. See TenantUsage.
struct TenantEntry {
  int64_t point_count = 0;
  int64_t size_bytes = 0;
  LogIndex last_write = {};

  bool is_empty() const { return point_count == 0 && size_bytes == 0; }
};

// The size that a point counts for in its tenant's entry.
inline int64_t PointSizeBytes(std::string_view key, size_t record_bytes,
                              const RecordHeader& header) {
  return static_cast<int64_t>(key.size() + record_bytes + header.vector_bytes);
}

// The tenants that have data in a shard. WriteStage updates their entries in the same batch as the
// data. They are only in the store, so an idle tenant takes no memory.
//
// Reads as of `snapshot`, or the current state if it is null. Must not outlive either argument.
class TenantTable {
 public:
  explicit TenantTable(const Store* store, const storage::Snapshot* snapshot = nullptr)
      : database_(store->database()), snapshot_(snapshot) {}

  // Returns an empty entry for an unknown tenant.
  StatusOr<TenantEntry> Find(std::string_view tenant) const;
  // Deletes the entry if it is empty.
  static void Put(std::string_view tenant, const TenantEntry& entry, storage::WriteBatch* batch);

  // Returns the first `count_max` tenants whose names are not before `from`.
  StatusOr<std::vector<TenantUsage>> List(std::string_view from, size_t count_max) const;

  // See cluster::ReplicaReport::hash_quantiles. `range` is the shard's. Reads all entries.
  StatusOr<std::vector<uint64_t>> HashQuantiles(const HashRange& range) const;

  // Counts each tenant's data afresh, and adds corrections of the entries to `batch`. Returns their
  // number. Calls `check_cancelled` regularly, and stops if it returns an error.
  StatusOr<uint64_t> Recount(const std::function<Status()>& check_cancelled,
                             storage::WriteBatch* batch) const;

 private:
  // Calls visit(tenant, entry) in name order until it returns false.
  Status ForEach(std::string_view from,
                 const std::function<bool(std::string_view, const TenantEntry&)>& visit) const;

  const storage::Database& database_;
  const storage::Snapshot* const snapshot_;
};

}  // namespace vectron::shard
