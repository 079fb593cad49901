#pragma once

#include <string>
#include <string_view>

#include "base/ids.h"
#include "cluster/peer/convert.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/peer/value_call.h"
#include "vectron/peer/worker.pb.h"

namespace vectron::cluster {

inline constexpr std::string_view kForwardMethod = "/vectron.peer.Relay/Forward";

struct ForwardRequest {
  NodeId node;
  StoreId store;  // Needed because node ids are not unique across clusters.
  std::string method;
  std::string request;       // Serialized.
  bool is_mutation = false;  // See PeerCallOptions.
};

struct ForwardResponse {
  std::string response;  // Serialized.
};

VECTRON_DECLARE_PROTO(ForwardRequest, peer::ForwardRequest);
VECTRON_DECLARE_PROTO(ForwardResponse, peer::ForwardResponse);

// Forwards unary calls for nodes that cannot reach their target directly (see PeerChannel). A call
// takes at most one extra hop and keeps its deadline, its cancellation and the distinction between
// UNAVAILABLE and OUTCOME_UNKNOWN. Thread-safe.
class RelayService final : public ValueService {
 public:
  // `channels` and `directory` must outlive the service.
  RelayService(PeerChannels* channels, const PeerDirectory* directory);

 private:
  void Forward(ValueCall<ForwardRequest, ForwardResponse>* call, ForwardRequest request);

  PeerChannels& channels_;
  const PeerDirectory& directory_;
};

}  // namespace vectron::cluster
