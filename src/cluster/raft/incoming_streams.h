#pragma once

#include <memory>

#include "cluster/peer/detachable_ptr.h"
#include "cluster/raft/incoming_call.h"
#include "cluster/raft/raft_transport.h"

namespace vectron::cluster {

// These functions create the server-side handler for one gRPC stream from another node: a stream of
// Raft messages (sent by PeerLink) or of snapshot chunks (sent by SnapshotSender).
//
// The DetachablePtr must outlive the handler. The stream fails if the DetachablePtr does not
// currently point to a RaftTransport.
std::shared_ptr<IncomingCall> MakeMessageStreamHandler(DetachablePtr<RaftTransport>* transport);
std::shared_ptr<IncomingCall> MakeSnapshotStreamHandler(DetachablePtr<RaftTransport>* transport);

}  // namespace vectron::cluster
