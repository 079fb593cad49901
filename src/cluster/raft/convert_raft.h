#pragma once

#include "base/error.h"
#include "cluster/peer/convert.h"
#include "cluster/raft/stream_messages.h"
#include "vectron/peer/raft.pb.h"

// Conversions for vectron/peer/raft.proto. See peer/convert.h.

namespace vectron {

VECTRON_DECLARE_PROTO(cluster::StreamHello, peer::StreamHello);
VECTRON_DECLARE_PROTO(cluster::MessageFrame, peer::MessageFrame);
VECTRON_DECLARE_PROTO(cluster::SnapshotHeader, peer::SnapshotHeader);

}  // namespace vectron
