#include "cluster/peer/map_exchange.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string_view>
#include <utility>

#include "cluster/peer/convert_placement.h"

namespace vectron::cluster {
namespace {

constexpr size_t kPeersPerMapPoll = 3;
constexpr std::chrono::seconds kMapPollTimeout{2};
constexpr std::string_view kGetNewerMethod = "/vectron.peer.MapExchange/GetNewer";

}  // namespace

MapExchange::MapExchange(PeerChannels* channels, const PeerDirectory* directory,
                         PlacementClient* placement, const std::vector<std::string>& seeds)
    : PeerUnaryService("vectron.peer.MapExchange"),
      channels_(*channels),
      directory_(*directory),
      placement_(*placement) {
  for (const std::string& address : seeds) {
    auto channel = channels_.NewChannel(address, {.must_be_member = true});
    if (channel.ok()) seeds_.push_back(*std::move(channel));
  }
  AddUnaryMethod<uint64_t, ClusterMapPtr>(
      "GetNewer", [this](PeerUnaryCall<uint64_t, ClusterMapPtr>* call, uint64_t known_version) {
        const ClusterMapPtr map = placement_.Map();
        // Compare the caller's cluster id with this node's own, not with the id in the cluster map.
        // A cluster that was started from copies of another cluster's data directories gives its
        // nodes a new cluster id, but its map still contains the original id.
        const bool is_other_cluster = call->cluster_id() != channels_.identity().Self().cluster_id;
        if (map == nullptr || map->version <= known_version || is_other_cluster) {
          return call->Finish(MakeError(Reason::kUnavailable, "this node has no newer map"));
        }
        call->Finish(map);
      });
}

ClusterMapPtr MapExchange::Poll() {
  ClusterMapPtr current_map = placement_.Map();
  std::vector<std::shared_ptr<net::ClientChannel>> peers = seeds_;
  const StoreId self = channels_.identity().Self().store;
  for (const NodeInfo& info : directory_.All()) {
    if (info.store == self) continue;
    if (auto channel = channels_.ChannelToNode(info); channel.ok())
      peers.push_back(*std::move(channel));
  }
  const uint64_t known_version = current_map == nullptr ? 0 : current_map->version;
  const size_t count =
      current_map == nullptr ? peers.size() : std::min(kPeersPerMapPoll, peers.size());
  for (size_t i = 0; i < count; ++i) {
    Callback<ClusterMapPtr> on_map_received = [this](const StatusOr<ClusterMapPtr>& map) {
      if (map.ok() && *map != nullptr) placement_.UpdateMap(*map);
    };
    channels_.Call(peers[next_peer_++ % peers.size()].get(),
                   {.method = kGetNewerMethod, .deadline = channels_.Now() + kMapPollTimeout},
                   known_version, std::move(on_map_received));
  }
  return current_map;
}

void FetchNewerMap(PeerChannels* channels, const NodeInfo& node, uint64_t known_version,
                   Deadline deadline, Callback<ClusterMapPtr> done) {
  const auto channel = channels->NewChannel(node.addresses.internal, {.store = node.store});
  if (!channel.ok()) return done(channel.status());
  channels->Call(channel->get(), {.method = kGetNewerMethod, .deadline = deadline}, known_version,
                 std::move(done));
}

}  // namespace vectron::cluster
