#pragma once

#include <cstddef>
#include <cstdint>

namespace vectron::server {

// Divides the open file limit (RLIMIT_NOFILE) between client connections and the shards' RocksDB
// stores. The stores share one pool of descriptors (storage/open_file_shares.h). The division
// assumes the worst case, because a process that runs out of file descriptors hangs in
// unpredictable places.
struct FileBudget {
  size_t connections_max = 0;    // per interface (REST, gRPC)
  int store_open_files_max = 0;  // total over all stores
  size_t shard_count_max = 0;

  static FileBudget Of(uint64_t open_files_max, size_t connections_requested);
};

// The current soft limit on open files, which SetUpProcess raises to the hard limit.
uint64_t OpenFilesMax();

}  // namespace vectron::server
