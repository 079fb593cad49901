#pragma once

#include <absl/container/flat_hash_set.h>

#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "consensus/transport.h"

namespace vectron::cluster {

// Passes incoming Raft messages and snapshots to the receiver (this node's consensus::Host), and
// tells the receiver when the connection to a peer is lost. Thread-safe.
class RaftDispatcher {
 public:
  // See consensus::Transport.
  void SetReceiver(consensus::TransportReceiver* receiver);

  // Called when a stream from or to `node` is established.
  void OnStreamOpened(NodeId node);
  // Called when a stream from or to `node` breaks. A crash breaks all of a node's streams, but the
  // receiver needs to be told only once. Further calls for `node` are therefore ignored until a new
  // stream is established or a message arrives from that node.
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
