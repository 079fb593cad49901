#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/ids.h"
#include "consensus/transport.h"

// What the streams between the Raft hosts of two processes carry. All of it can be encoded and
// decoded (peer/convert.h).

namespace vectron::rpc {

// Raised when processes of two versions would misunderstand each other.
inline constexpr uint32_t kPeerProtocol = 3;

struct PeerId {
  NodeId node;
  StoreId store;

  bool operator==(const PeerId&) const = default;
};

// The first message of every stream: who calls whom.
struct StreamHello {
  uint32_t protocol = kPeerProtocol;
  std::string cluster_id;
  PeerId from;
  PeerId to;
  std::string address;  // where others reach who calls; empty if nobody does, or it does not say
};

// The answer to one that is taken.
struct StreamWelcome {
  uint32_t protocol = kPeerProtocol;
};

// Messages. One that is too long for a frame comes in parts, of which there is one a frame, and
// between which urgent ones have their place.
struct MessageFrame {
  struct Part {
    GroupId group;
    std::string bytes;
    uint64_t missing_bytes = 0;  // that come with the next ones
  };
  std::vector<consensus::GroupMessage> messages;
  std::optional<Part> part;
};

// Snapshots ----------------------------------------------------------------------------

struct SnapshotFile {
  std::string path;  // below the snapshot's folder, with '/' between folders
  uint64_t size_bytes = 0;

  bool operator==(const SnapshotFile&) const = default;
};

// Begins to send a snapshot, or goes on with it after the stream broke.
struct SnapshotOffer {
  StreamHello hello;
  uint64_t transfer = 0;  // random, the same when it goes on
  std::string name;       // as in consensus::SnapshotTransfer
  consensus::GroupMessage message;
  std::vector<SnapshotFile> files;
};

// How many bytes of the files, one after the other, have arrived: the next chunk begins there.
struct SnapshotProgress {
  uint64_t received_bytes = 0;
};

// Bytes of one file, none of its neighbours.
struct SnapshotChunk {
  uint64_t begin = 0;  // as in SnapshotProgress
  std::string bytes;
  uint64_t checksum = 0;  // ChecksumOf
  bool is_last = false;   // all has been sent
};

// XXH3 of the bytes, seeded with their place.
uint64_t ChecksumOf(const SnapshotChunk& chunk);

}  // namespace vectron::rpc
