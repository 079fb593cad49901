#include "server/membership/placement_recovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <future>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "base/logging.h"
#include "base/runtime.h"
#include "base/sync_call.h"
#include "cluster/peer/hello.h"
#include "cluster/peer/map_exchange.h"
#include "placement/recovery.h"
#include "server/membership/cached_map.h"

namespace vectron::server {
namespace {

constexpr std::chrono::seconds kStartupPollTimeout{1};
constexpr std::chrono::seconds kPeerCallTimeout{2};
constexpr std::chrono::milliseconds kCollectMapsRetryDelay{200};
// Time limit for collecting the other nodes' cluster maps. A node that has just started first tries
// to reach the placement driver, and only then serves its cached map. This limit allows for that.
constexpr std::chrono::seconds kCollectMapsTimeout{15};

// Invokes call(node, deadline, done) for all nodes in parallel, and returns the successful
// responses.
template <typename Response, typename Call>
std::map<NodeId, Response> CallNodes(const Clock& clock,
                                     const std::vector<cluster::NodeInfo>& nodes, Duration timeout,
                                     Call call) {
  const Deadline deadline = clock.Now() + timeout;
  std::map<NodeId, std::future<StatusOr<Response>>> pending;
  for (const cluster::NodeInfo& node : nodes) {
    const auto promise = std::make_shared<std::promise<StatusOr<Response>>>();
    pending[node.node] = promise->get_future();
    call(node, deadline,
         [promise](StatusOr<Response> response) { promise->set_value(std::move(response)); });
  }
  std::map<NodeId, Response> responses;
  for (auto& [node, future] : pending) {
    if (future.wait_for(deadline - clock.Now()) != std::future_status::ready) continue;
    StatusOr<Response> response = future.get();
    if (response.ok()) responses.emplace(node, *std::move(response));
  }
  return responses;
}

std::map<NodeId, cluster::ClusterMapPtr> FetchMaps(const std::vector<cluster::NodeInfo>& nodes,
                                                   uint64_t known_version, Duration timeout,
                                                   cluster::PeerChannels* channels) {
  return CallNodes<cluster::ClusterMapPtr>(
      channels->runtime(), nodes, timeout,
      [&](const cluster::NodeInfo& node, Deadline deadline, auto done) {
        cluster::FetchNewerMap(channels, node, known_version, deadline, std::move(done));
      });
}

void UpdateNewestMap(const cluster::ClusterMapPtr& map, const Identity& identity,
                     cluster::ClusterMapPtr* newest_map) {
  if (map == nullptr || map->cluster_id != OriginalClusterId(identity.cluster_id)) return;
  if (*newest_map == nullptr || map->version > (*newest_map)->version) *newest_map = map;
}

bool IsMarkedRemoved(const cluster::ClusterMap& map, NodeId node) {
  return std::any_of(map.nodes.begin(), map.nodes.end(), [node](const cluster::NodeInfo& info) {
    return info.node == node && info.state == cluster::NodeState::kRemoved;
  });
}

bool AreLostNodesRemoved(const placement::RecoveryInput& input) {
  return std::all_of(input.lost.begin(), input.lost.end(),
                     [&](NodeId node) { return IsMarkedRemoved(*input.newest_map, node); });
}

// A recovering node does not serve its cluster map. If two nodes attempt recovery at the same time,
// neither gets the other's map, so both recoveries are rejected.
void CollectPeerMaps(const Identity& identity, cluster::PeerChannels* channels,
                     placement::RecoveryInput* input) {
  const Deadline deadline = channels->Now() + kCollectMapsTimeout;
  while (!AreLostNodesRemoved(*input) && channels->Now() < deadline) {
    const std::vector<cluster::NodeInfo> nodes = placement::NodesWithoutResponse(*input);
    if (nodes.empty()) return;
    const auto maps = FetchMaps(nodes, 0, kPeerCallTimeout, channels);
    for (const auto& [node, map] : maps) {
      input->responded.insert(node);
      UpdateNewestMap(map, identity, &input->newest_map);
    }
    if (maps.empty()) channels->runtime().SleepFor(kCollectMapsRetryDelay);
  }
}

void ProbeLostNodes(cluster::PeerChannels* channels, placement::RecoveryInput* input) {
  std::vector<cluster::NodeInfo> nodes = input->newest_map->nodes;
  std::erase_if(nodes, [&](const auto& info) { return !input->lost.contains(info.node); });
  const auto hellos = CallNodes<cluster::ProcessHello>(
      channels->runtime(), nodes, kPeerCallTimeout,
      [&](const cluster::NodeInfo& node, Deadline deadline, auto done) {
        cluster::FetchHello(channels, node.addresses.internal, deadline, std::move(done),
                            {.store = node.store});
      });
  for (const auto& [node, hello] : hellos) input->running.insert(node);
}

// Returns INVALID_ARGUMENT if the placement group (the Raft group that stores the cluster map)
// still responds to GetMap. Other nodes relay the call, so this check works even if this node
// cannot reach the group directly.
Status CheckPlacementIsDown(const Clock& clock, cluster::PlacementApi* api) {
  const auto map = SyncCall<cluster::ClusterMapPtr>(
      [&](auto done) { api->GetMap(clock.Now() + kPeerCallTimeout, std::move(done)); });
  if (!map.ok()) return OkStatus();
  return InvalidArgument("the placement group has a quorum: there is nothing to recover");
}

// Returns this node's replica id in the placement group according to the Raft log, or 0 if none.
ReplicaId PlacementReplicaInLog(const consensus::Host& host) {
  for (const consensus::LocalReplica& replica : host.LocalReplicas()) {
    if (replica.group == kPlacementGroup) return replica.self;
  }
  return ReplicaId();
}

Status RecordPlacementReplica(const std::string& data_dir, ReplicaId replica, Identity* identity) {
  identity->placement_replica = replica;
  return SaveIdentity(data_dir, *identity);
}

// Fills in the input fields that come from the local data directory.
Status ReadLocalRecoveryInput(const std::string& data_dir,
                              const cluster::ClusterMapPtr& checkpointed, const Identity& identity,
                              placement::RecoveryInput* input) {
  input->survivor = {identity.placement_replica, identity.node};
  if (checkpointed != nullptr) input->checkpoint_version = checkpointed->version;
  UpdateNewestMap(checkpointed, identity, &input->newest_map);
  UpdateNewestMap(LoadCachedMap(data_dir), identity, &input->newest_map);
  if (input->newest_map != nullptr) return OkStatus();
  return InvalidArgument(
      "this node has saved no cluster map: start it without --recover-placement, stop it with "
      "SIGTERM, and try again");
}

}  // namespace

Status MaybeRecoverPlacement(const ServeConfig& config, placement::PlacementOptions options,
                             const placement::PlacementEnvironment& environment,
                             PeerNetwork* network, Identity* identity) {
  if (config.recover_placement == 0) return OkStatus();
  if (NodeId(static_cast<uint64_t>(config.recover_placement)) != identity->node) {
    VECTRON_LOG_WARN("ignoring --recover-placement {}: this is node {}", config.recover_placement,
                     identity->node.value());
    return OkStatus();
  }
  const ReplicaId replica_in_log = PlacementReplicaInLog(*environment.host);
  // Recovery assigns a new replica id, first in the Raft log and then in the identity file. If the
  // two ids differ, an earlier recovery was interrupted.
  const bool was_interrupted = replica_in_log != identity->placement_replica;
  cluster::ClusterMapPtr checkpointed;
  if (replica_in_log != ReplicaId()) {
    VECTRON_ASSIGN_OR_RETURN(checkpointed, placement::LoadCheckpointedMap(options.dir));
    const std::vector<cluster::ShardReplica> only_self = {{replica_in_log, identity->node}};
    if (was_interrupted && checkpointed->placement.replicas == only_self) {
      return RecordPlacementReplica(config.data_dir, replica_in_log, identity);
    }
  }
  placement::RecoveryInput input;
  input.lost.insert(config.lost_nodes.begin(), config.lost_nodes.end());
  VECTRON_RETURN_IF_ERROR(ReadLocalRecoveryInput(config.data_dir, checkpointed, *identity, &input));
  CollectPeerMaps(*identity, network->channels(), &input);
  if (AreLostNodesRemoved(input)) {
    VECTRON_LOG_WARN("ignoring --recover-placement: the lost nodes have already been removed");
    return OkStatus();
  }
  ProbeLostNodes(network->channels(), &input);
  VECTRON_ASSIGN_OR_RETURN(placement::Command command, placement::PlanRecovery(input));
  if (replica_in_log == ReplicaId() && identity->placement_replica != ReplicaId())
    return InvalidArgument("this node has no Raft log for the placement group");
  VECTRON_RETURN_IF_ERROR(CheckPlacementIsDown(*environment.runtime, network->placement()));
  const std::string description = placement::DescribeRecovery(input);
  if (!config.accept_data_loss) {
    return InvalidArgument(
        fmt::format("nothing was changed. With --accept-data-loss, {}", description));
  }
  VECTRON_LOG_WARN("unsafe recovery: {}", description);
  placement::pb::Replica* const member = command.mutable_recover_placement()->mutable_member();
  if (was_interrupted) member->set_replica(replica_in_log.value());
  options.node = identity->node;
  options.self = identity->placement_replica;
  VECTRON_RETURN_IF_ERROR(placement::CommitRecovery(command, options, environment));
  return RecordPlacementReplica(config.data_dir, ReplicaId(member->replica()), identity);
}

cluster::ClusterMapPtr FetchNewestMap(const Identity& identity, cluster::ClusterMapPtr known,
                                      cluster::PeerChannels* channels) {
  std::vector<cluster::NodeInfo> nodes = NodesOf(identity.known_nodes());
  std::erase_if(nodes, [&](const cluster::NodeInfo& info) { return info.node == identity.node; });
  const uint64_t version = known == nullptr ? 0 : known->version;
  for (const auto& [node, map] : FetchMaps(nodes, version, kStartupPollTimeout, channels)) {
    UpdateNewestMap(map, identity, &known);
  }
  return known;
}

Status CheckNotRemoved(const Identity& identity, const cluster::ClusterMapPtr& map) {
  if (map == nullptr || map->cluster_id != OriginalClusterId(identity.cluster_id) ||
      !IsMarkedRemoved(*map, identity.node)) {
    return OkStatus();
  }
  return InvalidArgument(
      fmt::format("node {} was permanently removed from this cluster; start it with an empty data "
                  "directory to join as a new node",
                  identity.node.value()));
}

}  // namespace vectron::server
