#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "cluster/peer/detachable_ptr.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/placement_api.h"

// The placement driver is the Raft group that stores the cluster's metadata. It publishes the
// cluster map ("map" below), which lists the nodes and the shard replicas on each node.

namespace vectron::cluster {
struct PlacementClientOptions {
  // Seed addresses (HOST:PORT). Used until a map is known, and when no node in the map responds.
  std::vector<std::string> addresses;
  // A read without a response after this long is also sent to another member.
  std::chrono::milliseconds hedge_after{200};
  // Delay before trying the members again after all of them have failed.
  std::chrono::milliseconds retry_delay{20};
};

// A PlacementApi that finds the leader of the placement driver's Raft group. It tries the members
// one at a time and follows NOT_LEADER hints. It starts with the member that most recently
// completed a call other than WatchMap. It retries for a limited time (base/retry_window.h), but
// never retries a mutation whose outcome is unknown. Thread-safe.
//
// The client learns the current members from the cluster maps that it receives, and updates the
// PeerDirectory with the nodes listed in those maps.
class PlacementClient final : public PlacementApi {
 public:
  // `channels` and `directory` must outlive the client. All calls must end before it is destroyed.
  PlacementClient(const PlacementClientOptions& options, PeerChannels* channels,
                  PeerDirectory* directory);
  ~PlacementClient() override;

  // Adds seed addresses. See PlacementClientOptions::addresses.
  void AddSeedAddresses(std::vector<std::string> addresses);

  // Sets the placement driver member that runs in this process, on node `self`. Passing null
  // detaches the member, which receives no calls after SetLocalMember returns.
  void SetLocalMember(NodeId self, PlacementApi* placement);

  // Sets a fallback map, read from disk or from another node, for starting while the placement
  // driver is unreachable. Until a member returns a map, WatchMap returns the fallback map if it is
  // newer than the caller's `known_version`.
  void SetFallbackMap(ClusterMapPtr map);
  // Returns the newest map seen so far, or null if there is none.
  ClusterMapPtr Map();
  // Caches a map of this cluster from any source, unless a newer one is already cached.
  void UpdateMap(const ClusterMapPtr& map);

  void CreateCollection(CollectionSettings settings, Deadline deadline,
                        Callback<CollectionInfo> done) override;
  void DropCollection(std::string name, Deadline deadline, Callback<bool> done) override;
  void GetMap(Deadline deadline, Callback<ClusterMapPtr> done) override;
  void WatchMap(uint64_t known_version, Deadline deadline, Callback<ClusterMapPtr> done) override;
  void ChangeCluster(ClusterChange change, Deadline deadline, Callback<uint64_t> done) override;
  void Register(RegisterRequest request, Deadline deadline,
                Callback<RegisterResponse> done) override;
  void Heartbeat(HeartbeatRequest request, Callback<HeartbeatResponse> done) override;
  void GetStatus(Deadline deadline, Callback<ClusterStatus> done) override;

 private:
  template <typename Response>
  class Request;
  struct Member;
  using Members = std::vector<Member>;
  enum class Kind {
    kRead,      // Hedged across members.
    kWatch,     // A long poll. Tries each member once, so that the caller learns of an outage.
    kMutation,  // Retried only if it definitely was not applied.
  };

  template <typename Response>
  void Start(Kind kind, Deadline deadline,
             std::function<void(PlacementApi&, Callback<Response>)> invoke_api,
             Callback<Response> done);
  // Wraps `done` in a callback that first passes the map to UpdateMap.
  Callback<ClusterMapPtr> WithMapUpdate(Callback<ClusterMapPtr> done);
  void Prefer(const Member& member);

  std::shared_ptr<const Members> CurrentMembers();
  std::shared_ptr<const Members> MakeMembers() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Member MemberOf(NodeId node) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Member MemberAt(const std::string& address) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const PlacementClientOptions options_;
  PeerChannels& channels_;
  PeerDirectory& directory_;
  DetachablePtr<PlacementApi> local_;

  Mutex mutex_;
  std::vector<std::string> seed_addresses_ ABSL_GUARDED_BY(mutex_);
  std::optional<NodeId> self_ ABSL_GUARDED_BY(mutex_);  // Set if this node is a member.
  ClusterMapPtr fallback_map_ ABSL_GUARDED_BY(mutex_);  // See SetFallbackMap. May be null.
  ClusterMapPtr map_ ABSL_GUARDED_BY(mutex_);
  std::vector<NodeId> member_nodes_ ABSL_GUARDED_BY(mutex_);  // The members according to the map.
  std::shared_ptr<const Members> members_ ABSL_GUARDED_BY(mutex_);
  // The directory version that `members_` was built from.
  uint64_t directory_version_ ABSL_GUARDED_BY(mutex_) = 0;
  // The member that most recently completed a call other than WatchMap.
  std::string preferred_member_ ABSL_GUARDED_BY(mutex_);
  // Keyed by member name. Cached so that their connections are reused.
  StringMap<std::shared_ptr<PlacementApi>> stubs_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::cluster
