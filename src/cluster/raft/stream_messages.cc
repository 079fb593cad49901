#include "cluster/raft/stream_messages.h"

#include <xxhash.h>

namespace vectron::cluster {

uint64_t ChecksumOf(const SnapshotChunk& chunk) {
  return XXH3_64bits_withSeed(chunk.data().data(), chunk.data().size(), chunk.offset());
}

}  // namespace vectron::cluster
