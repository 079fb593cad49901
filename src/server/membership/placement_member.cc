#include "server/membership/placement_member.h"

#include <algorithm>
#include <utility>

#include "base/logging.h"
#include "server/membership/cluster_joiner.h"

// Starts and stops this node's member of the placement group: the Raft group that runs the
// placement driver and stores the cluster map (the cluster's metadata).

namespace vectron::server {

PlacementMember::PlacementMember(Options options, const Environment& environment, Identity identity)
    : options_(std::move(options)), environment_(environment), identity_(std::move(identity)) {}

PlacementMember::~PlacementMember() { Stop(); }

Status PlacementMember::Start() {
  const std::vector<Peer>& initial_members = identity_.initial_members;
  if (!identity_.is_bootstrapped) {
    const size_t member_count = placement::InitialPlacementSize(NodesOf(initial_members));
    for (size_t i = 0; i < member_count; ++i) {
      if (initial_members[i].node == identity_.node) identity_.placement_replica = ReplicaId(i + 1);
    }
  }
  if (identity_.placement_replica != ReplicaId()) {
    VECTRON_RETURN_IF_ERROR(StartMember(identity_.placement_replica, NodesOf(initial_members)));
  }
  if (!identity_.is_bootstrapped) {
    // Set only after the member has started. After a crash before this point, bootstrap runs again.
    // That is safe: the member resumes from its Raft log if one exists, and otherwise starts empty.
    identity_.is_bootstrapped = true;
    VECTRON_RETURN_IF_ERROR(SaveIdentity(options_.data_dir, identity_));
  }
  thread_ = std::make_unique<Thread>("placement-map", ThreadPriority::kNormal, [this] { Run(); });
  return OkStatus();
}

void PlacementMember::Stop() {
  {
    MutexLock lock(mutex_);
    is_stopped_ = true;
    changed_.NotifyAll();
  }
  if (thread_ != nullptr) thread_->Join();
  thread_.reset();
  StopMember();
}

void PlacementMember::OnClusterMapChange(cluster::ClusterMapPtr map) {
  MutexLock lock(mutex_);
  pending_map_ = std::move(map);
  changed_.NotifyAll();
}

std::vector<cluster::Tombstone> PlacementMember::DestroyedReplicas() const {
  MutexLock lock(mutex_);
  return destroyed_;
}

Status PlacementMember::StartMember(ReplicaId replica,
                                    std::vector<cluster::NodeInfo> initial_members) {
  placement::PlacementOptions options = options_.placement;
  options.node = identity_.node;
  options.self = replica;
  options.cluster_id = OriginalClusterId(identity_.cluster_id);
  options.initial_members = std::move(initial_members);
  VECTRON_ASSIGN_OR_RETURN(member_, placement::Placement::Start(options, environment_.placement));
  environment_.client->SetLocalMember(identity_.node, member_.get());
  if (environment_.server != nullptr) environment_.server->placement().Attach(member_.get());
  return OkStatus();
}

void PlacementMember::StopMember() {
  if (member_ == nullptr) return;
  environment_.client->SetLocalMember(identity_.node, nullptr);
  if (environment_.server != nullptr) environment_.server->placement().Attach(nullptr);
  member_->Stop();
  member_.reset();
}

void PlacementMember::Run() {
  for (;;) {
    cluster::ClusterMapPtr map;
    {
      MutexLock lock(mutex_);
      while (!is_stopped_ && pending_map_ == nullptr) changed_.Wait(mutex_);
      if (is_stopped_) return;
      map.swap(pending_map_);
    }
    ApplyMap(*map);
    RecordNodes(*map);
  }
}

void PlacementMember::ApplyMap(const cluster::ClusterMap& map) {
  std::vector<cluster::Tombstone> destroyed_replicas;
  for (const cluster::Tombstone& tombstone : map.tombstones) {
    if (tombstone.group != kPlacementGroup || tombstone.node != identity_.node) continue;
    if (tombstone.replica == identity_.placement_replica) Leave(tombstone);
    if (identity_.placement_replica != tombstone.replica) destroyed_replicas.push_back(tombstone);
  }
  {
    MutexLock lock(mutex_);
    destroyed_ = std::move(destroyed_replicas);
  }
  if (identity_.placement_replica != ReplicaId()) return;
  for (const cluster::ShardReplica& replica : map.placement.replicas) {
    if (replica.node != identity_.node || replica.state != cluster::ReplicaState::kJoining)
      continue;
    VECTRON_LOG_INFO("this node is joining the placement group");
    identity_.placement_replica = replica.replica;
    Status started = SaveIdentity(options_.data_dir, identity_);
    if (started.ok()) started = StartMember(replica.replica, {});
    if (!started.ok())
      VECTRON_LOG_ERROR("failed to join the placement group: {}", started.ToString());
  }
}

// Stops the local member and deletes its data. `tombstone` is the cluster map's record that the
// member was removed from the placement group.
void PlacementMember::Leave(const cluster::Tombstone& tombstone) {
  VECTRON_LOG_INFO("this node is no longer a member of the placement group");
  StopMember();
  Status status =
      placement::Placement::Destroy(options_.placement.dir, environment_.placement.host);
  if (status.ok()) {
    identity_.placement_replica = ReplicaId();
    status = SaveIdentity(options_.data_dir, identity_);
  }
  if (status.ok()) return;
  VECTRON_LOG_WARN("failed to delete the data of the removed placement group member: {}",
                   status.ToString());
  identity_.placement_replica = tombstone.replica;  // retry with the next map
}

void PlacementMember::RecordNodes(const cluster::ClusterMap& map) {
  std::vector<Peer> last_seen_nodes;
  if (map.cluster_version > identity_.cluster_version) {
    VECTRON_LOG_INFO("the cluster is at version {}", map.cluster_version);
    identity_.cluster_version = map.cluster_version;
    is_identity_saved_ = false;
  }
  cluster::ProcessHello hello = MakeProcessHello(identity_, {}, {}, options_.versions);
  for (const cluster::NodeInfo& info : map.nodes) {
    if (info.state == cluster::NodeState::kRemoved || info.addresses.internal.empty()) continue;
    last_seen_nodes.push_back({info.node, info.store, info.addresses.internal});
    const auto& members = map.placement.replicas;
    if (std::any_of(members.begin(), members.end(), [&](const cluster::ShardReplica& member) {
          return member.node == info.node;
        })) {
      hello.placement_addresses.push_back(info.addresses.internal);
    }
  }
  if (environment_.server != nullptr) environment_.server->hello().Set(std::move(hello));
  // The identity is always saved when the first cluster map arrives. If the node was started at a
  // new address, this persists the changes that ResolveAddressChange made at startup. Saving them
  // only now, after the cluster has accepted the node, lets an operator correct a wrong
  // --moved-from or --copy-name flag by restarting the node.
  if (is_identity_saved_ && last_seen_nodes == identity_.last_seen_nodes) return;
  identity_.last_seen_nodes = std::move(last_seen_nodes);
  const Status saved = SaveIdentity(options_.data_dir, identity_);
  is_identity_saved_ = saved.ok();
  if (!saved.ok())
    VECTRON_LOG_WARN("failed to save the addresses of the cluster's nodes: {}", saved.ToString());
}

}  // namespace vectron::server
