#pragma once

#include "cluster/peer/detachable_ptr.h"
#include "cluster/peer/hello.h"
#include "cluster/peer/peer_unary_call.h"
#include "cluster/placement_api.h"

namespace vectron::cluster {

// Exposes this node's placement driver member to other nodes. The client is PlacementStub.
// Thread-safe.
class PlacementService final : public PeerUnaryService {
 public:
  // `hello` supplies this node's cluster id; calls from other clusters are rejected. `hello` must
  // outlive this object.
  explicit PlacementService(const HelloService* hello);

  // Routes calls to `placement`. While none is attached, calls fail with UNAVAILABLE. Passing null
  // detaches the placement driver: it receives no new calls after Attach returns, but still
  // completes the calls in flight.
  void Attach(PlacementApi* placement) { placement_.Set(placement); }

 private:
  // Registers a method. `invoke_api` is invoked with the PlacementApi, the request, the deadline
  // and the callback.
  template <typename Request, typename Response, typename Invoke>
  void Add(std::string_view name, Invoke invoke_api);

  const HelloService& hello_;
  DetachablePtr<PlacementApi> placement_;
};

}  // namespace vectron::cluster
