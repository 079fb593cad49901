#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/mutex.h"
#include "rpc/peer/attached.h"
#include "rpc/peer/peer_channels.h"
#include "rpc/peer/peer_directory.h"
#include "rpc/placement_api.h"

namespace vectron::rpc {

struct PlacementClientOptions {
  // Processes to ask before there is a map, each HOST:PORT, and when none of the map's answers.
  std::vector<std::string> addresses;
  // A read that has no answer yet is asked of another member too.
  std::chrono::milliseconds hedge_after{200};
  // Before the members are asked again, of which none could answer.
  std::chrono::milliseconds retry_delay{20};
};

// Placement, wherever it is led: asks one member after the other, the one that answered last (but
// for watches) first, goes where NOT_LEADER points, and goes on for a RetryWindow with what may be
// asked again. That is all but a change whose outcome is unknown. Thread-safe.
//
// It reads the maps that it hands on: who the members are, and, for the directory, the nodes.
class PlacementClient final : public PlacementApi {
 public:
  // Both outlive the client, whose calls have ended when it is destroyed.
  PlacementClient(const PlacementClientOptions& options, PeerChannels* channels,
                  PeerDirectory* directory);
  ~PlacementClient() override;

  // More processes to ask, as PlacementClientOptions::addresses.
  void AddAddresses(std::vector<std::string> addresses);

  // The member in this process, the node `self`. Null: there is none any more; when this returns,
  // it gets no more calls.
  void SetLocal(NodeId self, PlacementApi* placement);

  // An old map, for those who have none while no member answers.
  void SetLastMap(ClusterMapPtr map);
  // The newest map that any call has returned; null before the first.
  ClusterMapPtr Map();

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
    kRead,    // asked of several at once
    kWatch,   // asked again, of one at a time: it takes its time
    kChange,  // asked again only if it was surely not done
  };

  template <typename Response>
  void Start(Kind kind, Deadline deadline,
             std::function<void(PlacementApi&, Callback<Response>)> ask, Callback<Response> done);
  Callback<ClusterMapPtr> Reading(Callback<ClusterMapPtr> done);
  void OnMap(const ClusterMapPtr& map);
  void Prefer(const Member& member);

  std::shared_ptr<const Members> CurrentMembers();
  std::shared_ptr<const Members> MakeMembers() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Member MemberOf(NodeId node) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Member MemberAt(const std::string& address) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const PlacementClientOptions options_;
  PeerChannels& channels_;
  PeerDirectory& directory_;
  Attached<PlacementApi> local_;

  Mutex mutex_;
  std::vector<std::string> addresses_ ABSL_GUARDED_BY(mutex_);
  std::optional<NodeId> self_ ABSL_GUARDED_BY(mutex_);  // if it has a member
  ClusterMapPtr last_map_ ABSL_GUARDED_BY(mutex_);      // null: none was set
  ClusterMapPtr map_ ABSL_GUARDED_BY(mutex_);
  std::vector<NodeId> nodes_ ABSL_GUARDED_BY(mutex_);  // of the members, by the map
  std::shared_ptr<const Members> members_ ABSL_GUARDED_BY(mutex_);
  uint64_t directory_version_ ABSL_GUARDED_BY(mutex_) = 0;  // that they were made by
  std::string preferred_ ABSL_GUARDED_BY(mutex_);  // the member that answered last, but for watches
  // By the members' names; kept, as their connections are.
  StringMap<std::shared_ptr<PlacementApi>> stubs_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::rpc
