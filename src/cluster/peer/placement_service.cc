#include "cluster/peer/placement_service.h"

#include <utility>

#include "cluster/peer/convert_placement.h"

namespace vectron::cluster {

template <typename Request, typename Response, typename Invoke>
void PlacementService::Add(std::string_view name, Invoke invoke_api) {
  using Call = PeerUnaryCall<Request, Response>;
  AddUnaryMethod<Request, Response>(name, [this, invoke_api](Call* call, Request request) {
    const Status caller_status = hello_.CheckCaller(call->cluster_id());
    if (!caller_status.ok()) return call->Finish(caller_status);
    const auto placement = placement_.Acquire();
    if (!placement) {
      return call->Finish(
          MakeError(Reason::kUnavailable, "the contacted node is not a placement driver member"));
    }
    invoke_api(*placement, std::move(request), call->deadline(),
               [call](const StatusOr<Response>& response) { call->Finish(response); });
  });
}

PlacementService::PlacementService(const HelloService* hello)
    : PeerUnaryService("vectron.peer.Placement"), hello_(*hello) {
  using Api = PlacementApi;
  Add<CollectionSettings, CollectionInfo>(
      "CreateCollection", [](Api& api, CollectionSettings settings, Deadline deadline, auto done) {
        api.CreateCollection(std::move(settings), deadline, std::move(done));
      });
  Add<std::string, bool>("DropCollection",
                         [](Api& api, std::string name, Deadline deadline, auto done) {
                           api.DropCollection(std::move(name), deadline, std::move(done));
                         });
  Add<EmptyRequest, ClusterMapPtr>("GetMap",
                                   [](Api& api, EmptyRequest, Deadline deadline, auto done) {
                                     api.GetMap(deadline, std::move(done));
                                   });
  Add<uint64_t, ClusterMapPtr>("WatchMap",
                               [](Api& api, uint64_t known_version, Deadline deadline, auto done) {
                                 api.WatchMap(known_version, deadline, std::move(done));
                               });
  Add<ClusterChange, uint64_t>("ChangeCluster",
                               [](Api& api, ClusterChange change, Deadline deadline, auto done) {
                                 api.ChangeCluster(std::move(change), deadline, std::move(done));
                               });
  Add<RegisterRequest, RegisterResponse>(
      "Register", [](Api& api, RegisterRequest request, Deadline deadline, auto done) {
        api.Register(std::move(request), deadline, std::move(done));
      });
  Add<HeartbeatRequest, HeartbeatResponse>(
      "Heartbeat", [](Api& api, HeartbeatRequest request, Deadline /*deadline*/, auto done) {
        api.Heartbeat(std::move(request), std::move(done));
      });
  Add<EmptyRequest, ClusterStatus>("GetStatus",
                                   [](Api& api, EmptyRequest, Deadline deadline, auto done) {
                                     api.GetStatus(deadline, std::move(done));
                                   });
}

}  // namespace vectron::cluster
