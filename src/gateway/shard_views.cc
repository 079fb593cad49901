#include "gateway/shard_views.h"

namespace vectron::gateway {

ViewLease ShardViews::lease() const {
  MutexLock lock(mutex_);
  return lease_;
}

std::optional<ShardViews::View> ShardViews::Find(const cluster::ShardInfo& shard) const {
  MutexLock lock(mutex_);
  const auto found = entries_.find({shard.collection, shard.range.last});
  if (found == entries_.end() || found->second.shard != shard.id) return std::nullopt;
  return found->second.view;
}

Status ShardViews::Record(const cluster::ShardInfo& shard, const View& view) {
  MutexLock lock(mutex_);
  const auto next = entries_.lower_bound({shard.collection, shard.range.first});
  if (next == entries_.end() || next->first.first != shard.collection ||
      !next->second.range.Overlaps(shard.range)) {
    entries_.emplace_hint(next, std::pair(shard.collection, shard.range.last),
                          Entry{shard.id, shard.range, view});
    return OkStatus();
  }
  Entry& entry = next->second;
  if (entry.shard != shard.id) return ViewLostError("a shard was split or merged during the read");
  if (entry.view.index != view.index) return ViewLostError("a shard has changed during the read");
  entry.view.node = view.node;
  return OkStatus();
}

bool ShardViews::RestartAfter(const Status& status) {
  constexpr int kRestartsMax = 4;
  if (!IsViewLost(status)) return false;
  MutexLock lock(mutex_);
  if (restart_count_ == kRestartsMax) return false;
  ++restart_count_;
  lease_ = ViewLease::kLong;
  entries_.clear();
  return true;
}

}  // namespace vectron::gateway
