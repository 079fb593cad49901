#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "index/index.h"
#include "vectron/internal/shard_index.pb.h"

namespace vectron::shard {

using index::IndexFilePtr;
using index::SavedIndex;

// The directory of a shard's indexes. It has immutable files, and a manifest that lists those that
// the next start may use. Everything in it can be made again from the store.
//
// Invariant: the manifest is never ahead of the store on disk. Otherwise a crash could give one of
// its numbers to another point. Thread-safe.
class IndexDirectory {
 public:
  explicit IndexDirectory(std::string path) : path_(std::move(path)) {}

  // Reads the manifest, and deletes all files that it does not list. A damaged manifest counts as
  // empty, and so does one that is ahead of a store whose next number is `end`.
  StatusOr<std::vector<SavedIndex>> Open(uint64_t end);

  // Returns a path that was never used. Creates the directory if necessary.
  StatusOr<IndexFilePtr> NewFile(std::string_view suffix);

  // Returns what the manifest lists.
  std::vector<SavedIndex> saved() const;
  bool IsSaved(const std::vector<SavedIndex>& indexes) const;
  // Replaces the manifest. The store must have been flushed since `indexes` last changed. Calls
  // must not overlap.
  Status Save(std::vector<SavedIndex> indexes);

  const std::string& path() const { return path_; }

 private:
  const std::string path_;
  std::atomic<uint64_t> next_file_{1};
  mutable Mutex mutex_;
  std::vector<SavedIndex> saved_ ABSL_GUARDED_BY(mutex_);
};

inline std::string IndexDirOf(const std::string& state_dir) { return state_dir + "/index"; }

// Creates the index directory `dir` with links to the files of `indexes`, or copies of them. Leaves
// out an index whose files cannot be read.
Status CopyIndexes(std::vector<SavedIndex> indexes, const std::string& dir);

// Checks the untrusted index directory `dir` of a store whose next number is `end`, and removes the
// indexes that must not be used. An error of `on_progress` stops it.
Status RemoveInvalidIndexes(const std::string& dir, uint64_t end,
                            const std::function<Status()>& on_progress);
// Removes the manifest of the index directory `dir`, so that none of its indexes is used.
Status RemoveIndexManifest(const std::string& dir);

}  // namespace vectron::shard
