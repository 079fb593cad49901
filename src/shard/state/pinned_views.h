#pragma once

#include <chrono>
#include <cstddef>
#include <map>

#include "base/clock.h"
#include "base/mutex.h"
#include "model/view_lease.h"
#include "shard/state/read_view.h"

namespace vectron::shard {

// Keeps views for the later calls of the requests that have read them (model/view_lease.h). Any of
// them may be dropped early, which fails those calls. Thread-safe.
class PinnedViews {
 public:
  static constexpr std::chrono::seconds kShortLease{5};
  static constexpr std::chrono::seconds kLongLease{60};
  static constexpr size_t kCountMax = 512;
  // Further long leases are shortened, so that exports cannot take the place of queries' views.
  static constexpr size_t kLongCountMax = 128;

  // Keeps `view` until `lease` has passed from `now`, or longer if it had such a lease. If there
  // are too many views, drops the one whose lease ends first.
  void Pin(ReadViewPtr view, ViewLease lease, TimePoint now);
  // Returns null if no view with this log index is pinned.
  ReadViewPtr Find(LogIndex index) const;
  // Whether a view is pinned that is from before this log index, or that has had a long lease.
  bool IsInUse(LogIndex current) const;

  void DropExpired(TimePoint now);
  void DropUpTo(LogIndex index);

 private:
  struct Lease {
    ReadViewPtr view;
    TimePoint end = {};
    bool is_long = false;
  };
  using Leases = std::map<LogIndex, Lease>;

  void DropIf(absl::FunctionRef<bool(const Lease&)> should_drop);

  mutable Mutex mutex_;
  Leases leases_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::shard
