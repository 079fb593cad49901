#include "consensus/group_peers.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <optional>
#include <tuple>

#include "consensus/coding.h"

namespace vectron::consensus {
namespace {

// A learner that lags by more than this many entries is not promoted (Raft thesis section 4.2.1).
constexpr uint64_t kPromotionLagMax = 100;

}  // namespace

NodeId GroupPeers::NodeOf(ReplicaId replica) const {
  for (const auto* nodes : {&node_->membership().nodes, &sender_nodes_}) {
    const auto node = nodes->find(replica);
    if (node != nodes->end()) return node->second;
  }
  return NodeId();
}

Status GroupPeers::NotLeaderError(const RawNode::Status& status) const {
  const NodeId node = NodeOf(status.leader);
  return NotLeader(group_, node == NodeId() ? std::nullopt : std::optional(node));
}

// A lagging follower does not catch up while it is under memory pressure. The entries that it
// missed were never checked against its memory limit, so applying them could exceed that limit.
// There are three exceptions:
// - The placement group is never paused.
// - An up-to-date follower still receives entries. This is safe because the leader accepts only
//   deletes while a follower is under memory pressure. Deletes free the follower's memory, and may
//   need its acknowledgment to commit.
// - A follower whose pressure is not critical may catch up if it lags by at most kSmallGapBytes.
bool GroupPeers::IsCatchUpPaused(ReplicaId follower) const {
  constexpr uint64_t kSmallGapBytes = 16 << 20;
  const MemoryPressure pressure = detector_->PressureOf(NodeOf(follower));
  if (group_ == kPlacementGroup || pressure == MemoryPressure::kNormal) return false;
  const RawNode::Status status = node_->GetStatus();
  for (const RawNode::Progress& p : node_->GetProgress()) {
    if (p.replica != follower || p.matched >= status.committed) continue;
    const uint64_t entries = status.last_index.value() + 1 - status.first_index.value();
    const uint64_t mean_bytes = log_->GroupBytes(group_) / std::max<uint64_t>(entries, 1);
    return pressure == MemoryPressure::kCritical ||
           (status.committed.value() - p.matched.value()) * mean_bytes > kSmallGapBytes;
  }
  return false;
}

// `voters` is the proposed voter set. Its new members must have caught up, because a lagging voter
// would block all writes as soon as another voter fails.
bool GroupPeers::HaveCaughtUp(const std::vector<ReplicaId>& voters) const {
  // Require a reachable majority of `voters`, because the caller may not know yet which nodes are
  // down. Without a majority, the group could not even commit a change back to the old membership.
  const auto reachable = std::count_if(voters.begin(), voters.end(),
                                       [&](ReplicaId voter) { return !IsUnreachable(voter); });
  if (2 * reachable <= std::ssize(voters)) return false;
  const std::vector<ReplicaId>& current_voters = node_->membership().voters;
  const LogIndex committed = node_->GetStatus().committed;
  for (const RawNode::Progress& p : node_->GetProgress()) {
    const bool is_new = Contains(voters, p.replica) && !Contains(current_voters, p.replica);
    if (is_new && (p.needs_snapshot || p.matched.value() + kPromotionLagMax < committed.value() ||
                   p.matched == LogIndex())) {
      return false;
    }
  }
  return true;
}

// Prefers reachable replicas, because in an idle group a dead replica's log is as up to date as
// that of a live one.
ReplicaId GroupPeers::PickTransferee(const std::vector<ReplicaId>& voters) const {
  ReplicaId transferee;
  std::tuple<bool, bool, LogIndex> best;
  for (const RawNode::Progress& p : node_->GetProgress()) {
    const std::tuple score(!IsUnreachable(p.replica), p.recent_active, p.matched);
    if (p.replica == self_ || score < best || !Contains(voters, p.replica) ||
        !Contains(node_->membership().voters, p.replica)) {
      continue;
    }
    transferee = p.replica;
    best = score;
  }
  return transferee;
}

std::string GroupPeers::Encode(char kind, std::string_view payload) const {
  std::string bytes(1, kind);
  bytes.reserve(9 + payload.size());
  PutFixed64(self_.value(), &bytes);
  bytes += payload;
  return bytes;
}

void GroupPeers::SendTo(ReplicaId to, char kind, std::string_view payload, RoundContext* round,
                        bool is_high_priority) const {
  const NodeId node = NodeOf(to);
  if (node == NodeId()) return;
  round->messages[node].push_back({group_, Encode(kind, payload), is_high_priority});
}

void GroupPeers::SendToAll(char kind, std::string_view payload, RoundContext* round) const {
  for (const Member& member : node_->membership().Members()) {
    if (member.replica != self_) SendTo(member.replica, kind, payload, round);
  }
}

}  // namespace vectron::consensus
