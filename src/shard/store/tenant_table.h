#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "model/tenant.h"
#include "shard/store/record.h"
#include "shard/store/store.h"
#include "shard/store/usage_rule.h"

namespace vectron::shard {

// What a shard has of one tenant. See TenantUsage.
struct TenantEntry {
  int64_t point_count = 0;
  int64_t size_bytes = 0;
  LogIndex last_write = {};
  UsageRule rule = UsageRule::kEstimate;
  KeyState key = KeyState::kImplicit;  // That of its key marker.

  bool has_data() const { return point_count != 0 || size_bytes != 0; }
  bool exists() const { return has_data() || key == KeyState::kNumber || key == KeyState::kString; }
  // Such an entry is not stored.
  bool is_empty() const { return !has_data() && key == KeyState::kImplicit; }
  TenantUsage UsageOf(std::string_view tenant) const {
    return {std::string(tenant), static_cast<uint64_t>(point_count),
            static_cast<uint64_t>(size_bytes), key};
  }
  bool operator==(const TenantEntry&) const = default;
};

// Returns the size of a point's vectors in their datatypes. `header` must list no removed field.
uint32_t ExactVectorBytes(const Schema& schema, const RecordHeader& header);
// The same for any stored point. It may have to read the vectors.
StatusOr<uint32_t> ReadExactVectorBytes(const Store& store, std::string_view key,
                                        const RecordHeader& header,
                                        const storage::Snapshot* snapshot);
// Returns the size of a stored point's vectors in alternate fields. A tenant is not charged for
// them, because it has not asked for a change of model.
uint32_t AlternateVectorBytes(const Schema& schema, const RecordHeader& header);

// The tenants that have data in a shard. WriteStage updates their entries in the same batch as the
// data. They are only in the store, so an idle tenant takes no memory.
//
// Reads as of `snapshot`, or the current state if it is null. Must not outlive either argument.
class TenantTable {
 public:
  explicit TenantTable(const Store* store, const storage::Snapshot* snapshot = nullptr)
      : store_(*store), database_(store->database()), snapshot_(snapshot) {}

  // Returns an empty entry for an unknown tenant.
  StatusOr<TenantEntry> Find(std::string_view tenant) const;
  // Deletes the entry if it is empty.
  static void Put(std::string_view tenant, const TenantEntry& entry, storage::WriteBatch* batch);

  // Returns the first `count_max` existing tenants whose names are not before `from`.
  StatusOr<std::vector<TenantUsage>> List(std::string_view from, size_t count_max) const;

  // See cluster::ReplicaReport::hash_quantiles. `range` is the shard's. Reads all entries.
  StatusOr<std::vector<uint64_t>> HashQuantiles(const HashRange& range) const;

  // Counts each tenant's data afresh, and adds corrections of the entries to `batch`. Returns their
  // number. Calls `check_cancelled` regularly, and stops if it returns an error.
  StatusOr<uint64_t> Recount(const std::function<Status()>& check_cancelled,
                             storage::WriteBatch* batch) const;
  // Returns the tenant's size by UsageRule::kExact. Reads all its records.
  StatusOr<int64_t> MeasureBytes(const std::string& tenant) const;

 private:
  using Entries = std::map<std::string, TenantEntry, std::less<>>;

  // Adds the data of `tenant`, or of all if that is empty, to `entries`, each by its own rule.
  Status Count(std::string_view tenant, const std::function<Status()>& check_cancelled,
               Entries* entries) const;
  // Calls visit(tenant, entry) in name order until it returns false.
  Status ForEach(std::string_view from,
                 const std::function<bool(std::string_view, const TenantEntry&)>& visit) const;

  const Store& store_;
  const storage::Database& database_;
  const storage::Snapshot* const snapshot_;
};

}  // namespace vectron::shard
