#include "consensus/snapshot_directories.h"

#include <fmt/format.h>

#include <filesystem>
#include <system_error>

#include "base/logging.h"

namespace vectron::consensus {
namespace {

void RemoveNow(const std::string& path) {
  std::error_code error;
  std::filesystem::remove_all(path, error);
  if (error) VECTRON_LOG_WARN("removing {}: {}", path, error.message());
}

}  // namespace

SnapshotDirectories::Directory::~Directory() {
  // The directory counts toward the limit on outgoing snapshots until it has been deleted.
  owner_->executor_->Submit(kSystemSchedulingKey, [owner = owner_, path = path_] {
    RemoveNow(path);
    owner->outgoing_count_.fetch_sub(1, std::memory_order_relaxed);
  });
}

SnapshotDirectories::DirectoryPtr SnapshotDirectories::TryReserve(GroupId group,
                                                                  uint64_t incarnation) {
  if (outgoing_count_.fetch_add(1, std::memory_order_relaxed) >= count_max_) {
    outgoing_count_.fetch_sub(1, std::memory_order_relaxed);
    return nullptr;
  }
  return std::make_shared<const Directory>(
      this, fmt::format("{}/{}-{}-{}", root_, group.value(), incarnation,
                        next_id_.fetch_add(1, std::memory_order_relaxed)));
}

StatusOr<std::string> SnapshotDirectories::MoveToUniquePath(GroupId group,
                                                            const std::string& path) {
  std::string new_path = fmt::format("{}/{}-arrived-{}", root_, group.value(),
                                     next_id_.fetch_add(1, std::memory_order_relaxed));
  std::error_code error;
  std::filesystem::rename(path, new_path, error);
  if (error) return Internal(fmt::format("moving {}: {}", path, error.message()));
  return new_path;
}

bool SnapshotDirectories::HasAny(GroupId group) const {
  const std::string prefix = fmt::format("{}-", group.value());
  std::error_code error;
  for (std::filesystem::directory_iterator it(root_, error), end; it != end; it.increment(error)) {
    if (it->path().filename().string().starts_with(prefix)) return true;
  }
  return error && error != std::errc::no_such_file_or_directory;
}

void SnapshotDirectories::Remove(std::string path) {
  executor_->Submit(kSystemSchedulingKey, [path = std::move(path)] { RemoveNow(path); });
}

}  // namespace vectron::consensus
