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
// Tells the receiver that it was removed from the group. The payload is the log index of the last
// membership change that the sender knows of.
inline constexpr char kRemovedMessage = 4;
// The sender is stopping. If it is the leader, the followers must elect a new one.
inline constexpr char kStoppingMessage = 5;

// One replica's view of the other replicas of its group: which nodes host them, whether they are
// reachable and caught up, and how to send messages to them.
//
// A replica's node is looked up in the group's Raft membership. If the replica is not listed there,
// the node that its last message came from is used. This lets a joining replica, which does not
// know the membership yet, respond to the leader.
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
  // Returns true if replication to `follower` is paused because it lags and is low on memory.
  bool IsCatchUpPaused(ReplicaId follower) const;
  // `voters` is a proposed voter set. Returns true if a majority of it is reachable and all of its
  // members that are not voters yet have caught up with the log.
  bool HaveCaughtUp(const std::vector<ReplicaId>& voters) const;
  // Returns the best replica to transfer leadership to, or 0 if there is none. The replica must be
  // both a current voter and in `voters`.
  ReplicaId PickTransferee(const std::vector<ReplicaId>& voters) const;

  // Prefixes `payload` with the message type and this replica's ID.
  std::string Encode(char kind, std::string_view payload) const;
  // Queues a message in `round`, which collects the output of one iteration of the Raft event loop.
  // Drops the message if the receiver's node is unknown.
  void SendTo(ReplicaId to, char kind, std::string_view payload, RoundContext* round,
              bool is_high_priority = false) const;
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
