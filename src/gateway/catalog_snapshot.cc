#include "gateway/catalog_snapshot.h"

#include <utility>

namespace vectron::gateway {
namespace {

// Returns true if requests may be routed with the cached cluster map. `pending_scope` is the kind
// of metadata change that this map shows as pending for the collection.
//
// A cached map is normally safe, because each shard rejects requests that were routed with a map
// version below a minimum, called the shard's fence. However, a change raises the fence only to the
// version that marks the change as pending. Shards still accept that version after the change has
// committed, so a gateway that has it must reread the map from the placement driver.
//
// There is one exception: if the placement driver is down, such a map may be used while only the
// collection's settings are changing. This is safe because a settings change raises the fence a
// second time, above this map's version, before the change is acknowledged.
bool IsUsable(FenceScope pending_scope, const CachedMap& cached) {
  return pending_scope == FenceScope::kNone ||
         (pending_scope == FenceScope::kSettings && cached.is_placement_down);
}

}  // namespace

FenceScope PendingChangeScope(const cluster::CollectionInfo& collection, const std::string& name) {
  // The collection's own name is removed only by a drop (kAll). An alias can also be removed by an
  // alias change.
  const FenceScope scope_that_removes_name =
      collection.config.name == name ? FenceScope::kAll : FenceScope::kAliases;
  if (ScopeIncludes(collection.pending_change_scope, scope_that_removes_name))
    return FenceScope::kAll;
  return ScopeIncludes(collection.pending_change_scope, FenceScope::kSettings)
             ? FenceScope::kSettings
             : FenceScope::kNone;
}

CatalogSnapshot::Resolution CatalogSnapshot::Resolve(const std::string& name,
                                                     const RoutingTable& routing) {
  MutexLock lock(mutex_);
  if (cached_.map == nullptr && names_.empty()) cached_ = routing.Cached();
  Resolution resolved{.collection = FindCollectionInMap(cached_.map, name),
                      .is_confirmed = IsConfirmed(Track(name))};
  if (!resolved.collection || state_ == State::kInvalid) return resolved;
  if (resolved.is_confirmed) {
    resolved.is_usable = true;
    return resolved;
  }
  const FenceScope pending_scope = PendingChangeScope(*resolved.collection.info, name);
  resolved.catalog_lookup = {cached_.map->version, resolved.collection->config.name != name};
  resolved.is_usable = IsUsable(pending_scope, cached_);
  resolved.is_provisional = resolved.is_usable && pending_scope != FenceScope::kNone;
  return resolved;
}

void CatalogSnapshot::Confirm(const std::string& name) {
  MutexLock lock(mutex_);
  Track(name).is_confirmed_by_shard = true;
  if (pin_ == Pin::kAfterFirstConfirmation) pin_ = Pin::kAlways;
}

void CatalogSnapshot::Invalidate() {
  MutexLock lock(mutex_);
  state_ = State::kInvalid;
}

bool CatalogSnapshot::SetCurrentMap(cluster::ClusterMapPtr map) {
  MutexLock lock(mutex_);
  const bool has_changed =
      state_ == State::kInvalid || cached_.map == nullptr || cached_.map->version != map->version;
  cached_ = {std::move(map)};
  state_ = State::kCurrent;
  return has_changed;
}

void CatalogSnapshot::SetCachedMap(CachedMap cached) {
  MutexLock lock(mutex_);
  if (cached.map != cached_.map) {
    for (Name& name : names_) name.is_confirmed_by_shard = false;
  }
  cached_ = std::move(cached);
  state_ = State::kCached;
}

bool CatalogSnapshot::TrySetNewerMap(const std::string& name, const CachedMap& cached) {
  {
    MutexLock lock(mutex_);
    if (!cached.Supersedes(cached_)) return false;
  }
  const CollectionView view = FindCollectionInMap(cached.map, name);
  if (!view || !IsUsable(PendingChangeScope(*view.info, name), cached)) return false;
  SetCachedMap(cached);
  return true;
}

bool CatalogSnapshot::is_pinned() const {
  MutexLock lock(mutex_);
  return pin_ == Pin::kAlways;
}

bool CatalogSnapshot::is_invalid() const {
  MutexLock lock(mutex_);
  return state_ == State::kInvalid;
}

std::optional<std::string> CatalogSnapshot::FindUnconfirmed() const {
  MutexLock lock(mutex_);
  for (const Name& name : names_) {
    if (!IsConfirmed(name)) return name.text;
  }
  return std::nullopt;
}

CatalogSnapshot::Name& CatalogSnapshot::Track(const std::string& name) {
  for (Name& entry : names_) {
    if (entry.text == name) return entry;
  }
  return names_.emplace_back(Name{name});
}

bool CatalogSnapshot::IsConfirmed(const Name& name) const {
  return state_ == State::kCurrent || (state_ == State::kCached && name.is_confirmed_by_shard);
}

}  // namespace vectron::gateway
