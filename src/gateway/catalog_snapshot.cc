#include "gateway/catalog_snapshot.h"

#include <utility>

namespace vectron::gateway {

CatalogSnapshot::Resolution CatalogSnapshot::Resolve(const std::string& name,
                                                     const RoutingTable& routing) {
  MutexLock lock(mutex_);
  if (map_ == nullptr && names_.empty()) map_ = routing.Map();
  Resolution resolved{.collection = FindCollectionInMap(map_, name),
                      .is_confirmed = IsConfirmed(Track(name))};
  if (!resolved.collection || state_ == State::kInvalid) return resolved;
  const bool via_alias = resolved.collection->config.name != name;
  if (!resolved.is_confirmed) resolved.stamp = {map_->version, via_alias};
  // A map that announces a change passes the fence both before and after the change commits.
  const bool is_changing =
      resolved.collection->changing >= (via_alias ? FenceScope::kAliases : FenceScope::kAll);
  resolved.is_usable = resolved.is_confirmed || !is_changing;
  return resolved;
}

void CatalogSnapshot::Confirm(const std::string& name) {
  MutexLock lock(mutex_);
  Track(name).is_admitted = true;
  if (pin_ == Pin::kOnceConfirmed) pin_ = Pin::kAlways;
}

void CatalogSnapshot::Invalidate() {
  MutexLock lock(mutex_);
  state_ = State::kInvalid;
}

bool CatalogSnapshot::Replace(cluster::ClusterMapPtr map) {
  MutexLock lock(mutex_);
  const bool differs =
      state_ == State::kInvalid || map_ == nullptr || map_->version != map->version;
  map_ = std::move(map);
  state_ = State::kCurrent;
  return differs;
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
  for (Name& known : names_) {
    if (known.text == name) return known;
  }
  return names_.emplace_back(Name{name});
}

bool CatalogSnapshot::IsConfirmed(const Name& name) const {
  return state_ == State::kCurrent || (state_ == State::kCached && name.is_admitted);
}

}  // namespace vectron::gateway
