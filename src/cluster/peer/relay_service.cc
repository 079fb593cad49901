#include "cluster/peer/relay_service.h"

#include <memory>
#include <string>
#include <utility>

#include "base/ids.h"

namespace vectron::cluster {

RelayService::RelayService(PeerChannels* channels, const PeerDirectory* directory)
    : PeerUnaryService("vectron.peer.Relay"), channels_(*channels), directory_(*directory) {
  AddUnaryMethod<ForwardRequest, ForwardResponse>(
      "Forward", [this](auto* call, ForwardRequest request) { Forward(call, std::move(request)); });
}

void RelayService::Forward(PeerUnaryCall<ForwardRequest, ForwardResponse>* call,
                           ForwardRequest request) {
  if (request.method() == kForwardMethod) {
    return call->Finish(InvalidArgument("a call is forwarded at most once"));
  }
  const std::optional<NodeInfo> target = directory_.Find(NodeId(request.node()));
  if (!target.has_value() || target->store != StoreId(request.store())) {
    return call->Finish(MakeError(Reason::kUnavailable, "the target node is unknown to the relay"));
  }
  const auto channel = channels_.ChannelToNode(*target);
  if (!channel.ok()) return call->Finish(channel.status());
  // The outgoing call holds a string_view of the method name, so the string must outlive the call.
  const auto method = std::make_shared<const std::string>(request.method());
  channels_.CallBytes(
      channel->get(), {*method, call->deadline(), &call->cancelled(), request.is_mutation()},
      std::move(*request.mutable_request()), [call, method](StatusOr<std::string> response) {
        if (!response.ok()) return call->Finish(response.status());
        ForwardResponse forwarded;
        forwarded.set_response(*std::move(response));
        call->Finish(std::move(forwarded));
      });
}

}  // namespace vectron::cluster
