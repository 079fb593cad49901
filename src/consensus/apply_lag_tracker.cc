#include "consensus/apply_lag_tracker.h"

#include <algorithm>

namespace vectron::consensus {
namespace {

// A replica is behind if it needs more than this many heartbeat intervals to apply the log up to
// `target_`, which is a recent commit index or read index.
constexpr int kApplyTimeoutHeartbeats = 2;

}  // namespace

void ApplyLagTracker::Update(const RawNode::Status& status, LogIndex last_read_index,
                             TimePoint now) {
  if (replica_->applied() >= target_) {
    // A new leader commits a no-op entry. If there is a leader but no entry of its term is known to
    // be committed yet, the target must include at least one more entry.
    const bool expects_noop = status.leader != ReplicaId() && !status.has_committed_in_term;
    const LogIndex committed = expects_noop ? Next(status.committed) : status.committed;
    target_ = std::max(committed, last_read_index);
    target_set_at_ = now;
    is_overdue_ = false;
  }
  is_overdue_ |= now - target_set_at_ > kApplyTimeoutHeartbeats * heartbeat_interval_;
}

}  // namespace vectron::consensus
