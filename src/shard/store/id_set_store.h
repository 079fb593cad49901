#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "model/data_ops.h"
#include "model/payload/filter.h"
#include "shard/store/state_hash.h"
#include "shard/store/usage_rule.h"
#include "storage/database.h"

// An id set is a named set of point ids that filters can refer to. Names here are qualified. Each
// shard stores its part of every set in a separate RocksDB column family, and modifies it through
// the Raft log.
//
// A set's name maps to a generation number, which prefixes the keys of all of its ids. Deleting the
// ids is therefore one range deletion, and renaming the set does not rewrite them.

namespace vectron::shard {

// Maximum size of a set within one shard. It must never decrease, because replicas would then apply
// existing log entries differently.
inline constexpr uint64_t kIdSetIdsMax = 1 << 24;

struct IdSetInfo {
  uint64_t generation = 0;  // Log index at which the set was created or replaced.
  uint64_t revision = 0;    // Log index of the last change.
  uint64_t count = 0;
  // The sum of the 128-bit hashes of the set's ids, as two 64-bit halves. It is part of the shard's
  // StateHash, the checksum that is used to compare replicas.
  uint64_t low = 0;
  uint64_t high = 0;
  std::string renamed_from = {};  // The previous name, if the last change was a rename.

  bool operator==(const IdSetInfo&) const = default;
};

// Reads id sets as of `snapshot`, or from the current state if it is null. Must not outlive the
// database or the snapshot.
class IdSetReader final : public IdSetLookup {
 public:
  explicit IdSetReader(const storage::Database* database,
                       const storage::Snapshot* snapshot = nullptr)
      : database_(*database), snapshot_(snapshot) {}

  StatusOr<std::optional<IdSetInfo>> Find(std::string_view name) const;
  // Like Find, but returns IdSetNotFound if the set does not exist.
  StatusOr<IdSetInfo> Require(std::string_view name) const;
  StatusOr<bool> Has(const IdSetInfo& set, const PointId& id) const;
  StatusOr<bool> Has(const std::string& set, const PointId& id) const override;
  // Calls visit(id) for the set's ids in order, starting at `from`, until `visit` returns false.
  Status ForEachId(const IdSetInfo& set, const std::optional<PointId>& from,
                   const std::function<StatusOr<bool>(PointId)>& visit) const;
  // Visits the sets of `tenant`, or all sets if it is empty, in name order.
  Status ForEachSet(
      const std::function<Status(const std::string& name, const IdSetInfo& set)>& visit,
      std::string_view tenant = {}) const;
  // Returns the first such name that is not before `from`.
  StatusOr<std::optional<std::string>> FindNameFrom(std::string_view from,
                                                    std::string_view tenant) const;
  // Returns the size that the set counts for in its tenant's usage. kExact reads all its ids.
  StatusOr<int64_t> SizeBytes(std::string_view name, const IdSetInfo& set, UsageRule rule) const;
  // Adds the contribution of all sets to `hash`.
  Status AddToStateHash(const std::function<Status()>& check_cancelled, StateHash* hash) const;

 private:
  const storage::Database& database_;
  const storage::Snapshot* const snapshot_;
};

// Selects ids. A change with a scope leaves all other ids of its sets alone. That is needed where a
// merge has put the ids of several shards into one set. Null selects all ids.
using IdScope = std::function<bool(const PointId&)>;

// Adds the change to `batch`, which must contain no other change to the same sets. Updates `hash`,
// and adds the change of IdSetReader::SizeBytes to `size_bytes`. Sorts and deduplicates the
// change's ids. Sets `result` to the number of changed ids, or to the reason for a rejection.
// Returns an error only if the database cannot be read. kIdSetIdsMax does not apply to a change
// with a `scope`, so that it cannot stop a merge.
Status StageIdSetChange(const storage::Database& database, LogIndex index, ChangeIdSet* change,
                        const IdScope& scope, storage::WriteBatch* batch, StateHash* hash,
                        UsageRule rule, int64_t* size_bytes, StatusOr<uint64_t>* result);

}  // namespace vectron::shard
