#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/error.h"
#include "base/string_map.h"
#include "model/data_ops.h"
#include "shard/fields/payload_indexes.h"
#include "shard/sets/id_set_store.h"

namespace vectron::shard {

// Caches, for each stored id set, the point versions whose ids are members. An entry is built when
// a filter first uses the set and is caught up on each later use, so point writes do not maintain
// it.
//
// Only the PayloadIndexes writer may call these methods.
class IdSetVersions {
 public:
  using VersionSet = PayloadIndexes::VersionSet;

  // Call when the payload indexes are rebuilt, since that renumbers the versions.
  void Clear() { cached_.clear(); }
  // Returns the versions of the set's members as of now. Later writes do not affect the result.
  // Returns IdSetNotFound if the set does not exist.
  StatusOr<std::shared_ptr<const VersionSet>> Find(const std::string& name,
                                                   const storage::Database& database,
                                                   const PayloadIndexes& payload_indexes);
  // Applies `change`, which log entry `index` has already made to the store. This avoids rereading
  // the whole set when only some ids changed.
  Status ApplyChange(const ChangeIdSet& change, LogIndex index, const storage::Database& database,
                     const PayloadIndexes& payload_indexes);

 private:
  struct CachedSet {
    IdSetInfo set;     // The revision that is cached.
    uint32_t end = 0;  // Covers all versions below this number.
    // True if the set has an id that no point had yet. That point may be inserted later.
    bool has_missing_points = false;
    std::shared_ptr<VersionSet> versions;
    bool is_shared = false;  // A reader may hold `versions`.
    uint64_t last_used = 0;  // Value of use_count_, for LRU eviction.
  };

  static Status Fill(const IdSetReader& reader, const PayloadIndexes& payload_indexes,
                     CachedSet* cached);
  // Adds the versions created since the last call. Each inherits the membership of its previous
  // version, which requires that the set has not changed.
  static Status CatchUp(const IdSetReader& reader, const PayloadIndexes& payload_indexes,
                        CachedSet* cached);
  // Returns the bitmap for modification, copying it first if a reader may hold it.
  static VersionSet& MutableVersions(CachedSet* cached);
  void EvictLeastRecentlyUsed();

  StringMap<CachedSet> cached_;
  uint64_t use_count_ = 0;
};

}  // namespace vectron::shard
