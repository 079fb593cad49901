#include "api/grpc/standby_methods.h"

#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "api/grpc/client_service.h"

namespace vectron::api {
namespace {

using standby::StandbyService;

std::string DescribeRoleChange(const peer::ChangeRoleRequest& request) {
  if (request.has_follow()) return "follow the primary at " + request.follow().primary().address();
  if (request.has_switch_to()) return "switch to the standby at " + request.switch_to().address();
  return request.has_promote() ? "promote the standby" : "cancel the switch to the standby";
}

class StandbyMethods final : public ClientService {
 public:
  StandbyMethods(const GrpcServiceOptions& options, StandbyService* standby)
      : ClientService("vectron.peer.Standby", options), standby_(*standby) {
    Add("Describe", Access::kRead, &StandbyService::Describe);
    Add("ReadChanges", Access::kRead, &StandbyService::ReadChanges);
    Add("GetPositions", Access::kRead, &StandbyService::GetPositions);
    Add("ChangeRole", Access::kManage, &StandbyService::ChangeRole);
  }

 private:
  template <typename Request, typename Response>
  void Add(std::string_view name, Access access,
           void (StandbyService::*method)(const Request&, Callback<Response>)) {
    using Call = net::UnaryCall<Request, Response>;
    AddClientMethod<Request, Response>(name, [this, access, method](Call* call) {
      const Status allowed = SessionOf(call)->RequireGlobalAccess(access);
      if (!allowed.ok()) return call->Finish(net::ToGrpcStatus(allowed));
      (standby_.*method)(call->request(), [call](StatusOr<Response> response) {
        if constexpr (std::is_same_v<Request, peer::ChangeRoleRequest>) {
          SessionOf(call)->AlwaysRecordChanges();
          SessionOf(call)->RecordChange(DescribeRoleChange(call->request()), response.status());
        }
        if (response.ok()) call->response()->Swap(&*response);
        call->Finish(net::ToGrpcStatus(response.status()));
      });
    });
  }

  StandbyService& standby_;
};

}  // namespace

std::unique_ptr<net::Service> MakeStandbyMethods(const GrpcServiceOptions& options,
                                                 StandbyService* standby) {
  return std::make_unique<StandbyMethods>(options, standby);
}

}  // namespace vectron::api
