#include "cluster/peer/placement_stub.h"

#include <utility>

#include "cluster/peer/convert_placement.h"

namespace vectron::cluster {
namespace {

constexpr std::chrono::seconds kHeartbeatTimeout{2};

}  // namespace

template <typename Request, typename Response>
void PlacementStub::Call(std::string_view method, Kind kind, Deadline deadline,
                         const Request& request, Callback<Response> done) {
  const PeerCallOptions options{.method = method,
                                .deadline = deadline,
                                .is_mutation = kind == Kind::kMutation,
                                .is_long_poll = kind == Kind::kLongPoll};
  send_(options, Encode(request), PeerChannels::DecodingCallback(options, std::move(done)));
}

void PlacementStub::CreateCollection(CollectionSettings settings, Deadline deadline,
                                     Callback<CollectionInfo> done) {
  Call("/vectron.peer.Placement/CreateCollection", Kind::kMutation, deadline, settings,
       std::move(done));
}

void PlacementStub::DropCollection(std::string name, Deadline deadline, Callback<bool> done) {
  Call("/vectron.peer.Placement/DropCollection", Kind::kMutation, deadline, name, std::move(done));
}

void PlacementStub::GetMap(Deadline deadline, Callback<ClusterMapPtr> done) {
  Call("/vectron.peer.Placement/GetMap", Kind::kRead, deadline, EmptyRequest(), std::move(done));
}

void PlacementStub::WatchMap(uint64_t known_version, Deadline deadline,
                             Callback<ClusterMapPtr> done) {
  Call("/vectron.peer.Placement/WatchMap", Kind::kLongPoll, deadline, known_version,
       std::move(done));
}

void PlacementStub::ChangeCluster(ClusterChange change, Deadline deadline,
                                  Callback<uint64_t> done) {
  Call("/vectron.peer.Placement/ChangeCluster", Kind::kMutation, deadline, change, std::move(done));
}

// Register and Heartbeat modify state but are safe to repeat. They use Kind::kRead, so that a lost
// response is not reported as OUTCOME_UNKNOWN.
void PlacementStub::Register(RegisterRequest request, Deadline deadline,
                             Callback<RegisterResponse> done) {
  Call("/vectron.peer.Placement/Register", Kind::kRead, deadline, request, std::move(done));
}

void PlacementStub::Heartbeat(HeartbeatRequest request, Callback<HeartbeatResponse> done) {
  Call("/vectron.peer.Placement/Heartbeat", Kind::kRead, clock_.Now() + kHeartbeatTimeout, request,
       std::move(done));
}

void PlacementStub::GetStatus(Deadline deadline, Callback<ClusterStatus> done) {
  Call("/vectron.peer.Placement/GetStatus", Kind::kRead, deadline, EmptyRequest(), std::move(done));
}

}  // namespace vectron::cluster
