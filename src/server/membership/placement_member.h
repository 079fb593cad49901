#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "base/thread.h"
#include "cluster/peer/peer_server.h"
#include "cluster/peer/placement_client.h"
#include "consensus/host.h"
#include "placement/placement.h"
#include "server/membership/identity.h"

namespace vectron::server {

// Runs this node's member of the placement group (the placement driver's Raft group), if it has
// one. At bootstrap, the first InitialPlacementSize() nodes of the new cluster each start a member.
// After that, this class starts or destroys the member when the cluster map (the metadata that the
// placement driver publishes) adds this node to the group or removes it. It also saves the other
// nodes' addresses and the cluster version in the node's identity file, for use after a restart.
//
// A member that fails is stopped and reported (Failure), so that the placement driver replaces it.
//
// Start and Stop must be called from one thread. The other methods are thread-safe and do not
// block.
class PlacementMember {
 public:
  struct Options {
    std::string data_dir;                   // directory of the identity file
    placement::PlacementOptions placement;  // the membership fields are filled in by this class
    VersionRange versions;                  // cluster versions that this binary supports
  };
  // The pointers are not owned, and their targets must outlive this object.
  struct Environment {
    placement::PlacementEnvironment placement;
    cluster::PlacementClient* client = nullptr;  // used by all local components
    cluster::PeerServer* server = nullptr;       // null if there is no internal listener
  };

  // `identity` must have a node id.
  PlacementMember(Options options, const Environment& environment, Identity identity);
  ~PlacementMember();

  // Resumes the existing member, or creates one if this node bootstraps the placement group.
  // Errors: INCOMPATIBLE_FORMAT, or CORRUPTION if the member is damaged and this node has no peers.
  Status Start();
  // Stops the member gracefully. Idempotent.
  void Stop();

  // Call with each new cluster map.
  void OnClusterMapChange(cluster::ClusterMapPtr map);
  // The cluster map has a tombstone for each replica that was removed from its group. Returns the
  // tombstones of the placement group replicas whose data this node has already deleted.
  std::vector<cluster::Tombstone> DestroyedReplicas() const;
  // Returns a report on the member if it has failed.
  std::optional<cluster::ReplicaReport> Failure() const;

 private:
  void Fail(const Status& error);
  Status StartMember(ReplicaId replica, std::vector<cluster::NodeInfo> initial_members);
  void StopMember();
  void Run();
  void ApplyMap(const cluster::ClusterMap& map);
  void Leave(const cluster::Tombstone& tombstone);
  void RecordNodes(const cluster::ClusterMap& map);

  const Options options_;
  const Environment environment_;

  mutable Mutex mutex_;
  CondVar changed_;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  cluster::ClusterMapPtr pending_map_ ABSL_GUARDED_BY(mutex_);  // null once applied
  std::vector<cluster::Tombstone> destroyed_ ABSL_GUARDED_BY(mutex_);
  std::optional<cluster::ReplicaReport> failure_ ABSL_GUARDED_BY(mutex_);

  // Accessed only by `thread_` while it runs.
  Identity identity_;
  Status error_;                    // why the member failed
  bool is_identity_saved_ = false;  // whether the last save in RecordNodes succeeded
  std::unique_ptr<placement::Placement> member_;
  Thread thread_;
};

}  // namespace vectron::server
