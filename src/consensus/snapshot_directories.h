#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "base/error.h"
#include "base/fair_executor.h"
#include "base/ids.h"

namespace vectron::consensus {

// Manages the directories of outgoing and incoming snapshots. Each can be as large as a shard, so
// the number of outgoing snapshots is limited and callers retry later when the limit is reached.
// Deletion is slow and runs in the background.
//
// Thread-safe. Must outlive the Directory objects that it creates.
class SnapshotDirectories {
 public:
  // Owns an outgoing snapshot directory and deletes it on destruction.
  class Directory {
   public:
    Directory(SnapshotDirectories* owner, std::string path)
        : owner_(owner), path_(std::move(path)) {}
    ~Directory();
    Directory(const Directory&) = delete;
    Directory& operator=(const Directory&) = delete;

    const std::string& path() const { return path_; }
    // Unique among all snapshots ever created from this node's data.
    std::string name() const { return path_.substr(path_.rfind('/') + 1); }

   private:
    SnapshotDirectories* const owner_;
    const std::string path_;
  };
  using DirectoryPtr = std::shared_ptr<const Directory>;

  // `root` must exist.
  SnapshotDirectories(std::string root, int count_max, FairExecutor* executor)
      : root_(std::move(root)), count_max_(count_max), executor_(executor) {}

  // Reserves a unique path for an outgoing snapshot, without creating the directory. Returns null
  // if `count_max` outgoing snapshots exist. `incarnation` increases each time the Raft log is
  // opened, which keeps the path unique across restarts.
  DirectoryPtr TryReserve(GroupId group, uint64_t incarnation);
  // Moves a received snapshot from `path` to a unique path and returns the new path. A sender that
  // missed the acknowledgment sends the snapshot again, which would overwrite the files at `path`.
  StatusOr<std::string> MoveToUniquePath(GroupId group, const std::string& path);
  // Returns true if an outgoing or incoming snapshot of the group is on disk.
  bool HasAny(GroupId group) const;
  // Deletes `path` in the background.
  void Remove(std::string path);

 private:
  const std::string root_;
  const int count_max_;
  FairExecutor* const executor_;
  std::atomic<int> outgoing_count_{0};
  std::atomic<uint64_t> next_id_{1};
};

}  // namespace vectron::consensus
