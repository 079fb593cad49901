#pragma once

#include <optional>
#include <span>
#include <vector>

#include "consensus/host.h"

namespace vectron::consensus {

// Returns the next membership to pass to Host::ChangeMembers, so that the Raft group ends up with
// exactly the voters and learners in `desired`. This is a pure function. The current leader
// calls it again after each of these steps:
//
//   1. Add missing replicas as learners, so that they receive the group's state.
//   2. In one change, promote the desired voters and remove the members that are not in `desired`.
//      Host::ChangeMembers delays this change until the new voters have caught up.
//
// A leader never removes itself. It transfers leadership, and the new leader continues the steps.
//
// Returns nullopt on a non-leader, during joint consensus, once the group has the desired members,
// or if `desired` has no voter.
std::optional<std::vector<Member>> NextMembershipStep(const GroupStatus& status,
                                                      std::span<const Member> desired);

// Returns true if, according to `status`, the group has exactly the desired members and is not in
// joint consensus. From that point on, the replicas that were removed can be deleted.
bool HasDesiredMembers(const GroupStatus& status, std::span<const Member> desired);

}  // namespace vectron::consensus
