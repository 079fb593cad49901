#include "consensus/testing/memory_network.h"

#include <fmt/format.h>

#include <filesystem>

namespace vectron::testing {

using consensus::GroupMessage;
using consensus::SnapshotTransfer;
using consensus::TransportReceiver;

class MemoryNetwork::NodeTransport : public consensus::Transport {
 public:
  NodeTransport(MemoryNetwork* network, NodeId node) : network_(network), node_(node) {}

  void SetReceiver(TransportReceiver* receiver) override { network_->SetReceiver(node_, receiver); }
  void Send(NodeId to, std::vector<GroupMessage> messages) override {
    network_->Send(node_, to, std::move(messages));
  }
  void SendSnapshot(NodeId to, SnapshotTransfer transfer,
                    std::function<void(Status)> done) override {
    network_->SendSnapshot(node_, to, std::move(transfer), std::move(done));
  }

 private:
  MemoryNetwork* const network_;
  const NodeId node_;
};

MemoryNetwork::MemoryNetwork(const Options& options, const Clock* clock)
    : options_(options),
      clock_(clock),
      random_(options.seed),
      loss_percent_(options.loss_percent) {}

MemoryNetwork::~MemoryNetwork() = default;

consensus::Transport* MemoryNetwork::TransportOf(NodeId node) {
  MutexLock lock(mutex_);
  auto& transport = transports_[node];
  if (transport == nullptr) transport = std::make_unique<NodeTransport>(this, node);
  return transport.get();
}

void MemoryNetwork::SetReceiver(NodeId node, TransportReceiver* receiver) {
  MutexLock delivery(delivery_mutex_);
  receivers_[node] = receiver;
  MutexLock lock(mutex_);
  if (receiver != nullptr) {
    crashed_.erase(node);
    return;
  }
  // A null receiver means that the node has stopped. Drop its outgoing snapshots (the packets that
  // have a `dir`) without running their callbacks.
  std::erase_if(queue_, [&](const auto& entry) {
    return entry.second.from == node && !entry.second.dir.empty();
  });
}

TimePoint MemoryNetwork::DueTime() {
  const int64_t spread = (options_.delay_max - options_.delay_min).count();
  const Duration extra(spread > 0 ? static_cast<int64_t>(random_.Below(spread)) : 0);
  return clock_->Now() + options_.delay_min + extra;
}

void MemoryNetwork::Send(NodeId from, NodeId to, std::vector<GroupMessage> messages) {
  MutexLock lock(mutex_);
  if (crashed_.contains(from)) return;
  for (GroupMessage& message : messages) {
    // kHostGroup marks node-to-node messages, which belong to no Raft group and are not counted.
    if (message.group != consensus::kHostGroup) ++message_count_;
    if (random_.Below(100) < static_cast<uint64_t>(loss_percent_)) continue;
    const bool is_duplicated =
        random_.Below(100) < static_cast<uint64_t>(options_.duplicate_percent);
    for (int i = 0; i < (is_duplicated ? 2 : 1); ++i) {
      queue_.emplace(std::pair(DueTime(), next_packet_++), Packet{from, to, {message}, "", "", {}});
    }
  }
}

void MemoryNetwork::SendSnapshot(NodeId from, NodeId to, SnapshotTransfer transfer,
                                 std::function<void(Status)> done) {
  MutexLock lock(mutex_);
  if (crashed_.contains(from)) return;
  ++snapshot_count_;
  queue_.emplace(
      std::pair(DueTime() + snapshot_delay_, next_packet_++),
      Packet{
          from, to, {std::move(transfer.message)}, transfer.dir, transfer.name, std::move(done)});
}

// A packet without messages tells the receiver that part of a large message has arrived.
void MemoryNetwork::SignalPartialMessage(NodeId from, NodeId to) {
  MutexLock lock(mutex_);
  queue_.emplace(std::pair(DueTime(), next_packet_++), Packet{from, to, {}, "", "", {}});
}

bool MemoryNetwork::DeliverDuePackets() {
  std::vector<Packet> due;
  {
    MutexLock lock(mutex_);
    const TimePoint now = clock_->Now();
    while (!queue_.empty() && queue_.begin()->first.first <= now) {
      auto next = queue_.extract(queue_.begin());
      if (held_nodes_.contains(next.mapped().to)) {
        next.key().first = now + std::chrono::milliseconds(5);
        queue_.insert(std::move(next));
      } else {
        due.push_back(std::move(next.mapped()));
      }
    }
  }
  for (Packet& packet : due) Deliver(std::move(packet));
  return !due.empty();
}

bool MemoryNetwork::IsCut(NodeId from, NodeId to) const {
  return isolated_.contains(from) || isolated_.contains(to) || cut_links_.contains({from, to});
}

void MemoryNetwork::Deliver(Packet packet) {
  MutexLock delivery(delivery_mutex_);
  bool cut = receivers_[packet.to] == nullptr;
  bool is_response_lost = false;  // Applies to snapshots only.
  {
    MutexLock lock(mutex_);
    cut = cut || IsCut(packet.from, packet.to);
    // A snapshot transfer needs both directions.
    if (!packet.dir.empty()) {
      cut = cut || IsCut(packet.to, packet.from);
      is_response_lost =
          drop_snapshot_responses_ || random_.Below(100) < static_cast<uint64_t>(loss_percent_);
    }
    if (!cut) {
      for (const GroupMessage& message : packet.messages) {
        trace_hash_ = (trace_hash_ ^ std::hash<std::string>{}(message.bytes) ^ packet.from.value() ^
                       packet.to.value() << 8) *
                      0x9e3779b97f4a7c15u;
      }
    }
  }
  if (!packet.dir.empty()) {
    const auto done = std::move(packet.done);
    const Status partition_error = MakeError(Reason::kUnavailable, "the network is partitioned");
    const Status delivery_status = cut ? partition_error : DeliverSnapshot(&packet);
    done(is_response_lost ? partition_error : delivery_status);
  } else if (!cut) {
    receivers_[packet.to]->OnMessages(packet.from, std::move(packet.messages));
  }
}

Status MemoryNetwork::DeliverSnapshot(Packet* packet) {
  TransportReceiver* const receiver = receivers_[packet->to];
  VECTRON_ASSIGN_OR_RETURN(
      const std::string dir,
      receiver->OnSnapshotOffered(packet->from, packet->messages[0].group, packet->name, 0));
  std::error_code error;
  std::filesystem::remove_all(dir, error);
  std::filesystem::copy(packet->dir, dir, std::filesystem::copy_options::recursive, error);
  if (error) return Internal(error.message());
  receiver->OnSnapshot(packet->from, {packet->name, std::move(packet->messages[0]), dir});
  return OkStatus();
}

TimePoint MemoryNetwork::NextDelivery() const {
  MutexLock lock(mutex_);
  return queue_.empty() ? TimePoint::max() : queue_.begin()->first.first;
}

void MemoryNetwork::SetLinkCut(NodeId from, NodeId to, bool cut) {
  MutexLock lock(mutex_);
  if (cut) {
    cut_links_.emplace(from, to);
  } else {
    cut_links_.erase({from, to});
  }
}

void MemoryNetwork::SetDeliveryPaused(NodeId node, bool held) {
  MutexLock lock(mutex_);
  if (held) {
    held_nodes_.insert(node);
  } else {
    held_nodes_.erase(node);
  }
}

void MemoryNetwork::Heal() {
  MutexLock lock(mutex_);
  held_nodes_.clear();
  isolated_.clear();
  cut_links_.clear();
  loss_percent_ = 0;
  drop_snapshot_responses_ = false;
}

void MemoryNetwork::Isolate(NodeId node, bool isolated) {
  MutexLock lock(mutex_);
  if (isolated) {
    isolated_.insert(node);
  } else {
    isolated_.erase(node);
  }
}

void MemoryNetwork::SetLoss(int percent) {
  MutexLock lock(mutex_);
  loss_percent_ = percent;
}

void MemoryNetwork::SetSnapshotDelay(Duration delay) {
  MutexLock lock(mutex_);
  snapshot_delay_ = delay;
}

void MemoryNetwork::DropSnapshotResponses(bool drop) {
  MutexLock lock(mutex_);
  drop_snapshot_responses_ = drop;
}

void MemoryNetwork::Crash(NodeId node) {
  std::vector<std::function<void(Status)>> aborted_transfers;
  {
    MutexLock lock(mutex_);
    crashed_.insert(node);
    for (auto it = queue_.begin(); it != queue_.end();) {
      if (it->second.from != node && it->second.to != node) {
        ++it;
        continue;
      }
      if (it->second.done && it->second.from != node)
        aborted_transfers.push_back(std::move(it->second.done));
      it = queue_.erase(it);
    }
  }
  for (const auto& done : aborted_transfers)
    done(MakeError(Reason::kUnavailable, "the peer crashed"));
  MutexLock delivery(delivery_mutex_);
  for (const auto& [peer, receiver] : receivers_) {
    if (peer != node && receiver != nullptr) receiver->OnPeerLost(node);
  }
}

uint64_t MemoryNetwork::message_count() const {
  MutexLock lock(mutex_);
  return message_count_;
}

uint64_t MemoryNetwork::snapshot_count() const {
  MutexLock lock(mutex_);
  return snapshot_count_;
}

uint64_t MemoryNetwork::trace_hash() const {
  MutexLock lock(mutex_);
  return trace_hash_;
}

}  // namespace vectron::testing
