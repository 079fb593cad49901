#include "server/file_budget.h"

#include <sys/resource.h>

#include <algorithm>
#include <limits>

#include "storage/open_file_shares.h"

namespace vectron::server {
namespace {

// File descriptors reserved for log segments, listeners, event queues and briefly opened files.
constexpr uint64_t kReservedFileCount = 64;
// The minimum number of file descriptors for one shard's store. RocksDB reserves ten descriptors
// for its lock, manifest, log, directories and output files, and uses the rest for SST files.
constexpr uint64_t kStoreFilesMin = storage::OpenFileShares::kShareMin;
constexpr uint64_t kShardCountLimit = 4096;
constexpr uint64_t kClientInterfaceCount = 2;  // REST and gRPC

}  // namespace

FileBudget FileBudget::Of(uint64_t open_files_max, size_t connections_requested) {
  const uint64_t usable = open_files_max - std::min(open_files_max, kReservedFileCount);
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
