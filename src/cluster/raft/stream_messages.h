#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "consensus/transport.h"
#include "model/cluster_version.h"
#include "vectron/peer/raft.pb.h"

// The messages on the streams between the Raft transports of two nodes. convert_raft.h serializes
// the structs.

namespace vectron::cluster {

struct PeerId {
  NodeId node;
  StoreId store;  // Identifies the node's data directory.

  bool operator==(const PeerId&) const = default;
};

// The first message of every stream. Identifies the sender and the intended recipient.
struct StreamHello {
  VersionRange versions;  // The cluster versions that the sender supports.
  std::string cluster_id;
  PeerId from;
  PeerId to;
  std::string address;  // The sender's advertised address. May be empty.
};

using peer::StreamHelloAck;

// A batch of Raft messages. A message that is too large for one frame is split into parts. Each
// frame carries at most one part, so that high-priority messages can be sent between the parts.
struct MessageFrame {
  // One part of a large message.
  struct Part {
    GroupId group;
    std::string bytes;
    uint64_t remaining_bytes = 0;  // Total size of the message's later parts.
  };
  std::vector<consensus::GroupMessage> messages;
  std::optional<Part> part;
};

// Snapshots ----------------------------------------------------------------------------

struct SnapshotFile {
  std::string path;  // Relative to the snapshot directory, with '/' separators.
  uint64_t size_bytes = 0;

  bool operator==(const SnapshotFile&) const = default;
};

// The first message of a snapshot stream. Starts a transfer, or resumes one after its stream broke.
// Serialized as the protobuf message SnapshotHeader.
struct SnapshotHeader {
  StreamHello hello;
  uint64_t transfer_id = 0;  // A random id that stays the same when the transfer resumes.
  std::string name;          // Identifies the snapshot's content (see consensus::SnapshotTransfer).
  consensus::GroupMessage message;  // The Raft message that accompanies the files.
  std::vector<SnapshotFile> files;
};

using peer::SnapshotChunk;
using peer::SnapshotProgress;

// Returns the XXH3 hash of the chunk's bytes, seeded with its offset.
uint64_t ChecksumOf(const SnapshotChunk& chunk);

}  // namespace vectron::cluster
