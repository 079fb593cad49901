#include "placement/lag_meter.h"

#include <algorithm>

namespace vectron::placement {

void LagMeter::Look(const ClusterView& view, TimePoint now) {
  std::map<std::pair<GroupId, ReplicaId>, Goal> goals;
  for (const ClusterView::Group& group : view.groups()) {
    if (group.is_placement()) continue;
    for (const ClusterView::Replica& replica : group.replicas) {
      // Joining and unreachable replicas are reported as such, not as lagging.
      const bool is_filled = replica.info.state != rpc::ReplicaState::kJoining;
      if (replica.report == nullptr || !replica.live || !is_filled) continue;
      const std::pair key(group.group, replica.info.replica);
      const LogIndex applied = replica.report->stats.applied;
      const auto goal = goals_.find(key);
      if (goal != goals_.end() && applied < goal->second.applied) {
        goals.insert(*goal);
      } else if (group.leader.has_value() && applied < group.leader->applied) {
        goals[key] = {group.leader->applied, now};
      }
    }
  }
  goals_ = std::move(goals);
}

Duration LagMeter::LagOf(GroupId group, ReplicaId replica, TimePoint now) const {
  const auto goal = goals_.find({group, replica});
  return goal == goals_.end() ? Duration::zero() : now - goal->second.since;
}

Duration LagMeter::Longest(TimePoint now) const {
  Duration longest = Duration::zero();
  for (const auto& [replica, goal] : goals_) longest = std::max(longest, now - goal.since);
  return longest;
}

}  // namespace vectron::placement
