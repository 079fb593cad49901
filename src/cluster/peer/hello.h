#pragma once

#include <string>

#include "base/callback.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/peer/peer_unary_call.h"
#include "vectron/peer/placement.pb.h"

namespace vectron::cluster {

using peer::ProcessHello;

// Serves this node's ProcessHello. Thread-safe.
class HelloService final : public PeerUnaryService {
 public:
  // `identity` provides ProcessHello::address. If not null, it must outlive this object.
  explicit HelloService(ProcessHello hello, const IdentityService* identity = nullptr);

  // Replaces the ProcessHello that is served.
  void Set(ProcessHello hello);

  // Returns UNAVAILABLE, with both cluster ids, for a caller from a different cluster. Such a call
  // is meant for a node that had this address earlier. Serving it could access the wrong data,
  // because node and shard ids are not unique across clusters. An empty cluster id is accepted,
  // because a joining node has none yet.
  Status CheckCaller(const std::string& cluster_id) const;

 private:
  mutable Mutex mutex_;
  ProcessHello hello_ ABSL_GUARDED_BY(mutex_);
};

// Fetches the ProcessHello of the node at `address`. Errors: INVALID_ARGUMENT (malformed address),
// UNAVAILABLE, DEADLINE_EXCEEDED.
void FetchHello(PeerChannels* channels, const std::string& address, Deadline deadline,
                Callback<ProcessHello> done, const ExpectedPeer& expected = {});

}  // namespace vectron::cluster
