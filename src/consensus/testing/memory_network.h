#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/random.h"
#include "consensus/transport.h"

namespace vectron::testing {

// In-process network with fault injection. Only DeliverDuePackets delivers messages, so a
// single-threaded run is reproducible from its seed. Thread-safe.
class MemoryNetwork {
 public:
  struct Options {
    uint64_t seed = 1;
    int loss_percent = 0;
    int duplicate_percent = 0;
    Duration delay_min = std::chrono::milliseconds(1);
    Duration delay_max = std::chrono::milliseconds(1);  // Varying delays reorder messages.
  };

  MemoryNetwork(const Options& options, const Clock* clock);
  ~MemoryNetwork();

  // Returns the transport of `node`, which lives as long as the network.
  consensus::Transport* TransportOf(NodeId node);

  // Delivers all packets that are due. Returns false if there were none.
  bool DeliverDuePackets();

  // Tells `to` that part of a large message from `from` has arrived. Delivers no message.
  void SignalPartialMessage(NodeId from, NodeId to);

  // Partitions `node` from all other nodes.
  void Isolate(NodeId node, bool isolated);
  // Drops traffic from `from` to `to`, but not in the reverse direction.
  void SetLinkCut(NodeId from, NodeId to, bool cut);
  // Queues traffic to `node` instead of delivering it.
  void SetDeliveryPaused(NodeId node, bool held);
  // Undoes Isolate, SetLinkCut, SetDeliveryPaused and DropSnapshotResponses, and turns off packet
  // loss.
  void Heal();
  void SetLoss(int percent);
  // Makes the transfers of snapshots that begin from now on take this much longer.
  void SetSnapshotDelay(Duration delay);
  // Delivers snapshots but reports failure to their senders.
  void DropSnapshotResponses(bool drop);
  // Simulates a crash of `node`. Drops its packets in both directions and breaks its peers'
  // connections to it.
  void Crash(NodeId node);

  // Returns the time at which the next packet is due.
  TimePoint NextDelivery() const;

  // Counts only messages that belong to a Raft group. Excludes messages about a node as a whole,
  // which use the reserved group id kHostGroup.
  uint64_t message_count() const;
  uint64_t snapshot_count() const;
  // Hash of all delivered messages in order. Identical runs have the same hash.
  uint64_t trace_hash() const;

 private:
  class NodeTransport;
  struct Packet {
    NodeId from;
    NodeId to;
    std::vector<consensus::GroupMessage> messages;
    // The remaining fields are set only for a snapshot. See consensus::SnapshotTransfer.
    std::string dir;
    std::string name;
    std::function<void(Status)> done;
  };

  void Send(NodeId from, NodeId to, std::vector<consensus::GroupMessage> messages);
  void SendSnapshot(NodeId from, NodeId to, consensus::SnapshotTransfer transfer,
                    std::function<void(Status)> done);
  void SetReceiver(NodeId node, consensus::TransportReceiver* receiver);
  void Deliver(Packet packet);
  Status DeliverSnapshot(Packet* packet) ABSL_EXCLUSIVE_LOCKS_REQUIRED(delivery_mutex_);
  bool IsCut(NodeId from, NodeId to) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  TimePoint DueTime() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Options options_;
  const Clock* const clock_;

  // Held during calls to a receiver, so that the receiver is not unregistered during a call.
  Mutex delivery_mutex_;
  std::map<NodeId, consensus::TransportReceiver*> receivers_ ABSL_GUARDED_BY(delivery_mutex_);

  mutable Mutex mutex_;
  std::map<NodeId, std::unique_ptr<NodeTransport>> transports_ ABSL_GUARDED_BY(mutex_);
  std::multimap<std::pair<TimePoint, uint64_t>, Packet> queue_ ABSL_GUARDED_BY(mutex_);
  std::set<NodeId> isolated_ ABSL_GUARDED_BY(mutex_);
  std::set<std::pair<NodeId, NodeId>> cut_links_ ABSL_GUARDED_BY(mutex_);
  std::set<NodeId> held_nodes_ ABSL_GUARDED_BY(mutex_);
  std::set<NodeId> crashed_ ABSL_GUARDED_BY(mutex_);
  Random random_ ABSL_GUARDED_BY(mutex_);
  int loss_percent_ ABSL_GUARDED_BY(mutex_);
  Duration snapshot_delay_ ABSL_GUARDED_BY(mutex_){};
  bool drop_snapshot_responses_ ABSL_GUARDED_BY(mutex_) = false;
  uint64_t next_packet_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t message_count_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t snapshot_count_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t trace_hash_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::testing
