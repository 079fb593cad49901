#pragma once

#include <memory>

#include "cluster/peer/detachable_ptr.h"
#include "cluster/raft/incoming_call.h"
#include "cluster/raft/raft_transport.h"

namespace vectron::cluster {

// Create the handlers for the streams that PeerLink and SnapshotSender open. `transport` must
// outlive the streams. A stream fails if no transport is attached.
std::shared_ptr<IncomingCall> MakeIncomingMessages(DetachablePtr<RaftTransport>* transport);
std::shared_ptr<IncomingCall> MakeIncomingSnapshot(DetachablePtr<RaftTransport>* transport);

}  // namespace vectron::cluster
