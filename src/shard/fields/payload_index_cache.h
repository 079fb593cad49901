#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/string_map.h"
#include "shard/fields/payload_indexes.h"
#include "shard/sets/id_set_bitmap_cache.h"

namespace vectron::shard {

// The PayloadIndexes that a shard has in memory, by tenant. The empty name stands for the whole
// shard. A tenant's read uses only that tenant's indexes, which are built from its own keys, so its
// result and its cost do not depend on other tenants. Those of idle tenants are dropped.
//
// Thread-safe, but Insert, Drop, Clear and Writer require StateHolder::apply_mutex().
class PayloadIndexCache {
 public:
  struct Entry {
    Entry(const Store* store, const MemoryLimit* memory, const Clock* clock, std::string tenant)
        : indexes(store, memory, clock, std::move(tenant)) {}

    PayloadIndexes indexes;
    IdSetBitmapCache id_sets;  // Guarded by StateHolder::apply_mutex().

    Mutex mutex;
    bool is_building ABSL_GUARDED_BY(mutex) = false;  // Whether missing columns are being built.
    CondVar built;
    // The filter of the last PayloadIndexer::SyncPayloadIndexes that has finished.
    FilterRef declared ABSL_GUARDED_BY(mutex);

    std::atomic<bool> was_read{true};  // Since the last Tick.
    TimePoint last_read;               // Accessed only by Tick.
  };
  using EntryPtr = std::shared_ptr<Entry>;

  // Returns null if there is no entry. An entry is not evicted while someone holds it.
  EntryPtr Find(std::string_view tenant) const;
  void Insert(std::string tenant, EntryPtr entry);
  void Drop(std::string_view tenant);
  void Clear();

  // See PayloadIndexes::DiscardViewBefore.
  void DiscardViewsBefore(LogIndex index);
  // Evicts the entries of idle tenants. Call about once a second.
  void Tick(TimePoint now);

  // Passes one batch of writes to the indexes that cover them. See the methods of the same names in
  // PayloadIndexes.
  class Writer final : public PointIndex::SlotObserver {
   public:
    explicit Writer(PayloadIndexCache* cache) : cache_(*cache) {}

    // Returns whether any indexes cover the point.
    bool Put(const PointId& id, std::string_view payload);
    void Remove(const PointId& id);
    void OnSlotAssigned(size_t field_number, index::Slot slot) override;
    void ApplyIdSetChange(const ChangeIdSet& change, LogIndex index,
                          const storage::Database& database);
    // Drops the indexes that are stale.
    void EndWriteBatch(LogIndex applied);

   private:
    void Select(std::string_view tenant);

    PayloadIndexCache& cache_;
    // Null for a tenant without an entry.
    StringMap<EntryPtr> entries_ = {{"", cache_.Find("")}};
    std::vector<Entry*> selected_;  // Those that cover the current point.
  };

 private:
  std::vector<std::pair<std::string, EntryPtr>> All() const;
  // Does nothing if anyone but the cache and the caller holds the entry.
  void Evict(const std::string& tenant, const EntryPtr& entry);

  mutable Mutex mutex_;
  StringMap<EntryPtr> entries_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::shard
