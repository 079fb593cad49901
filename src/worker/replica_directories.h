#pragma once

#include <compare>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/ids.h"

namespace vectron::worker {

struct ReplicaKey {
  ShardId shard;
  ReplicaId replica;

  auto operator<=>(const ReplicaKey&) const = default;
};

// Manages this node's replica directories. Each is named after both the shard and the replica,
// because a new replica of a shard may be assigned before the old one has been deleted.
// Immutable.
class ReplicaDirectories {
 public:
  explicit ReplicaDirectories(std::string dir) : dir_(std::move(dir)) {}

  // Lists the replicas on disk. Replica id 0 denotes a legacy directory named after the shard
  // alone; see RenameFrom. Returns INVALID_ARGUMENT for an unexpected subdirectory and INTERNAL for
  // I/O errors.
  StatusOr<std::vector<ReplicaKey>> List() const;

  std::string PathOf(const ReplicaKey& key) const;
  bool Exists(const ReplicaKey& key) const;

  // Renames the directory of replica `from` of the same shard to that of `key`. Idempotent. The
  // default for `from` is the legacy directory.
  Status RenameFrom(const ReplicaKey& key, ReplicaId from = ReplicaId()) const;

  // Returns the id of the cluster in which the replica joined its group, or "" if it has not
  // joined. A replica that has joined must have a Raft log, or it could contradict its earlier
  // votes. Fails with CORRUPTION or INCOMPATIBLE_FORMAT.
  StatusOr<std::string> ClusterOf(const ReplicaKey& key) const;
  Status RecordCluster(const ReplicaKey& key, const std::string& cluster_id) const;

  Status Remove(const ReplicaKey& key) const;

 private:
  std::string ClusterPath(const ReplicaKey& key) const;

  const std::string dir_;
};

}  // namespace vectron::worker
