#include "worker/received_files.h"

#include <absl/strings/numbers.h>
#include <fmt/format.h>

#include <filesystem>
#include <system_error>
#include <vector>

#include "base/atomic_file.h"
#include "base/logging.h"
#include "base/sha256.h"
#include "shard/recovery/snapshot.h"
#include "storage/file.h"
#include "storage/files.h"

namespace vectron::worker {
namespace {

// An import that fails may have changed the other files, all of which are small.
bool IsWorthKeeping(const ShardFile& file) {
  return !shard::IsMutableFile(file.path) && IsSha256Hex(file.sha256);
}

}  // namespace

Status ReceivedFiles::Open() {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<std::string> names, storage::ListDirectory(dir_));
  MutexLock lock(mutex_);
  for (const std::string& name : names) {
    if (uint64_t shard = 0; absl::SimpleAtoi(name, &shard)) shards_.emplace(shard);
  }
  return OkStatus();
}

Status ReceivedFiles::Keep(ShardId shard, const ShardFile& file, const std::string& path) {
  if (!IsWorthKeeping(file)) return OkStatus();
  VECTRON_ASSIGN_OR_RETURN(const storage::File opened, storage::File::OpenForWriting(path));
  VECTRON_RETURN_IF_ERROR(opened.Sync());
  // A file that cannot be kept is only sent again.
  std::error_code error;
  if (MakeDirectories(DirOf(shard)).ok())
    std::filesystem::create_hard_link(path, DirOf(shard) + "/" + file.sha256, error);
  MutexLock lock(mutex_);
  shards_.insert(shard);
  return OkStatus();
}

bool ReceivedFiles::LinkTo(ShardId shard, const ShardFile& file, const std::string& path) const {
  if (!IsWorthKeeping(file)) return false;
  const std::string kept = DirOf(shard) + "/" + file.sha256;
  std::error_code error;
  if (std::filesystem::file_size(kept, error) != file.size_bytes) return false;
  std::filesystem::create_hard_link(kept, path, error);
  return !error;
}

void ReceivedFiles::Remove(ShardId shard) {
  {
    MutexLock lock(mutex_);
    shards_.erase(shard);
  }
  const Status removed = storage::RemoveTree(DirOf(shard));
  if (!removed.ok()) VECTRON_LOG_WARN("worker: {}", removed.ToString());
}

std::set<ShardId> ReceivedFiles::shards() const {
  MutexLock lock(mutex_);
  return shards_;
}

std::string ReceivedFiles::DirOf(ShardId shard) const {
  return fmt::format("{}/{}", dir_, shard.value());
}

}  // namespace vectron::worker
