#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "consensus/transport.h"
#include "model/cluster_version.h"

// The messages on the streams between the Raft transports of two nodes. convert_raft.h serializes
// them.

namespace vectron::cluster {

struct PeerId {
  NodeId node;
  StoreId store;

  bool operator==(const PeerId&) const = default;
};

// The first message of every stream. Identifies the sender and the intended recipient.
struct StreamHello {
  VersionRange versions;  // The cluster versions that the sender supports.
  std::string cluster_id;
  PeerId from;
  PeerId to;
  std::string address;  // The sender's advertised address, or empty if it has none or omits it.
};

// The response to an accepted StreamHello.
struct StreamHelloAck {};

// A batch of Raft messages. A message that is too large for one frame is split into fragments, at
// most one per frame, so that urgent messages can be interleaved with them.
struct MessageFrame {
  // One fragment of a large message.
  struct Part {
    GroupId group;
    std::string bytes;
    uint64_t remaining_bytes = 0;  // Bytes remaining in later fragments.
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

// Starts a snapshot transfer, or resumes one after its stream broke.
struct SnapshotOffer {
  StreamHello hello;
  uint64_t transfer_id = 0;  // A random id that stays the same when the transfer resumes.
  std::string name;          // See consensus::SnapshotTransfer.
  consensus::GroupMessage message;
  std::vector<SnapshotFile> files;
};

// The number of bytes of the concatenated files that have arrived. The next chunk starts there.
struct SnapshotProgress {
  uint64_t received_bytes = 0;
};

// A range of bytes from a single file.
struct SnapshotChunk {
  uint64_t offset = 0;  // Offset in the concatenated files.
  std::string bytes;
  uint64_t checksum = 0;  // See ChecksumOf.
  bool is_last = false;   // The final chunk of the snapshot.
};

// Returns the XXH3 hash of the chunk's bytes, seeded with its offset.
uint64_t ChecksumOf(const SnapshotChunk& chunk);

}  // namespace vectron::cluster
