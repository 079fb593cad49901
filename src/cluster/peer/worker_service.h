#pragma once

#include "cluster/peer/attached.h"
#include "cluster/peer/hello.h"
#include "cluster/peer/value_call.h"
#include "cluster/worker_api.h"

namespace vectron::cluster {

// Exposes this node's worker to other nodes. The client is WorkerStubs. Thread-safe.
class WorkerService final : public ValueService {
 public:
  // `hello` determines which cluster's calls are accepted, and must outlive the service.
  explicit WorkerService(const HelloService* hello);

  // Routes calls to `worker`. While none is attached, calls fail with STARTING. Passing null
  // detaches it. It receives no new calls after this returns, but still completes those in flight.
  void Attach(WorkerApi* worker) { worker_.Set(worker); }

 private:
  template <typename Request, typename Response>
  void Add(std::string_view name, void (WorkerApi::*method)(Request, Callback<Response>));

  const HelloService& hello_;
  Attached<WorkerApi> worker_;
};

}  // namespace vectron::cluster
