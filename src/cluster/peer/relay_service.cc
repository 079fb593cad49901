#include "cluster/peer/relay_service.h"

#include <memory>
#include <utility>

#include "cluster/peer/wire_value.h"

namespace vectron::cluster {
namespace wire {

template <>
struct Schema<ForwardRequest> {
  using R = ForwardRequest;
  static constexpr auto kFields =
      FieldsOf<R>(&R::node, &R::store, &R::method, &R::request, &R::is_change);
};

}  // namespace wire

VECTRON_DEFINE_CODEC(ForwardRequest);

RelayService::RelayService(PeerChannels* channels, const PeerDirectory* directory)
    : ValueService("vectron.internal.Relay"), channels_(*channels), directory_(*directory) {
  AddCall<ForwardRequest, std::string>(
      "Forward", [this](auto* call, ForwardRequest request) { Forward(call, std::move(request)); });
}

void RelayService::Forward(ValueCall<ForwardRequest, std::string>* call, ForwardRequest request) {
  if (request.method == kForwardMethod) {
    return call->Finish(InvalidArgument("a call is forwarded at most once"));
  }
  const std::optional<NodeInfo> target = directory_.Find(request.node);
  if (!target.has_value() || target->store != request.store) {
    return call->Finish(MakeError(Reason::kUnavailable, "the relay does not know the target node"));
  }
  const auto channel = channels_.ToNode(*target);
  if (!channel.ok()) return call->Finish(channel.status());
  // The outgoing call refers to its method name until it ends.
  const auto method = std::make_shared<const std::string>(std::move(request.method));
  channels_.CallBytes(
      channel->get(), {*method, call->deadline(), &call->cancelled(), request.is_change},
      std::move(request.request),
      [call, method](const StatusOr<std::string>& response) { call->Finish(response); });
}

}  // namespace vectron::cluster
