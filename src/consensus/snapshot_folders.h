#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "common/error.h"
#include "common/ids.h"
#include "consensus/executor.h"

namespace vectron::consensus {

// The folders of snapshots, of those that a process offers to others and of those that arrived.
// Each may be as large as a shard, so few are offered at a time; whoever needs one more asks again
// later. They are deleted in the background: that takes long.
//
// Thread-safe. Outlives the folders.
class SnapshotFolders {
 public:
  // Exists as long as someone holds it; then what is at `path` is deleted.
  class Folder {
   public:
    Folder(SnapshotFolders* owner, std::string path) : owner_(owner), path_(std::move(path)) {}
    ~Folder();
    Folder(const Folder&) = delete;
    Folder& operator=(const Folder&) = delete;

    const std::string& path() const { return path_; }
    // Of no other folder, ever, of this process's data.
    std::string name() const { return path_.substr(path_.rfind('/') + 1); }

   private:
    SnapshotFolders* const owner_;
    const std::string path_;
  };
  using FolderPtr = std::shared_ptr<const Folder>;

  // `root` is there already.
  SnapshotFolders(std::string root, int count_max, Executor* executor)
      : root_(std::move(root)), count_max_(count_max), executor_(executor) {}

  // A name that was never used before, with nothing there yet. Null: there are too many.
  FolderPtr TryMake(GroupId group, uint64_t incarnation);
  // Moves what arrived at `path` to where no further attempt to send the same can touch it: the
  // sender may not have heard that it is here.
  StatusOr<std::string> Adopt(GroupId group, const std::string& path);
  // Whether a snapshot of the group, outgoing or incoming, is on disk: a folder "<group>-...".
  bool HasAny(GroupId group) const;
  // Deletes in the background what is at `path`.
  void Remove(std::string path);

 private:
  const std::string root_;
  const int count_max_;
  Executor* const executor_;
  std::atomic<int> count_{0};
  std::atomic<uint64_t> next_{1};
};

}  // namespace vectron::consensus
