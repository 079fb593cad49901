#include "shard/state/pinned_views.h"

#include <algorithm>
#include <utility>

namespace vectron::shard {

void PinnedViews::Pin(ReadViewPtr view, ViewLease lease, TimePoint now) {
  Leases::node_type evicted;  // Like `view`, it is destroyed after the lock is released.
  MutexLock lock(mutex_);
  Lease& pinned = leases_[view->applied()];
  pinned.view.swap(view);
  TimePoint end = now + kShortLease;
  const auto is_other_long = [&](const Leases::value_type& other) {
    return other.second.end > end && &other.second != &pinned;
  };
  if (lease == ViewLease::kLong &&
      std::cmp_less(std::count_if(leases_.begin(), leases_.end(), is_other_long), kLongCountMax)) {
    end = now + kLongLease;
    pinned.is_long = true;
  }
  pinned.end = std::max(pinned.end, end);
  if (leases_.size() <= kCountMax) return;
  evicted = leases_.extract(
      std::min_element(leases_.begin(), leases_.end(),
                       [](const auto& a, const auto& b) { return a.second.end < b.second.end; }));
}

ReadViewPtr PinnedViews::Find(LogIndex index) const {
  MutexLock lock(mutex_);
  const auto found = leases_.find(index);
  return found == leases_.end() ? nullptr : found->second.view;
}

bool PinnedViews::IsInUse(LogIndex current) const {
  MutexLock lock(mutex_);
  if (leases_.empty()) return false;
  const auto& [oldest, lease] = *leases_.begin();
  return oldest < current || lease.is_long;
}

void PinnedViews::DropExpired(TimePoint now) {
  DropIf([now](const Lease& lease) { return lease.end <= now; });
}

void PinnedViews::DropUpTo(LogIndex index) {
  DropIf([index](const Lease& lease) { return lease.view->applied() <= index; });
}

void PinnedViews::DropIf(absl::FunctionRef<bool(const Lease&)> should_drop) {
  Leases dropped;  // Destroyed after the lock is released, because that may delete files.
  MutexLock lock(mutex_);
  for (auto it = leases_.begin(); it != leases_.end();) {
    const auto candidate = it++;
    if (should_drop(candidate->second)) dropped.insert(leases_.extract(candidate));
  }
}

}  // namespace vectron::shard
