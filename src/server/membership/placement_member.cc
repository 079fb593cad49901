#include "server/membership/placement_member.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/logging.h"
#include "base/runtime.h"
#include "server/membership/cluster_joiner.h"
#include "server/membership/mirrored_file.h"
#include "storage/quarantine.h"

// Starts and stops this node's member of the placement group: the Raft group that runs the
// placement driver and stores the cluster map (the cluster's metadata).

namespace vectron::server {
namespace {

constexpr std::chrono::seconds kMemberHealthPeriod{1};

}  // namespace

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
    // A member that started with an empty log would have forgotten its votes.
    const bool has_lost_log =
        identity_.is_bootstrapped && !environment_.placement.host->HasLog(kPlacementGroup);
    Status started = has_lost_log
                         ? Corruption("the Raft log of the placement group is missing")
                         : StartMember(identity_.placement_replica, NodesOf(initial_members));
    if (!started.ok()) {
      if (ReasonOf(started) != Reason::kCorruption || !identity_.has_peers()) return started;
      Fail(started);
    }
  }
  if (!identity_.is_bootstrapped) {
    // Set only after the member has started. After a crash before this point, bootstrap runs again.
    // That is safe: the member resumes from its Raft log if one exists, and otherwise starts empty.
    identity_.is_bootstrapped = true;
    VECTRON_RETURN_IF_ERROR(SaveIdentity(options_.data_dir, identity_));
  }
  thread_ = environment_.placement.runtime->StartThread("placement-map", ThreadPriority::kNormal,
                                                        [this] { Run(); });
  return OkStatus();
}

void PlacementMember::Stop() {
  {
    MutexLock lock(mutex_);
    is_stopped_ = true;
    changed_.NotifyAll();
  }
  thread_.Join();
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

std::optional<cluster::ReplicaReport> PlacementMember::Failure() const {
  MutexLock lock(mutex_);
  return failure_;
}

void PlacementMember::Fail(const Status& error) {
  VECTRON_LOG_ERROR("this node's member of the placement group has failed: {}",
                    std::string(error.message()));
  StopMember();
  error_ = error;
  MutexLock lock(mutex_);
  cluster::ReplicaReport& report = failure_.emplace();
  report.shard = ShardId(kPlacementGroup.value());
  report.replica = identity_.placement_replica;
  report.failure = std::string(error.message());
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
      if (!is_stopped_ && pending_map_ == nullptr) changed_.WaitFor(mutex_, kMemberHealthPeriod);
      if (is_stopped_) return;
      map.swap(pending_map_);
    }
    const auto group = environment_.placement.host->GetStatus(kPlacementGroup);
    if (member_ != nullptr && group.ok() && !group->health.ok()) Fail(group->health);
    if (map == nullptr) continue;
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
    if (!started.ok()) Fail(started);
  }
}

// Stops the local member and deletes its data. `tombstone` is the cluster map's record that the
// member was removed from the placement group.
void PlacementMember::Leave(const cluster::Tombstone& tombstone) {
  VECTRON_LOG_INFO("this node is no longer a member of the placement group");
  StopMember();
  consensus::Host* const host = environment_.placement.host;
  Status status;
  if (ReasonOf(error_) == Reason::kCorruption && host->HasLog(kPlacementGroup)) {
    status = storage::Quarantine(QuarantinePathOf(options_.data_dir))
                 .Keep(options_.placement.dir, error_);
  }
  if (status.ok()) status = placement::Placement::Destroy(options_.placement.dir, host);
  if (status.ok()) {
    identity_.placement_replica = ReplicaId();
    status = SaveIdentity(options_.data_dir, identity_);
  }
  if (status.ok()) {
    error_ = OkStatus();
    MutexLock lock(mutex_);
    failure_.reset();
    return;
  }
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
      hello.add_placement_addresses(info.addresses.internal);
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
