#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/mutex.h"
#include "index/index.h"
#include "shard/index/index_directory.h"
#include "shard/shard_options.h"
#include "storage/database.h"
#include "storage/file.h"

namespace vectron::shard {

// The settings, dependencies and index directory of one ShardState. Its indexes share the
// ownership, because a read view can keep an index after the state is gone. Thread-safe.
struct ShardContext final : index::IndexContext {
  ShardContext(ShardOptions shard_options, ShardEnvironment shard_environment, std::string dir)
      : options(std::move(shard_options)),
        environment(std::move(shard_environment)),
        directory(std::move(dir)) {
    runtime = environment.runtime;
    memory = environment.memory;
    pages = environment.pages;
    elastic_pages = environment.elastic_pages;
    cluster_version = environment.cluster_version;
    checkpoints = {options.checkpoint_interval, options.checkpoint_changed_fraction,
                   options.checkpoint_changed_min, options.checkpoint_wait_max};
    checkpoint_bytes_per_second_max = options.checkpoint_bytes_per_second_max;
  }

  StatusOr<IndexFilePtr> NewFile(std::string_view suffix, uint64_t expected_bytes) override {
    VECTRON_ASSIGN_OR_RETURN(IndexFilePtr file, directory.NewFile(suffix));
    if (expected_bytes > 0)
      VECTRON_RETURN_IF_ERROR(storage::RequireFreeSpace(directory.path(), expected_bytes));
    return file;
  }

  // The snapshot of the newest read view, or null. Every current index has received its writes.
  std::shared_ptr<const storage::Snapshot> published_snapshot() const {
    MutexLock lock(mutex_);
    return published_snapshot_.lock();
  }
  void set_published_snapshot(const std::shared_ptr<const storage::Snapshot>& snapshot) {
    MutexLock lock(mutex_);
    published_snapshot_ = snapshot;
  }

  const ShardOptions options;
  const ShardEnvironment environment;
  IndexDirectory directory;

 private:
  mutable Mutex mutex_;
  std::weak_ptr<const storage::Snapshot> published_snapshot_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::shard
