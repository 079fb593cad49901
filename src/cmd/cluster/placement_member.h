#pragma once

#include <memory>
#include <string>
#include <vector>

#include "cmd/cluster/identity.h"
#include "common/error.h"
#include "common/mutex.h"
#include "common/thread.h"
#include "consensus/host.h"
#include "placement/placement.h"
#include "rpc/peer/peer_server.h"
#include "rpc/peer/placement_client.h"

namespace vectron::cmd {

// Runs this node's member of the placement group, if it has one. The first initial members get one
// at bootstrap; afterwards this class follows the cluster map, starting or destroying the member at
// runtime. It also saves the other nodes' addresses for the next start.
//
// Start and Stop must be called from one thread. The other methods are thread-safe and do not
// block.
class PlacementMember {
 public:
  struct Options {
    std::string data_dir;                   // directory of the identity file
    placement::PlacementOptions placement;  // the membership fields are filled in by this class
  };
  // Not owned; everything must outlive this object.
  struct Environment {
    placement::PlacementEnvironment placement;
    rpc::PlacementClient* client = nullptr;  // used by all local components
    rpc::PeerServer* server = nullptr;       // null if there is no internal listener
  };

  // `identity` must have a node id.
  PlacementMember(Options options, const Environment& environment, Identity identity);
  ~PlacementMember();

  // Resumes the existing member, or creates one if this node bootstraps the placement group.
  // Errors: CORRUPTION, INCOMPATIBLE_FORMAT.
  Status Start();
  // Stops the member gracefully. Idempotent.
  void Stop();

  // Call with each new cluster map.
  void OnMap(rpc::ClusterMapPtr map);
  // The latest map's tombstones for placement members on this node whose data has been deleted.
  std::vector<rpc::Tombstone> Destroyed() const;

 private:
  Status StartMember(ReplicaId replica, std::vector<rpc::NodeInfo> initial_members);
  void StopMember();
  void Run();
  void ApplyMap(const rpc::ClusterMap& map);
  void Leave(const rpc::Tombstone& tombstone);
  void RecordNodes(const rpc::ClusterMap& map);

  const Options options_;
  const Environment environment_;

  mutable Mutex mutex_;
  CondVar changed_;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  rpc::ClusterMapPtr newest_ ABSL_GUARDED_BY(mutex_);  // null once applied
  std::vector<rpc::Tombstone> destroyed_ ABSL_GUARDED_BY(mutex_);

  // Accessed only by `thread_` while it runs.
  Identity identity_;
  std::unique_ptr<placement::Placement> member_;
  std::unique_ptr<Thread> thread_;
};

}  // namespace vectron::cmd
