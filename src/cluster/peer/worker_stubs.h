#pragma once

#include <map>
#include <memory>

#include "base/ids.h"
#include "base/mutex.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/peer/peer_directory.h"
#include "cluster/worker_api.h"

namespace vectron::cluster {

// Clients for the workers on other nodes, keyed by node id. Each stub looks up its node's current
// address in the PeerDirectory. Thread-safe.
class WorkerStubs {
 public:
  // `channels` and `directory` must outlive the stubs.
  WorkerStubs(PeerChannels* channels, const PeerDirectory* directory);
  // No call may be in flight.
  ~WorkerStubs();
  WorkerStubs(const WorkerStubs&) = delete;
  WorkerStubs& operator=(const WorkerStubs&) = delete;

  // Returns the stub for `node`, valid for the lifetime of this object. A call fails with
  // UNAVAILABLE if the node is unknown or the request definitely was not sent. A write whose
  // response is lost fails with OUTCOME_UNKNOWN.
  WorkerApi* Find(NodeId node);

 private:
  class Stub;

  PeerChannels& channels_;
  const PeerDirectory& directory_;
  Mutex mutex_;
  std::map<NodeId, std::unique_ptr<Stub>> stubs_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::cluster
