#pragma once

#include <string>
#include <string_view>

#include "base/ids.h"
#include "cluster/peer/convert.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/peer/peer_unary_call.h"
#include "vectron/peer/worker.pb.h"

namespace vectron::cluster {

inline constexpr std::string_view kForwardMethod = "/vectron.peer.Relay/Forward";

struct ForwardRequest {
  NodeId node;  // The node to forward the call to.
  // The random id of that node's data directory. The relay checks it too, because a node in another
  // cluster can have the same node id.
  StoreId store;
  std::string method;
  std::string request;       // Serialized.
  bool is_mutation = false;  // Whether the call modifies state.
};

struct ForwardResponse {
  std::string response;  // Serialized.
};

VECTRON_DECLARE_PROTO(ForwardRequest, peer::ForwardRequest);
VECTRON_DECLARE_PROTO(ForwardResponse, peer::ForwardResponse);

// Forwards unary calls for nodes that cannot reach their target directly (see PeerChannel). A call
// is forwarded at most once. Its deadline and cancellation propagate to the target. As with a
// direct call, a mutation fails with UNAVAILABLE if it had no effect, and with OUTCOME_UNKNOWN if
// the target may have processed it. Thread-safe.
class RelayService final : public PeerUnaryService {
 public:
  // `channels` and `directory` must outlive the service.
  RelayService(PeerChannels* channels, const PeerDirectory* directory);

 private:
  void Forward(PeerUnaryCall<ForwardRequest, ForwardResponse>* call, ForwardRequest request);

  PeerChannels& channels_;
  const PeerDirectory& directory_;
};

}  // namespace vectron::cluster
