#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "common/data_ops.h"
#include "common/error.h"
#include "common/string_map.h"
#include "shard/fields/field_columns.h"
#include "shard/sets/id_set_store.h"

namespace vectron::shard {

// Caches, for each stored id set, the point versions whose ids are members. An entry is built when
// a filter first uses the set and is caught up on each later use, so point writes do not maintain
// it.
//
// Only the PayloadIndexes writer may call these methods.
class IdSetVersions {
 public:
  using Numbers = FieldColumns::Numbers;

  // Call when the payload indexes are rebuilt, since that renumbers the versions.
  void Clear() { kept_.clear(); }
  // Returns the versions of the set's members as of now. Later writes do not affect the result.
  // Returns IdSetNotFound if the set does not exist.
  StatusOr<std::shared_ptr<const Numbers>> Find(const std::string& name,
                                                const storage::Database& database,
                                                const FieldColumns& columns);
  // Applies `change`, which log entry `index` has already made to the store. This avoids rereading
  // the whole set when only some ids changed.
  Status Follow(const ChangeIdSet& change, LogIndex index, const storage::Database& database,
                const FieldColumns& columns);

 private:
  struct Kept {
    IdSetInfo set;     // The revision that is cached.
    uint32_t end = 0;  // Covers all versions below this number.
    // True if some member had no version and may be inserted later.
    bool may_grow = false;
    std::shared_ptr<Numbers> versions;
    bool is_read = false;  // A reader may hold `versions`.
    uint64_t used = 0;
  };

  static Status Fill(const IdSetReader& reader, const FieldColumns& columns, Kept* kept);
  // Adds the versions created since the last call. Each inherits the membership of its previous
  // version, which requires that the set has not changed.
  static Status CatchUp(const IdSetReader& reader, const FieldColumns& columns, Kept* kept);
  // Returns the bitmap for modification, copying it first if a reader may hold it.
  static Numbers& Own(Kept* kept);
  void DropOldest();

  StringMap<Kept> kept_;
  uint64_t use_count_ = 0;
};

}  // namespace vectron::shard
