#pragma once

#include "rpc/peer/attached.h"
#include "rpc/peer/hello.h"
#include "rpc/peer/value_call.h"
#include "rpc/worker_api.h"

namespace vectron::rpc {

// Serves a worker to other processes, whose stubs are in worker_stubs.h. Thread-safe.
class WorkerService final : public ValueService {
 public:
  // `hello` says which cluster's calls are served, and outlives this.
  explicit WorkerService(const HelloService* hello);

  // From now on calls are `worker`'s; without one they are answered with STARTING. Null: when this
  // returns, the worker gets no more calls. It still answers those that it has.
  void Attach(WorkerApi* worker) { worker_.Set(worker); }

 private:
  template <typename Request, typename Response>
  void Add(std::string_view name, void (WorkerApi::*method)(Request, Callback<Response>));

  const HelloService& hello_;
  Attached<WorkerApi> worker_;
};

}  // namespace vectron::rpc
