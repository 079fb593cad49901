#pragma once

#include "rpc/peer/attached.h"
#include "rpc/peer/raft/incoming_streams.h"
#include "rpc/peer/raft/raft_transport.h"
#include "rpc/service.h"

namespace vectron::rpc {

// Accepts the streams on which other nodes send Raft messages and snapshots. Thread-safe.
class RaftService final : public Service {
 public:
  RaftService() : Service("vectron.internal.Raft") {
    AddMethod("Messages", [this] { return MakeIncomingMessages(&transport_); });
    AddMethod("Snapshot", [this] { return MakeIncomingSnapshot(&transport_); });
  }

  // Routes streams to `transport`. While none is attached, streams fail with a retryable error.
  // Passing null detaches it, and it receives nothing after this returns. Detach a transport before
  // stopping it.
  void Attach(RaftTransport* transport) { transport_.Set(transport); }

 private:
  Attached<RaftTransport> transport_;
};

}  // namespace vectron::rpc
