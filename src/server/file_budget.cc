#include "server/file_budget.h"

#include <sys/resource.h>

#include <algorithm>
#include <limits>

#include "storage/open_file_allocator.h"

namespace vectron::server {
namespace {

// File descriptors reserved for Raft log segments, listeners, event loops and briefly opened files.
constexpr uint64_t kReservedFileCount = 64;
// The minimum number of file descriptors for one shard's store (a RocksDB instance). It is the
// lowest max_open_files that RocksDB accepts.
constexpr uint64_t kStoreFilesMin = storage::OpenFileAllocator::kShareMin;
constexpr uint64_t kShardCountLimit = 4096;
constexpr uint64_t kClientInterfaceCount = 2;  // REST and gRPC

}  // namespace

FileBudget FileBudget::Of(uint64_t open_files_max, size_t connections_requested) {
  const uint64_t usable = open_files_max - std::min(open_files_max, kReservedFileCount);
  // Client connections get at most a quarter of the usable descriptors, split between the APIs.
  const uint64_t connections = std::clamp<uint64_t>(usable / 4 / kClientInterfaceCount, 1,
                                                    std::max<size_t>(connections_requested, 1));
  const uint64_t for_stores = usable - std::min(usable, connections * kClientInterfaceCount);
  return {
      static_cast<size_t>(connections),
      static_cast<int>(std::min<uint64_t>(for_stores, std::numeric_limits<int>::max())),
      static_cast<size_t>(std::clamp<uint64_t>(for_stores / kStoreFilesMin, 1, kShardCountLimit))};
}

uint64_t OpenFilesMax() {
  rlimit files{};
  return getrlimit(RLIMIT_NOFILE, &files) == 0 ? files.rlim_cur : 1024;
}

}  // namespace vectron::server
