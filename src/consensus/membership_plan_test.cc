#include "consensus/membership_plan.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "base/random.h"

namespace vectron::consensus {
namespace {

Member Voter(uint64_t id) { return {ReplicaId(id), NodeId(id), false}; }
Member Learner(uint64_t id) { return {ReplicaId(id), NodeId(id), true}; }

GroupStatus LeaderStatus(uint64_t leader, std::vector<Member> members) {
  GroupStatus status;
  status.self = ReplicaId(leader);
  status.is_leader = true;
  status.members = std::move(members);
  return status;
}

std::set<ReplicaId> VotersOf(const std::vector<Member>& members) {
  std::set<ReplicaId> voters;
  for (const Member& member : members) {
    if (!member.learner) voters.insert(member.replica);
  }
  return voters;
}

using Members = std::vector<Member>;

TEST(MembershipPlanTest, MissingReplicaJoinsAsLearnerFirst) {
  const Members desired = {Voter(1), Voter(2), Voter(3)};
  EXPECT_EQ(NextMembershipStep(LeaderStatus(1, {Voter(1)}), desired),
            (Members{Voter(1), Learner(2), Learner(3)}));
  EXPECT_EQ(NextMembershipStep(LeaderStatus(1, {Voter(1), Learner(2), Learner(3)}), desired),
            desired);
  EXPECT_EQ(NextMembershipStep(LeaderStatus(1, desired), desired), std::nullopt);
  EXPECT_TRUE(HasDesiredMembers(LeaderStatus(1, desired), desired));
}

TEST(MembershipPlanTest, DesiredLearnerIsNotPromoted) {
  const Members desired = {Voter(1), Learner(2)};
  EXPECT_EQ(NextMembershipStep(LeaderStatus(1, {Voter(1)}), desired), desired);
  EXPECT_EQ(NextMembershipStep(LeaderStatus(1, desired), desired), std::nullopt);
  EXPECT_TRUE(HasDesiredMembers(LeaderStatus(1, desired), desired));
  EXPECT_FALSE(HasDesiredMembers(LeaderStatus(1, desired), Members{Voter(1), Voter(2)}));
}

TEST(MembershipPlanTest, ReplacedVoterStaysUntilReplacementIsPromoted) {
  const Members desired = {Voter(1), Voter(2), Voter(4)};
  EXPECT_EQ(NextMembershipStep(LeaderStatus(1, {Voter(1), Voter(2), Voter(3)}), desired),
            (Members{Voter(1), Voter(2), Voter(3), Learner(4)}));
  EXPECT_EQ(
      NextMembershipStep(LeaderStatus(1, {Voter(1), Voter(2), Voter(3), Learner(4)}), desired),
      desired);
}

TEST(MembershipPlanTest, SingleReplicaMovesThroughTwoVoters) {
  const Members desired = {Voter(2)};
  EXPECT_EQ(NextMembershipStep(LeaderStatus(1, {Voter(1)}), desired),
            (Members{Voter(1), Learner(2)}));
  EXPECT_EQ(NextMembershipStep(LeaderStatus(1, {Voter(1), Learner(2)}), desired),
            (Members{Voter(2), Voter(1)}));
  // The last step removes replica 1. The Raft host (consensus::Host) first transfers leadership to
  // replica 2, so both leaders must propose the same step.
  EXPECT_EQ(NextMembershipStep(LeaderStatus(1, {Voter(1), Voter(2)}), desired), desired);
  EXPECT_EQ(NextMembershipStep(LeaderStatus(2, {Voter(1), Voter(2)}), desired), desired);
}

TEST(MembershipPlanTest, NoChangeOnFollowerOrDuringJointConsensus) {
  GroupStatus status = LeaderStatus(1, {Voter(1), Voter(2)});
  const Members desired = {Voter(1)};
  status.is_joint = true;
  EXPECT_EQ(NextMembershipStep(status, desired), std::nullopt);
  status.members = desired;
  EXPECT_FALSE(HasDesiredMembers(status, desired));  // The outgoing voter is still needed.
  status = LeaderStatus(1, {Voter(1), Voter(2)});
  status.is_leader = false;
  EXPECT_EQ(NextMembershipStep(status, desired), std::nullopt);
  EXPECT_EQ(NextMembershipStep(LeaderStatus(1, {Voter(1), Voter(2)}), {}), std::nullopt);
}

// Simulates how consensus::Host executes each step, with random initial and desired memberships and
// random leader changes.
TEST(MembershipPlanTest, ConvergesFromAnyMembership) {
  Random random(7);
  const auto random_members = [&](uint64_t first, uint64_t last, bool learners) {
    Members members;
    for (uint64_t id = first; id <= last; ++id) {
      if (random.Below(2) == 0) continue;
      members.push_back(learners && random.Below(3) == 0 ? Learner(id) : Voter(id));
    }
    return members;
  };
  for (int round = 0; round < 20'000; ++round) {
    Members members = random_members(1, 5, /*learners=*/true);
    if (VotersOf(members).empty()) members.push_back(Voter(6));
    Members desired = random_members(1, 7, /*learners=*/false);
    if (desired.empty()) desired.push_back(Voter(7));
    std::set<ReplicaId> voters = VotersOf(members);
    uint64_t leader = voters.begin()->value();
    int steps = 0;
    for (;; ++steps) {
      ASSERT_LT(steps, 8);
      const GroupStatus status = LeaderStatus(leader, members);
      const auto next = NextMembershipStep(status, desired);
      ASSERT_EQ(next.has_value(), !HasDesiredMembers(status, desired));
      if (!next.has_value()) break;
      const std::set<ReplicaId> next_voters = VotersOf(*next);
      // Every new voter must already be a member, or the host would reject the change.
      for (const ReplicaId voter : next_voters) {
        ASSERT_TRUE(std::any_of(members.begin(), members.end(),
                                [&](const Member& member) { return member.replica == voter; }));
      }
      // If the change would remove the leader, the host transfers leadership instead.
      if (!next_voters.contains(ReplicaId(leader))) {
        const auto transferee = std::find_if(next_voters.begin(), next_voters.end(),
                                             [&](ReplicaId id) { return voters.contains(id); });
        ASSERT_NE(transferee, next_voters.end());
        leader = transferee->value();
        continue;
      }
      // The voter count is at least the smaller of the previous count and the desired count.
      ASSERT_GE(next_voters.size(), std::min(voters.size(), desired.size()));
      members = *next;
      voters = next_voters;
      if (random.Below(4) == 0) {
        leader = std::next(voters.begin(), static_cast<int>(random.Below(voters.size())))->value();
      }
    }
    EXPECT_EQ(VotersOf(members), VotersOf(desired));
    EXPECT_EQ(members.size(), desired.size());
  }
}

}  // namespace
}  // namespace vectron::consensus
