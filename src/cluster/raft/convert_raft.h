#pragma once

#include "base/error.h"
#include "cluster/peer/convert.h"
#include "cluster/raft/stream_messages.h"
#include "vectron/peer/raft.pb.h"

// Conversions for vectron/peer/raft.proto. See peer/convert.h.

namespace vectron::cluster {

VECTRON_DECLARE_PROTO(StreamHello, peer::StreamHello);
VECTRON_DECLARE_PROTO(MessageFrame, peer::MessageFrame);
VECTRON_DECLARE_PROTO(SnapshotHeader, peer::SnapshotHeader);

}  // namespace vectron::cluster
