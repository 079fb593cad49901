#include "cluster/peer/relay_service.h"

#include <memory>
#include <utility>

namespace vectron::cluster {

void ToProto(const ForwardRequest& value, peer::ForwardRequest* out) {
  out->set_node(value.node.value());
  out->set_store(value.store.value());
  out->set_method(value.method);
  out->set_request(value.request);
  out->set_is_mutation(value.is_mutation);
}

Status FromProto(const peer::ForwardRequest& message, ForwardRequest* out) {
  *out = {NodeId(message.node()), StoreId(message.store()), message.method(), message.request(),
          message.is_mutation()};
  return OkStatus();
}

void ToProto(const ForwardResponse& value, peer::ForwardResponse* out) {
  out->set_response(value.response);
}

Status FromProto(const peer::ForwardResponse& message, ForwardResponse* out) {
  out->response = message.response();
  return OkStatus();
}

RelayService::RelayService(PeerChannels* channels, const PeerDirectory* directory)
    : PeerUnaryService("vectron.peer.Relay"), channels_(*channels), directory_(*directory) {
  AddUnaryMethod<ForwardRequest, ForwardResponse>(
      "Forward", [this](auto* call, ForwardRequest request) { Forward(call, std::move(request)); });
}

void RelayService::Forward(PeerUnaryCall<ForwardRequest, ForwardResponse>* call,
                           ForwardRequest request) {
  if (request.method == kForwardMethod) {
    return call->Finish(InvalidArgument("a call is forwarded at most once"));
  }
  const std::optional<NodeInfo> target = directory_.Find(request.node);
  if (!target.has_value() || target->store != request.store) {
    return call->Finish(MakeError(Reason::kUnavailable, "the target node is unknown to the relay"));
  }
  const auto channel = channels_.ChannelToNode(*target);
  if (!channel.ok()) return call->Finish(channel.status());
  // The outgoing call holds a string_view of the method name, so the string must outlive the call.
  const auto method = std::make_shared<const std::string>(std::move(request.method));
  channels_.CallBytes(channel->get(),
                      {*method, call->deadline(), &call->cancelled(), request.is_mutation},
                      std::move(request.request), [call, method](StatusOr<std::string> response) {
                        if (!response.ok()) return call->Finish(response.status());
                        call->Finish(ForwardResponse{*std::move(response)});
                      });
}

}  // namespace vectron::cluster
