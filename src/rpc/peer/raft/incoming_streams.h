#pragma once

#include <memory>

#include "rpc/peer/attached.h"
#include "rpc/peer/raft/incoming_call.h"
#include "rpc/peer/raft/raft_transport.h"

namespace vectron::rpc {

// Create the handlers for the streams that PeerLink and SnapshotSender open. `transport` must
// outlive the streams. A stream fails if no transport is attached.
std::shared_ptr<IncomingCall> MakeIncomingMessages(Attached<RaftTransport>* transport);
std::shared_ptr<IncomingCall> MakeIncomingSnapshot(Attached<RaftTransport>* transport);

}  // namespace vectron::rpc
