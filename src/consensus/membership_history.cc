#include "consensus/membership_history.h"

#include <iterator>

namespace vectron::consensus {

MembershipHistory::MembershipHistory(GroupId group, ReplicaId self, LogIndex index,
                                     const LocalMembership& local)
    : group_(group), self_(self), was_removed_(local.was_removed) {
  memberships_[index] = local.membership;
}

const Membership* MembershipHistory::At(LogIndex index) const {
  const auto after = memberships_.upper_bound(index);
  return after == memberships_.begin() ? nullptr : &std::prev(after)->second;
}

void MembershipHistory::Record(LogIndex index, const Membership& membership, LogBatch* batch) {
  const bool was_member = memberships_.rbegin()->second.HasReplica(self_);
  // Being absent from `membership` counts as removal only if this replica was a member before. A
  // new replica replays memberships from before it joined, and is absent from those too.
  was_removed_ = !membership.HasReplica(self_) && (was_member || was_removed_);
  memberships_[index] = membership;
  batch->SetMembership(group_, index, EncodeLocalMembership({membership, self_, was_removed_}));
}

void MembershipHistory::ResetToSnapshot(LogIndex index, const Membership& membership) {
  memberships_.clear();
  memberships_[index] = membership;
  was_removed_ = false;
}

void MembershipHistory::Truncate(LogIndex index) {
  const auto after = memberships_.upper_bound(index);
  if (after != memberships_.begin()) memberships_.erase(memberships_.begin(), std::prev(after));
}

}  // namespace vectron::consensus
