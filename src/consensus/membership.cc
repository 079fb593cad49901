#include "consensus/membership.h"

#include <algorithm>
#include <set>

#include "consensus/coding.h"

namespace vectron::consensus {
namespace {

void PutReplicas(const std::vector<ReplicaId>& replicas, std::string* out) {
  PutFixed32(static_cast<uint32_t>(replicas.size()), out);
  for (const ReplicaId replica : replicas) PutFixed64(replica.value(), out);
}

std::vector<ReplicaId> GetReplicas(Reader* reader) {
  std::vector<ReplicaId> replicas;
  for (uint32_t i = reader->Fixed32(); i > 0 && reader->ok(); --i) {
    replicas.push_back(ReplicaId(reader->Fixed64()));
  }
  return replicas;
}

}  // namespace

bool Contains(const std::vector<ReplicaId>& replicas, ReplicaId replica) {
  return std::ranges::contains(replicas, replica);
}

bool Membership::HasReplica(ReplicaId replica) const {
  return Contains(voters, replica) || Contains(learners, replica) ||
         Contains(voters_outgoing, replica);
}

std::vector<Member> Membership::Members() const {
  std::vector<Member> members;
  const auto add = [&](const std::vector<ReplicaId>& replicas, bool learner) {
    for (const ReplicaId replica : replicas) {
      const auto node = nodes.find(replica);
      members.push_back({replica, node == nodes.end() ? NodeId() : node->second, learner});
    }
  };
  add(voters, false);
  add(learners, true);
  return members;
}

StatusOr<Membership> MembershipOf(const std::vector<Member>& members) {
  Membership membership;
  for (const Member& member : members) {
    if (member.replica == ReplicaId()) return InvalidArgument("replica 0 cannot be a member");
    if (!membership.nodes.emplace(member.replica, member.node).second) {
      return InvalidArgument("a replica appears twice in the membership");
    }
    (member.learner ? membership.learners : membership.voters).push_back(member.replica);
  }
  if (membership.voters.empty()) return InvalidArgument("a group needs at least one voter");
  std::sort(membership.voters.begin(), membership.voters.end());
  std::sort(membership.learners.begin(), membership.learners.end());
  return membership;
}

std::string EncodeMembership(const Membership& membership) {
  std::string out;
  PutReplicas(membership.voters, &out);
  PutReplicas(membership.learners, &out);
  PutReplicas(membership.voters_outgoing, &out);
  PutReplicas(membership.learners_next, &out);
  out.push_back(membership.auto_leave ? 1 : 0);
  PutFixed32(static_cast<uint32_t>(membership.nodes.size()), &out);
  for (const auto& [replica, node] : membership.nodes) {
    PutFixed64(replica.value(), &out);
    PutFixed64(node.value(), &out);
  }
  return out;
}

namespace {

Membership GetMembership(Reader* reader) {
  Membership membership;
  membership.voters = GetReplicas(reader);
  membership.learners = GetReplicas(reader);
  membership.voters_outgoing = GetReplicas(reader);
  membership.learners_next = GetReplicas(reader);
  membership.auto_leave = reader->Fixed8() != 0;
  for (uint32_t i = reader->Fixed32(); i > 0 && reader->ok(); --i) {
    const ReplicaId replica(reader->Fixed64());
    membership.nodes[replica] = NodeId(reader->Fixed64());
  }
  return membership;
}

Status MalformedMembershipError() { return Corruption("a group's membership is malformed"); }

}  // namespace

StatusOr<Membership> DecodeMembership(std::string_view bytes) {
  if (bytes.empty()) return Membership{};
  Reader reader(bytes);
  Membership membership = GetMembership(&reader);
  if (!reader.Done()) return MalformedMembershipError();
  return membership;
}

std::string EncodeLocalMembership(const LocalMembership& local) {
  std::string out = EncodeMembership(local.membership);
  PutFixed64(local.self.value(), &out);
  out.push_back(local.was_removed ? 1 : 0);
  return out;
}

StatusOr<LocalMembership> DecodeLocalMembership(std::string_view bytes) {
  LocalMembership local;
  if (bytes.empty()) return local;
  Reader reader(bytes);
  local.membership = GetMembership(&reader);
  if (reader.ok() && reader.remaining() > 0) {
    local.self = ReplicaId(reader.Fixed64());
    local.was_removed = reader.Fixed8() != 0;
  }
  if (!reader.Done()) return MalformedMembershipError();
  return local;
}

}  // namespace vectron::consensus
