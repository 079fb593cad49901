#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"

namespace vectron::consensus {

// The interface between hosts on different nodes. A host (consensus/host.h) runs all Raft groups of
// one node. A transport provides these guarantees:
//
// - Messages may be lost, duplicated, delayed or reordered. This affects only performance, because
//   Raft retransmits. Messages are never altered, and the transport verifies their sender.
// - Sending never blocks. If a send queue is full, the transport drops either the new messages or
//   all queued messages.
// - When a connection breaks, the transport delivers the messages already received on it and then
//   immediately calls OnPeerLost, so that leadership can fail over within milliseconds. Nothing
//   from that connection is delivered afterwards. The host, not the transport, detects peers that
//   hang without disconnecting.
// - A snapshot is a set of files of any size. Its transfer does not delay messages. Either all
//   files arrive intact or the sender gets an error. A failed transfer may be retried with the same
//   SnapshotTransfer::name, and data that already arrived need not be resent.

// Pseudo group ID for messages addressed to the host itself.
inline constexpr GroupId kHostGroup{0};

// An encoded message for one group, opaque to the transport.
struct GroupMessage {
  GroupId group;
  std::string bytes;
  // Set for heartbeats, votes and their responses, which must not queue behind log entries.
  // High-priority messages may overtake other messages of the same group.
  bool is_high_priority = false;
};

// A snapshot in flight.
struct SnapshotTransfer {
  // Identifies the content. For a given sender, the same name always means the same files.
  std::string name;
  // The Raft message that accompanies the files.
  GroupMessage message;
  // Directory that contains the files. It may have subdirectories.
  std::string dir;
};

// Handles incoming traffic. Implementations are thread-safe, never block, and may call
// Transport::Send.
class TransportReceiver {
 public:
  virtual ~TransportReceiver() = default;

  // Delivers messages from node `from`. Also called with empty `messages` whenever part of a large
  // message has arrived, which shows that the sender is alive.
  virtual void OnMessages(NodeId from, std::vector<GroupMessage> messages) = 0;

  // Called when `from` starts sending a snapshot of size `bytes`. Returns the directory for its
  // files, which contains at most the leftovers of an earlier attempt with the same name. The
  // transport owns the directory until it calls OnSnapshot, and deletes the directory if the
  // transfer is abandoned. To reject the snapshot, return an error, which the sender receives.
  virtual StatusOr<std::string> OnSnapshotOffered(NodeId from, GroupId group,
                                                  const std::string& name, uint64_t bytes) = 0;
  // Called when all files are synced in `transfer.dir`, the path returned by OnSnapshotOffered.
  // Ownership of the directory passes to the receiver.
  virtual void OnSnapshot(NodeId from, SnapshotTransfer transfer) = 0;

  // Called when the connection to `peer` breaks, which usually means that the peer crashed.
  virtual void OnPeerLost(NodeId peer) = 0;
};

// Carries Raft messages and snapshots between nodes. Thread-safe.
class Transport {
 public:
  virtual ~Transport() = default;

  // Call once before sending anything, and again with null before the receiver is destroyed. When
  // the second call returns, no call to the receiver is running or will start, and the `done`
  // callback of every snapshot has been called or destroyed.
  virtual void SetReceiver(TransportReceiver* receiver) = 0;

  // Sends a batch of messages to node `to`, in order. Never blocks.
  virtual void Send(NodeId to, std::vector<GroupMessage> messages) = 0;

  // Sends a snapshot. Never blocks. `transfer.dir` must exist until `done` is called or destroyed.
  // `done` receives OK if all files arrived and OnSnapshot was called. Until then, the same
  // snapshot must not be sent to `to` again.
  virtual void SendSnapshot(NodeId to, SnapshotTransfer transfer,
                            std::function<void(Status)> done) = 0;
};

}  // namespace vectron::consensus
