#include "cluster/raft/handshake.h"

#include <fmt/format.h>

namespace vectron::cluster {
namespace {

constexpr std::chrono::minutes kLogRepeatInterval{1};

// The store id identifies the node's data directory.
std::string NameOf(const PeerId& id) {
  return fmt::format("node {} (store {:016x})", id.node.value(), id.store.value());
}

}  // namespace

StreamHello MakeStreamHello(const NodeInfo& peer, const LocalNodeIdentity& self) {
  return {.versions = self.versions,
          .cluster_id = self.cluster_id,
          .from = self.id,
          .to = {peer.node, peer.store},
          .address = self.address};
}

Status CheckHello(const StreamHello& hello, const LocalNodeIdentity& self,
                  const PeerDirectory& directory) {
  const std::string caller = NameOf(hello.from);
  const std::string local_name = NameOf(self.id);
  VECTRON_RETURN_IF_ERROR(
      CheckVersionRangesOverlap(caller, hello.versions, local_name, self.versions));
  if (hello.cluster_id != self.cluster_id) {
    return InvalidArgument(fmt::format(
        "cluster id mismatch: {} belongs to cluster '{}', but {} belongs to cluster '{}'", caller,
        hello.cluster_id, local_name, self.cluster_id));
  }
  VECTRON_RETURN_IF_ERROR(
      CheckClusterVersionSupported(caller, hello.versions, directory.cluster_version()));
  if (hello.to != self.id) {
    return InvalidArgument(fmt::format(
        "node or store id mismatch: {} tried to connect to {}, but that address belongs to {}",
        caller, NameOf(hello.to), local_name));
  }
  if (hello.from.node == NodeId() || hello.from.node == self.id.node) {
    return InvalidArgument(
        fmt::format("{} connected to {} with an invalid or duplicate node id", caller, local_name));
  }
  if (hello.address.size() > kAddressBytesMax) {
    return InvalidArgument(fmt::format("{} advertises an address of {} bytes, the limit is {}",
                                       caller, hello.address.size(), kAddressBytesMax));
  }
  // Accept an unknown node, because this node's copy of the cluster map may be out of date.
  const std::optional<NodeInfo> known_node = directory.Find(hello.from.node);
  if (!known_node.has_value()) return OkStatus();
  if (known_node->store != hello.from.store) {
    return InvalidArgument(
        fmt::format("store id mismatch: {} is registered as {}; its data directory was wiped or "
                    "replaced, or two nodes use the same id",
                    caller, NameOf({known_node->node, known_node->store})));
  }
  if (known_node->state == NodeState::kRemoved) {
    return InvalidArgument(fmt::format("{} cannot connect to {}: it was removed from the cluster",
                                       caller, local_name));
  }
  return OkStatus();
}

bool IsRejection(const Status& status) {
  const Reason reason = ReasonOf(status);
  return reason == Reason::kInvalidArgument || reason == Reason::kIncompatibleFormat;
}

bool LogThrottle::ShouldLog(const Status& status, TimePoint now) {
  if (status == last_ && now - logged_at_ < kLogRepeatInterval) return false;
  last_ = status;
  logged_at_ = now;
  return true;
}

}  // namespace vectron::cluster
