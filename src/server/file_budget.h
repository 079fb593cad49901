#pragma once

#include <cstddef>
#include <cstdint>

namespace vectron::server {

// Divides the open file limit (RLIMIT_NOFILE) between client connections and the shards' RocksDB
// stores. The stores share one pool of descriptors (storage/open_file_allocator.h). The limits are
// low enough that connections and stores can all reach them at the same time, because a process
// that runs out of file descriptors hangs in unpredictable places.
struct FileBudget {
  size_t connections_max = 0;    // per interface (REST, gRPC)
  int store_open_files_max = 0;  // total over all stores
  size_t shard_count_max = 0;    // that are loaded at the same time

  static FileBudget Of(uint64_t open_files_max, size_t connections_requested);
};

// Returns the current soft limit on open files. The server raises it to the hard limit at startup.
uint64_t OpenFilesMax();

}  // namespace vectron::server
