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

// An id set is a named, stored set of point ids that filters can refer to. A version is a
// shard-wide sequence number that PayloadIndexes assigns to each write of a point.
//
// This class caches, for each id set, a bitmap of the versions of the points in the set. The bitmap
// is built when a filter first uses the set and is brought up to date on each later use, so point
// writes do not need to update it.
//
// Only the thread that writes to the PayloadIndexes may call these methods.
class IdSetBitmapCache {
 public:
  using VersionSet = PayloadIndexes::VersionSet;

  void Clear() { cached_.clear(); }
  // Returns the versions of the set's members as of now. Later writes do not affect the result.
  // Returns IdSetNotFound if the set does not exist.
  StatusOr<std::shared_ptr<const VersionSet>> Find(const std::string& name,
                                                   const storage::Database& database,
                                                   const PayloadIndexes& payload_indexes);
  // Applies `change`, which is in the Raft log entry at `index`, to the cache. Call after the
  // change has been written to `database`. This avoids rereading the whole set when only some ids
  // changed.
  Status ApplyChange(const ChangeIdSet& change, LogIndex index, const storage::Database& database,
                     const PayloadIndexes& payload_indexes);

 private:
  struct CachedSet {
    IdSetInfo set;     // The set's metadata when the bitmap was last updated.
    uint32_t end = 0;  // `versions` is up to date for all versions below this number.
    // True if the set may contain an id for which no point existed when the id was cached. Such a
    // point may be inserted later.
    bool has_missing_points = false;
    std::shared_ptr<VersionSet> versions;
    bool is_shared = false;  // A reader may hold `versions`.
    uint64_t last_used = 0;  // Value of use_count_, for LRU eviction.
  };

  static Status Fill(const IdSetReader& reader, const PayloadIndexes& payload_indexes,
                     CachedSet* cached);
  // Updates the bitmap for the versions from `cached->end` on. A point's new version is added if
  // its previous version is in the bitmap. This is correct only if the id set has not changed since
  // the bitmap was last updated.
  static Status CatchUp(const IdSetReader& reader, const PayloadIndexes& payload_indexes,
                        CachedSet* cached);
  // Returns the bitmap for modification, copying it first if a reader may hold it.
  static VersionSet& MutableVersions(CachedSet* cached);
  void EvictLeastRecentlyUsed();

  StringMap<CachedSet> cached_;
  uint64_t use_count_ = 0;
};

}  // namespace vectron::shard
