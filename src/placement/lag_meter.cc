#include "placement/lag_meter.h"

#include <algorithm>

namespace vectron::placement {

void LagMeter::Update(const ClusterView& view, TimePoint now) {
  std::map<std::pair<GroupId, ReplicaId>, Target> targets;
  for (const ClusterView::Group& group : view.groups()) {
    if (group.is_placement()) continue;
    for (const ClusterView::Replica& replica : group.replicas) {
      // Skip replicas that are still joining the group or are unreachable. The cluster status
      // reports them as joining or unreachable, not as lagging.
      const bool is_voter = replica.info.state != cluster::ReplicaState::kJoining;
      if (replica.report == nullptr || !replica.live || !is_voter) continue;
      const std::pair key(group.group, replica.info.replica);
      const LogIndex applied = replica.report->stats.applied;
      // A replica's target is the leader's applied index at the time the replica was found to be
      // behind. Keep the target until the replica reaches it, and only then set a new one.
      const auto target = targets_.find(key);
      if (target != targets_.end() && applied < target->second.applied) {
        targets.insert(*target);
      } else if (group.leader.has_value() && applied < group.leader->applied) {
        targets[key] = {group.leader->applied, now};
      }
    }
  }
  targets_ = std::move(targets);
}

Duration LagMeter::LagOf(GroupId group, ReplicaId replica, TimePoint now) const {
  const auto target = targets_.find({group, replica});
  return target == targets_.end() ? Duration::zero() : now - target->second.since;
}

Duration LagMeter::MaxLag(TimePoint now) const {
  Duration longest = Duration::zero();
  for (const auto& [replica, target] : targets_) longest = std::max(longest, now - target.since);
  return longest;
}

}  // namespace vectron::placement
