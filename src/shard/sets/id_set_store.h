#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "consensus/state_machine.h"
#include "model/data_ops.h"
#include "model/payload/filter.h"
#include "shard/state_hash.h"
#include "storage/database.h"

// Storage for a shard's part of each id set, which is a named set of point ids that filters can
// refer to. The sets have their own column family and are modified through the Raft log. A set's
// name maps to a generation, and its ids are keyed by that generation, so dropping a set's old
// contents or renaming it is one small write regardless of size.

namespace vectron::shard {

// Maximum size of a set within one shard. It must never decrease, because replicas would then apply
// existing log entries differently.
inline constexpr uint64_t kIdSetIdsMax = 1 << 24;

struct IdSetInfo {
  uint64_t generation = 0;  // Log index at which the set was created or replaced.
  uint64_t revision = 0;    // Log index of the last change.
  uint64_t count = 0;
  // The low and high 64 bits of the contribution of the set's ids to the shard's StateHash.
  uint64_t low = 0;
  uint64_t high = 0;
  std::string renamed_from = {};  // The source set, if the last change was a kRename.

  bool operator==(const IdSetInfo&) const = default;
};

// Reads id sets as of `snapshot`, or from the current state if it is null. Must not outlive the
// database or the snapshot.
class IdSetReader final : public IdSets {
 public:
  explicit IdSetReader(const storage::Database* database,
                       const storage::Snapshot* snapshot = nullptr)
      : database_(*database), snapshot_(snapshot) {}

  StatusOr<std::optional<IdSetInfo>> Find(std::string_view name) const;
  // Like Find, but returns IdSetNotFound if the set does not exist.
  StatusOr<IdSetInfo> Require(std::string_view name) const;
  StatusOr<bool> Has(const IdSetInfo& set, const PointId& id) const;
  StatusOr<bool> Has(const std::string& set, const PointId& id) const override;
  // Calls visit(id) for the set's ids in order, starting at `from`, until it returns false.
  Status ForEachId(const IdSetInfo& set, const std::optional<PointId>& from,
                   const std::function<StatusOr<bool>(PointId)>& visit) const;
  // Visits the sets in name order.
  Status ForEachSet(
      const std::function<Status(const std::string& name, const IdSetInfo& set)>& visit) const;
  // Adds the contribution of all sets to `hash`.
  Status AddHash(const std::function<Status()>& check_cancelled, StateHash* hash) const;

 private:
  const storage::Database& database_;
  const storage::Snapshot* const snapshot_;
};

// Adds the change to `batch`, which must contain no other id set change, and updates `hash`. Sorts
// and deduplicates the change's ids. See WriteStage::Apply for `result`.
Status StageIdSetChange(const storage::Database& database, LogIndex index, ChangeIdSet* change,
                        storage::WriteBatch* batch, StateHash* hash,
                        consensus::ApplyResult* result);

}  // namespace vectron::shard
