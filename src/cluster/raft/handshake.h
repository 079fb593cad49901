#pragma once

#include <string>

#include "base/clock.h"
#include "base/error.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/raft/stream_messages.h"

namespace vectron::cluster {

// The identity of this node.
struct ProcessIdentity {
  std::string cluster_id;
  PeerId id;
  std::string address = {};  // The advertised address, or empty if there is none.
  VersionRange versions = kSupportedVersions;
};

StreamHello HelloTo(const NodeInfo& peer, const ProcessIdentity& self);

// Validates the first message of an incoming stream. Returns INCOMPATIBLE_FORMAT if the sender
// does not support the cluster version or has no version in common with this node, and
// INVALID_ARGUMENT for any other mismatch. The error names both nodes. Retrying cannot succeed
// until the configuration or version of one of the nodes changes.
Status CheckHello(const StreamHello& hello, const ProcessIdentity& self,
                  const PeerDirectory& directory);
// Returns true if the peer rejected the stream, as opposed to a transient failure.
bool IsRejection(const Status& status);

// Rate-limits a repeated log message. Allows a status if it differs from the previous one, and
// otherwise once a minute. Not thread-safe.
class LogThrottle {
 public:
  bool ShouldLog(const Status& status, TimePoint now);

 private:
  Status last_;
  TimePoint logged_at_;
};

}  // namespace vectron::cluster
