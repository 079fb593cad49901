#include "cluster/peer/worker_service.h"

#include <utility>

#include "cluster/peer/convert_worker.h"

namespace vectron::cluster {

WorkerService::WorkerService(const HelloService* hello)
    : PeerUnaryService("vectron.peer.Worker"), hello_(*hello) {
  Add("Write", &WorkerApi::Write);
  Add("Search", &WorkerApi::Search);
  Add("Get", &WorkerApi::Get);
  Add("Scroll", &WorkerApi::Scroll);
  Add("Count", &WorkerApi::Count);
  Add("Aggregate", &WorkerApi::Aggregate);
  Add("Compact", &WorkerApi::Compact);
  Add("Mark", &WorkerApi::AppendMarker);
  Add("Verify", &WorkerApi::Verify);
  Add("TransferFiles", &WorkerApi::TransferFiles);
  Add("Feed", &WorkerApi::Feed);
  Add("ReadChanges", &WorkerApi::ReadChanges);
}

template <typename Request, typename Response>
void WorkerService::Add(std::string_view name,
                        void (WorkerApi::*method)(Request, Callback<Response>)) {
  using Call = PeerUnaryCall<Request, Response>;
  AddUnaryMethod<Request, Response>(name, [this, method](Call* call, Request request) {
    // Reject callers from another cluster.
    const Status caller_status = hello_.CheckCaller(call->cluster_id());
    if (!caller_status.ok()) return call->Finish(caller_status);
    const auto worker = worker_.Acquire();
    if (!worker)
      return call->Finish(MakeError(Reason::kStarting, "the worker has not started yet"));
    if constexpr (requires { request.read; }) {
      request.read.deadline = call->deadline();
      request.read.cancelled = &call->cancelled();
      request.read.must_offload = !call->may_run_inline();
    } else {
      request.deadline = call->deadline();
    }
    ((*worker).*method)(std::move(request),
                        [call](const StatusOr<Response>& response) { call->Finish(response); });
  });
}

}  // namespace vectron::cluster
