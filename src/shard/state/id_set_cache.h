#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/string_map.h"
#include "shard/state/read_view.h"
#include "shard/store/id_set_store.h"

namespace vectron::shard {

// Remembers the numbers of the points in the id sets that filters have used. For another view, it
// looks up only the points that were written and the ids that were added or removed in between.
// Thread-safe.
class IdSetCache {
 public:
  // Returns the live numbers of the set's points, and perhaps some that are not live in `view`.
  // Fails with IdSetNotFound if there is no such set. `name` is qualified.
  StatusOr<std::shared_ptr<const NumberSet>> Find(const std::string& name, const ReadView& view);

  // Call before a view with these changes is published. See WriteStage::id_set_changes.
  void Record(std::span<const ChangeIdSet> changes, LogIndex index);

  size_t memory_bytes() const;

 private:
  struct Entry {
    LogIndex applied;  // Of the view that it is for, like `live`.
    LiveNumbersPtr live;
    std::shared_ptr<const NumberSet> numbers;
    uint64_t last_use = 0;
  };
  struct Change {
    LogIndex index;
    ChangeIdSet change;
  };

  // Returns the ids whose membership may differ between two log indexes, if that is known.
  std::optional<std::vector<PointId>> ChangedIds(const std::string& name, LogIndex a,
                                                 LogIndex b) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Insert(const std::string& name, Entry entry);

  mutable Mutex mutex_;
  StringMap<Entry> entries_ ABSL_GUARDED_BY(mutex_);
  uint64_t use_count_ ABSL_GUARDED_BY(mutex_) = 0;
  // All changes after `forgotten_`, oldest first.
  std::deque<Change> changes_ ABSL_GUARDED_BY(mutex_);
  LogIndex forgotten_ ABSL_GUARDED_BY(mutex_);
  size_t changed_id_count_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::shard
