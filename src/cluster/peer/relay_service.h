#pragma once

#include <string_view>

#include "cluster/peer/peer_channels.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/peer/peer_unary_call.h"
#include "vectron/peer/worker.pb.h"

namespace vectron::cluster {

inline constexpr std::string_view kForwardMethod = "/vectron.peer.Relay/Forward";

using peer::ForwardRequest;
using peer::ForwardResponse;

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
