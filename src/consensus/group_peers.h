#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "consensus/failure_detector.h"
#include "consensus/log/log_store.h"
#include "consensus/raw_node.h"
#include "consensus/round_context.h"

namespace vectron::consensus {

// Message types. Every group message starts with a type byte and the sender's 8-byte replica ID.
inline constexpr char kRaftMessage = 1;
inline constexpr char kHibernateMessage = 2;
inline constexpr char kWakeMessage = 3;
// The receiver was removed. The payload is the log index of the sender's last membership change.
inline constexpr char kRemovedMessage = 4;
// The sender is stopping. If it is the leader, the followers must elect a new one.
inline constexpr char kStoppingMessage = 5;

// One replica's view of the other replicas of its group: which nodes host them, whether they are
// reachable and caught up, and how to send messages to them.
//
// Invariant: the membership determines a member's node. The node that a message came from is used
// only for replicas outside the locally known membership. For example, a joining replica does not
// know the membership yet, but must respond to the leader.
//
// Not thread-safe. The constructor's arguments must outlive it.
class GroupPeers {
 public:
  GroupPeers(GroupId group, ReplicaId self, const RawNode* node, const FailureDetector* detector,
             const LogStore* log)
      : group_(group), self_(self), node_(node), detector_(detector), log_(log) {}

  void RecordSender(ReplicaId replica, NodeId node) { sender_nodes_[replica] = node; }
  // Returns 0 if the replica's node is unknown.
  NodeId NodeOf(ReplicaId replica) const;
  // Returns NOT_LEADER, with the leader's node as a hint if it is known.
  Status NotLeaderError(const RawNode::Status& status) const;

  bool IsUnreachable(ReplicaId replica) const { return detector_->IsUnreachable(NodeOf(replica)); }
  // Returns true if large messages to `follower` are held back because it is short of memory.
  bool IsCatchUpPaused(ReplicaId follower) const;
  // Returns true if a majority of `voters` is reachable and every new voter has caught up.
  bool HaveCaughtUp(const std::vector<ReplicaId>& voters) const;
  // Returns the best leadership transferee among the current voters that are in `voters`, or 0 if
  // there is none.
  ReplicaId PickTransferee(const std::vector<ReplicaId>& voters) const;

  // Prefixes `payload` with the message type and this replica's ID.
  std::string Encode(char kind, std::string_view payload) const;
  // Queues a message in `round`, the output of the step worker's current event loop iteration.
  // Drops the message if the receiver's node is unknown.
  void SendTo(ReplicaId to, char kind, std::string_view payload, RoundContext* round,
              bool is_urgent = false) const;
  void SendToAll(char kind, std::string_view payload, RoundContext* round) const;

 private:
  const GroupId group_;
  const ReplicaId self_;
  const RawNode* const node_;
  const FailureDetector* const detector_;
  const LogStore* const log_;

  std::map<ReplicaId, NodeId> sender_nodes_;  // Node of each replica that sent a message.
};

}  // namespace vectron::consensus
