#pragma once

#include "cluster/peer/detachable_ptr.h"
#include "cluster/peer/hello.h"
#include "cluster/peer/peer_unary_call.h"
#include "cluster/worker_api.h"

namespace vectron::cluster {

// Exposes this node's worker to other nodes. The client is WorkerStubs. Thread-safe.
class WorkerService final : public PeerUnaryService {
 public:
  // `hello` is the handshake service, which checks that a caller belongs to this node's cluster.
  // It must outlive this object.
  explicit WorkerService(const HelloService* hello);

  // Routes calls to `worker`. While no worker is attached, calls fail with STARTING. Passing null
  // detaches the current worker: it receives no new calls after Attach returns, but still completes
  // the calls in flight.
  void Attach(WorkerApi* worker) { worker_.Set(worker); }

 private:
  template <typename Request, typename Response>
  void Add(std::string_view name, void (WorkerApi::*method)(Request, Callback<Response>));

  const HelloService& hello_;
  DetachablePtr<WorkerApi> worker_;
};

}  // namespace vectron::cluster
