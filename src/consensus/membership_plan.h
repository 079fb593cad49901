#pragma once

#include <optional>
#include <span>
#include <vector>

#include "consensus/host.h"

namespace vectron::consensus {

// Returns the next membership to pass to Host::ChangeMembers so that the group converges on exactly
// `desired`, all as voters. This is a pure function, called again after each step on the current
// leader:
//
//   1. Add missing replicas as learners, so that they receive the group's state.
//   2. In one change, promote them and remove all other members. The host delays this until they
//      have caught up.
//   3. A leader that is being removed first transfers leadership, and the new leader continues.
//
// Returns nullopt on a non-leader, during joint consensus, once the target is reached, or if
// `desired` is empty. Groups are never deleted by removing members.
std::optional<std::vector<Member>> NextMembers(const GroupStatus& status,
                                               std::span<const Member> desired);

// Returns true if, according to `status`, the group has exactly the desired voters and is not in
// joint consensus. Former members are then no longer needed.
bool HasMembers(const GroupStatus& status, std::span<const Member> desired);

}  // namespace vectron::consensus
