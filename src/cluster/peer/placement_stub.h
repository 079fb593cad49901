#pragma once

#include <functional>
#include <memory>
#include <string_view>

#include "base/clock.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/placement_api.h"

namespace vectron::cluster {

// An RPC client for one remote member of the placement driver. A request that definitely was not
// sent fails with UNAVAILABLE. A mutation whose response is lost fails with OUTCOME_UNKNOWN.
// Heartbeats time out after two seconds. Thread-safe.
class PlacementStub final : public PlacementApi {
 public:
  // Sends a serialized request to the member, like PeerChannels::CallBytes.
  using Send = std::function<void(const PeerCallOptions&, std::string, Callback<std::string>)>;

  PlacementStub(const Clock* clock, Send send) : clock_(*clock), send_(std::move(send)) {}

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
  enum class Kind { kRead, kLongPoll, kMutation };

  template <typename Request, typename Response>
  void Call(std::string_view method, Kind kind, Deadline deadline, const Request& request,
            Callback<Response> done);

  const Clock& clock_;
  const Send send_;
};

}  // namespace vectron::cluster
