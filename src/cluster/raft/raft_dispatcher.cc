#include "cluster/raft/raft_dispatcher.h"

#include <utility>

namespace vectron::cluster {

void RaftDispatcher::SetReceiver(consensus::TransportReceiver* receiver) {
  MutexLock lock(mutex_);
  receiver_ = receiver;
}

void RaftDispatcher::OnStreamOpened(NodeId node) {
  MutexLock lock(mutex_);
  live_peers_.insert(node);
}

void RaftDispatcher::OnStreamBroken(NodeId node) {
  MutexLock lock(mutex_);
  if (live_peers_.erase(node) > 0 && receiver_ != nullptr) receiver_->OnPeerLost(node);
}

void RaftDispatcher::Deliver(NodeId from, std::vector<consensus::GroupMessage> messages) {
  MutexLock lock(mutex_);
  live_peers_.insert(from);
  // `messages` is empty if only a fragment of a large message has arrived. Call the receiver
  // anyway, because the fragment shows that the peer is alive.
  //
  // The receiver may send replies, on this thread and under this lock. Sending therefore must not
  // write to the socket itself, because a failed write calls OnStreamBroken.
  if (receiver_ != nullptr) receiver_->OnMessages(from, std::move(messages));
}

StatusOr<std::string> RaftDispatcher::OfferSnapshot(NodeId from, GroupId group,
                                                    const std::string& name, uint64_t bytes) {
  MutexLock lock(mutex_);
  if (receiver_ == nullptr) {
    return MakeError(Reason::kUnavailable, "this node is not accepting snapshots at the moment");
  }
  return receiver_->OnSnapshotOffered(from, group, name, bytes);
}

bool RaftDispatcher::Deliver(NodeId from, consensus::SnapshotTransfer transfer) {
  MutexLock lock(mutex_);
  if (receiver_ == nullptr) return false;
  receiver_->OnSnapshot(from, std::move(transfer));
  return true;
}

}  // namespace vectron::cluster
