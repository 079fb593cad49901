#include "consensus/apply_lag_tracker.h"

#include <algorithm>

namespace vectron::consensus {
namespace {

// A follower is behind if applying a committed entry takes more than this many heartbeat intervals.
constexpr int kApplyTimeoutHeartbeats = 2;

}  // namespace

void ApplyLagTracker::Update(const RawNode::Status& status, LogIndex last_read_index,
                             TimePoint now) {
  if (replica_->applied() >= target_) {
    // Every leader commits an entry in its own term, so expect at least one more entry.
    const bool expects_noop = status.leader != ReplicaId() && !status.has_committed_in_term;
    const LogIndex committed = expects_noop ? Next(status.committed) : status.committed;
    target_ = std::max(committed, last_read_index);
    target_set_at_ = now;
    is_overdue_ = false;
  }
  is_overdue_ |= now - target_set_at_ > kApplyTimeoutHeartbeats * heartbeat_interval_;
}

}  // namespace vectron::consensus
