#include "consensus/membership_plan.h"

#include <algorithm>

namespace vectron::consensus {
namespace {

const Member* Find(std::span<const Member> members, ReplicaId replica) {
  const auto found = std::find_if(members.begin(), members.end(), [replica](const Member& member) {
    return member.replica == replica;
  });
  return found == members.end() ? nullptr : &*found;
}

bool IsVoterIn(std::span<const Member> members, ReplicaId replica) {
  const Member* member = Find(members, replica);
  return member != nullptr && !member->learner;
}

}  // namespace

bool HasDesiredMembers(const GroupStatus& status, std::span<const Member> desired) {
  return !status.is_joint && status.members.size() == desired.size() &&
         std::all_of(desired.begin(), desired.end(), [&](const Member& member) {
           const Member* current = Find(status.members, member.replica);
           return current != nullptr && current->learner == member.learner;
         });
}

std::optional<std::vector<Member>> NextMembershipStep(const GroupStatus& status,
                                                      std::span<const Member> desired) {
  const bool has_voter = std::any_of(desired.begin(), desired.end(),
                                     [](const Member& member) { return !member.learner; });
  if (!status.is_leader || status.is_joint || !has_voter) return std::nullopt;
  if (HasDesiredMembers(status, desired)) return std::nullopt;

  const bool all_are_members = std::all_of(
      desired.begin(), desired.end(),
      [&](const Member& member) { return Find(status.members, member.replica) != nullptr; });
  if (!all_are_members) {
    // Keep the current voters, and add the other desired members as learners. This drops any
    // current learner that is no longer desired.
    std::vector<Member> next;
    for (const Member& member : status.members) {
      if (!member.learner) next.push_back(member);
    }
    for (Member member : desired) {
      if (IsVoterIn(status.members, member.replica)) continue;
      member.learner = true;
      next.push_back(member);
    }
    return next;
  }

  std::vector<Member> next(desired.begin(), desired.end());
  const bool has_transferee =
      std::any_of(desired.begin(), desired.end(),
                  [&](const Member& member) { return IsVoterIn(status.members, member.replica); });
  // If no desired member is a voter yet, keep the leader as a voter too, until it can transfer
  // leadership to one of the new voters.
  if (!has_transferee) next.push_back(*Find(status.members, status.self));
  return next;
}

}  // namespace vectron::consensus
