#pragma once

#include <absl/container/flat_hash_set.h>

#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "consensus/transport.h"

namespace vectron::cluster {

// Passes incoming Raft messages and snapshots to this node's consensus::Host, and reports lost
// peers to it. Thread-safe.
class RaftDispatcher {
 public:
  // See consensus::Transport.
  void SetReceiver(consensus::TransportReceiver* receiver);

  // Called when a stream from or to `node` is established.
  void OnStreamOpened(NodeId node);
  // Called when a stream from or to `node` breaks. A crash breaks all of a node's streams, so only
  // the first break is reported as a lost peer. The node can be reported again after a stream has
  // been opened or a message has arrived from it.
  void OnStreamBroken(NodeId node);

  void Deliver(NodeId from, std::vector<consensus::GroupMessage> messages);
  // See consensus::TransportReceiver::OnSnapshotOffered. Returns UNAVAILABLE if no receiver is set.
  StatusOr<std::string> OfferSnapshot(NodeId from, GroupId group, const std::string& name,
                                      uint64_t bytes);
  // Returns false if no receiver is set.
  bool Deliver(NodeId from, consensus::SnapshotTransfer transfer);

 private:
  // Held during calls to the receiver, which must not block.
  Mutex mutex_;
  consensus::TransportReceiver* receiver_ ABSL_GUARDED_BY(mutex_) = nullptr;
  absl::flat_hash_set<NodeId> live_peers_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::cluster
