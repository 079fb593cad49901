#pragma once

#include <memory>

#include "cluster/peer/attached.h"
#include "cluster/raft/incoming_call.h"
#include "cluster/raft/raft_transport.h"

namespace vectron::cluster {

// Create the handlers for the streams that PeerLink and SnapshotSender open. `transport` must
// outlive the streams. A stream fails if no transport is attached.
std::shared_ptr<IncomingCall> MakeIncomingMessages(Attached<RaftTransport>* transport);
std::shared_ptr<IncomingCall> MakeIncomingSnapshot(Attached<RaftTransport>* transport);

}  // namespace vectron::cluster
