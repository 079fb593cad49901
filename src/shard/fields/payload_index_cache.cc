#include "shard/fields/payload_index_cache.h"

#include <algorithm>
#include <chrono>

namespace vectron::shard {
namespace {

constexpr size_t kCachedTenantsMax = 2'048;

// The indexes of a larger tenant take longer to build again, so they stay longer.
Duration IdleTimeMax(uint64_t point_count) {
  return std::chrono::seconds(10) + std::chrono::milliseconds(10 * point_count);
}

}  // namespace

PayloadIndexCache::EntryPtr PayloadIndexCache::Find(std::string_view tenant) const {
  MutexLock lock(mutex_);
  const auto found = entries_.find(tenant);
  return found == entries_.end() ? nullptr : found->second;
}

void PayloadIndexCache::Insert(std::string tenant, EntryPtr entry) {
  {
    MutexLock lock(mutex_);
    entries_[std::move(tenant)] = std::move(entry);
    if (entries_.size() <= kCachedTenantsMax) return;
  }
  auto all = All();
  const auto middle = all.begin() + std::ssize(all) / 2;
  std::nth_element(all.begin(), middle, all.end(), [](const auto& a, const auto& b) {
    return a.second->indexes.VersionsEnd() < b.second->indexes.VersionsEnd();
  });
  for (auto it = all.begin(); it != middle; ++it) Evict(it->first, it->second);
}

void PayloadIndexCache::Drop(std::string_view tenant) {
  const EntryPtr dropped = Find(tenant);  // destroyed after the lock is released
  MutexLock lock(mutex_);
  entries_.erase(std::string(tenant));
}

void PayloadIndexCache::Clear() {
  StringMap<EntryPtr> dropped;
  MutexLock lock(mutex_);
  dropped.swap(entries_);
}

std::vector<std::pair<std::string, PayloadIndexCache::EntryPtr>> PayloadIndexCache::All() const {
  MutexLock lock(mutex_);
  return {entries_.begin(), entries_.end()};
}

void PayloadIndexCache::Evict(const std::string& tenant, const EntryPtr& entry) {
  MutexLock lock(mutex_);
  const auto found = entries_.find(tenant);
  if (tenant.empty() || found == entries_.end() || found->second != entry) return;
  if (entry.use_count() == 2) entries_.erase(found);
}

void PayloadIndexCache::DiscardViewsBefore(LogIndex index) {
  for (const auto& [tenant, entry] : All()) entry->indexes.DiscardViewBefore(index);
}

void PayloadIndexCache::Tick(TimePoint now) {
  for (const auto& [tenant, entry] : All()) {
    if (tenant.empty()) continue;
    if (entry->was_read.exchange(false)) entry->last_read = now;
    // CountPoints can wait for a filter, so it is called only when there has been none for a while.
    const Duration idle = now - entry->last_read;
    if (idle > IdleTimeMax(0) && idle > IdleTimeMax(entry->indexes.CountPoints()))
      Evict(tenant, entry);
  }
}

void PayloadIndexCache::Writer::Select(std::string_view tenant) {
  selected_.clear();
  for (const std::string_view name : {std::string_view(), tenant}) {
    auto found = entries_.find(name);
    if (found == entries_.end()) found = entries_.emplace(name, cache_.Find(name)).first;
    if (found->second != nullptr) selected_.push_back(found->second.get());
    if (tenant.empty()) break;
  }
}

bool PayloadIndexCache::Writer::Put(const PointId& id, std::string_view payload) {
  Select(id.tenant());
  for (Entry* entry : selected_) entry->indexes.Put(id, payload);
  return !selected_.empty();
}

void PayloadIndexCache::Writer::Remove(const PointId& id) {
  Select(id.tenant());
  for (Entry* entry : selected_) entry->indexes.Remove(id);
}

void PayloadIndexCache::Writer::OnSlotAssigned(size_t field_number, index::Slot slot) {
  for (Entry* entry : selected_) entry->indexes.OnSlotAssigned(field_number, slot);
}

void PayloadIndexCache::Writer::ApplyIdSetChange(const ChangeIdSet& change, LogIndex index,
                                                 const storage::Database& database) {
  Select(TenantOfName(change.name));
  for (Entry* entry : selected_) {
    // After an error, the next reader reads the set again and reports it.
    if (!entry->id_sets.ApplyChange(change, index, database, entry->indexes).ok())
      entry->id_sets.Clear();
  }
}

void PayloadIndexCache::Writer::EndWriteBatch(LogIndex applied) {
  for (const auto& [tenant, entry] : entries_) {
    if (entry == nullptr) continue;
    entry->indexes.IsStale() ? cache_.Drop(tenant) : entry->indexes.EndWriteBatch(applied);
  }
}

}  // namespace vectron::shard
