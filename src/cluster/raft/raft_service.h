#pragma once

#include "cluster/peer/detachable_ptr.h"
#include "cluster/raft/incoming_streams.h"
#include "cluster/raft/raft_transport.h"
#include "net/grpc/service.h"

namespace vectron::cluster {

// Accepts the streams on which other nodes send Raft messages and snapshots. Thread-safe.
class RaftService final : public net::Service {
 public:
  RaftService() : net::Service("vectron.peer.Raft") {
    AddMethod("Messages", [this] { return MakeMessageStreamHandler(&transport_); });
    AddMethod("Snapshot", [this] { return MakeSnapshotStreamHandler(&transport_); });
  }

  // Routes incoming streams to `transport`. While no transport is attached, streams fail with a
  // retryable error. Attach(nullptr) detaches the current transport, which receives nothing after
  // that call returns. Detach a transport before stopping it.
  void Attach(RaftTransport* transport) { transport_.Set(transport); }

 private:
  DetachablePtr<RaftTransport> transport_;
};

}  // namespace vectron::cluster
