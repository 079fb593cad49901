#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "api/grpc/grpc_service.h"
#include "api/grpc/request_auth_info.h"
#include "api/grpc/request_parser.h"
#include "auth/session.h"
#include "base/request_id.h"
#include "gateway/decode_budget.h"
#include "net/grpc/service.h"
#include "net/grpc/status.h"

namespace vectron::api {

// Returns the caller's session. It checks the caller's permissions for each operation and then
// forwards the operation to the gateway, which routes it to the shards.
template <typename Call>
auth::Session* SessionOf(Call* call) {
  return static_cast<auth::Session*>(call->context().get());
}

// The base class of client-facing gRPC services. Each method runs only for an authenticated caller,
// and the memory used to decode its request is limited by `options.decode_budget`.
class ClientService : public net::Service {
 protected:
  ClientService(std::string name, const GrpcServiceOptions& options)
      : net::Service(std::move(name)), options_(options) {}

  // Registers a unary method. `method` must finish the call, either at once or later. `method` runs
  // in a gateway::DecodeScope, so the data that it decodes also counts against the decode budget.
  template <typename Request, typename Response>
  void AddClientMethod(std::string_view name,
                       std::function<void(net::UnaryCall<Request, Response>*)> method) {
    using Call = net::UnaryCall<Request, Response>;
    const auto admit = [this, route = net::Service::name() + "/" + std::string(name)](
                           Call* call, const net::CallMetadata& metadata) -> Status {
      const std::string id = ChooseRequestId(metadata.offered_request_id, options_.runtime);
      call->SetRequestId(id);
      VECTRON_ASSIGN_OR_RETURN(call->context(),
                               options_.access->Authenticate(ToRequestAuthInfo(metadata, id)));
      call->ObserveFinish([call, &route](const net::GrpcStatus& status) {
        SessionOf(call)->Finish(route, net::FromGrpcStatus(status));
      });
      return call->Identify(SessionOf(call)->client());
    };
    const auto parse = [this](Call* call, std::string_view bytes, Request* request) {
      call->request_memory() =
          gateway::MakeDecodeCharge(options_.decode_budget, SessionOf(call)->client(),
                                    call->DeadlineFromNow(), &call->cancelled());
      const gateway::DecodeScope scope(call->request_memory().get());
      return call->was_compressed() ? ParseDecompressedRequest(bytes, request)
                                    : ParseRequest(bytes, request);
    };
    const auto run = [method = std::move(method)](Call* call) {
      const std::shared_ptr<MemoryCharge> memory = call->request_memory();
      const gateway::DecodeScope scope(memory.get());
      method(call);
    };
    const auto serve = [run](Call* call) {
      if (SessionOf(call)->is_authenticated()) return run(call);
      call->ForbidRunningInline();
      SessionOf(call)->FinishAuthentication(
          call->DeadlineFromNow(), [call, run](const Status& status) {
            status.ok() ? run(call) : call->Finish(net::ToGrpcStatus(status));
          });
    };
    AddUnary<Request, Response>(name, serve, parse, admit);
  }

  const GrpcServiceOptions options_;
};

}  // namespace vectron::api
