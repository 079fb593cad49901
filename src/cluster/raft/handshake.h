#pragma once

#include <string>

#include "base/clock.h"
#include "base/error.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/raft/stream_messages.h"

namespace vectron::cluster {

// The identity of this node.
struct LocalNodeIdentity {
  std::string cluster_id;
  PeerId id;
  std::string address = {};  // The advertised address, or empty if there is none.
  VersionRange versions = kSupportedVersions;
};

StreamHello MakeStreamHello(const NodeInfo& peer, const LocalNodeIdentity& self);

// Validates the first message of an incoming Raft stream. Returns INCOMPATIBLE_FORMAT if the
// sender's range of supported versions excludes the current cluster version, or does not overlap
// this node's range. Returns INVALID_ARGUMENT for any other mismatch, such as a wrong cluster id.
// Retrying cannot succeed until one of the two nodes is reconfigured or upgraded.
Status CheckHello(const StreamHello& hello, const LocalNodeIdentity& self,
                  const PeerDirectory& directory);
// Returns true if the peer rejected the stream, as opposed to a transient failure.
bool IsRejection(const Status& status);

// Rate-limits a repeated log message. A status that differs from the previous one is logged at
// once. A repeated status is logged at most once a minute. Not thread-safe.
class LogThrottle {
 public:
  bool ShouldLog(const Status& status, TimePoint now);

 private:
  Status last_;
  TimePoint logged_at_;
};

}  // namespace vectron::cluster
