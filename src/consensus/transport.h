#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "common/error.h"
#include "common/ids.h"

namespace vectron::consensus {

// What the hosts of different processes say to each other, and what a transport may do to it.
//
//   Messages   Each may be lost, come twice, late, or in another order. It is never altered,
//              and comes from the process that `from` names: the transport checks who is at the
//              other end. Raft sends again what matters, so a queue that is full drops what is
//              to be added, or all of it, and never waits. It is best to keep the order, and to
//              drop little: both only cost time.
//   Peer loss  When a connection breaks, the receiver hears of it at once, after everything
//              that had arrived through it: what that process led moves on within milliseconds.
//              Nothing of the old connection is delivered any more. A peer that only falls
//              silent is found by the host itself.
//   Snapshots  Files, of any size, beside the messages and without holding them up. Either all
//              of them arrive, each as it was, or the sender is told that they did not. An
//              attempt that failed may be followed by another of the same name; what has
//              arrived need not be sent again.

// Stands for the host itself, where a group is named.
inline constexpr GroupId kHostGroup{0};

// A message of one group, already encoded: opaque to the transport.
struct GroupMessage {
  GroupId group;
  std::string bytes;
  // Of what keeps a leader and finds one (heartbeats, votes and what answers them): must not wait
  // behind entries. May overtake other messages of its group.
  bool is_urgent = false;
};

// A snapshot on its way.
struct SnapshotTransfer {
  // Names the content: of one sender, the same name always means the same files.
  std::string name;
  // The message that goes with it.
  GroupMessage message;
  // Where the files are; there may be folders in it.
  std::string dir;
};

// What the host does with what arrives. Thread-safe, never blocks, may call Transport::Send.
class TransportReceiver {
 public:
  virtual ~TransportReceiver() = default;

  // `messages` is empty when only part of a large message has arrived.
  virtual void OnMessages(NodeId from, std::vector<GroupMessage> messages) = 0;

  // `from` begins to send a snapshot of `bytes`. Where to put its files: a path where nothing
  // is but what an earlier attempt of the same name left. Until OnSnapshot it is the
  // transport's, which deletes it when it gives the transfer up. Or why the snapshot is not
  // wanted, which the sender is told.
  virtual StatusOr<std::string> OnSnapshotOffered(NodeId from, GroupId group,
                                                  const std::string& name, uint64_t bytes) = 0;
  // All of it is in `transfer.dir`, as OnSnapshotOffered named it, and synced. The folder now
  // belongs to the receiver.
  virtual void OnSnapshot(NodeId from, SnapshotTransfer transfer) = 0;

  // The connection to `peer`'s process broke: it probably crashed.
  virtual void OnPeerLost(NodeId peer) = 0;
};

// Carries messages between processes. Thread-safe.
class Transport {
 public:
  virtual ~Transport() = default;

  // Set once, before anything is sent. Null when the receiver goes away: when this returns, no
  // call to it is running or will be made, and each snapshot's `done` is called or destroyed.
  virtual void SetReceiver(TransportReceiver* receiver) = 0;

  // All that a round of the host has for that process, in order. Never blocks.
  virtual void Send(NodeId to, std::vector<GroupMessage> messages) = 0;

  // Never blocks. `dir` stays until `done` is called, or destroyed: whether all of it arrived,
  // and OnSnapshot was called.
  virtual void SendSnapshot(NodeId to, SnapshotTransfer transfer,
                            std::function<void(Status)> done) = 0;
};

}  // namespace vectron::consensus
