#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"
#include "consensus/log/log_store.h"
#include "worker/replica_directories.h"

namespace vectron::worker {

struct ReplicaSalvageOptions {
  std::string shards_dir;
  std::string scratch_dir;  // Deleted and created again. Must be on the same file system.
  std::string quarantine_dir;
  // The log that holds the replica's entries, or null if none does.
  const consensus::LogStore* source_log = nullptr;
  bool is_source_log_damaged = false;
  // The log that the node will start with. If null, nothing is changed.
  consensus::LogStore* target_log = nullptr;
};

// Makes a stopped node's damaged replica of `shard` able to start again, from the points and log
// entries that are intact. Returns a description of what was kept and what may be lost, or "" if
// the replica is not damaged. The replica forgets its votes, so no other replica of the shard may
// ever run again. Errors: DISK_FULL, INTERNAL.
StatusOr<std::string> SalvageReplica(const cluster::CollectionInfo& collection,
                                     const cluster::ShardInfo& shard, ReplicaId replica,
                                     const ReplicaSalvageOptions& options);

// What a replica's own files tell about its shard and its collection.
struct ReplicaDescription {
  HashRange range;
  uint64_t range_version = 0;
  std::vector<VectorConfig> vectors;
  bool is_multitenant = false;
  uint64_t fence_version = 0;
};
// Reads the intact parts of the replica's store and of `options.source_log`, and changes neither.
// Returns CORRUPTION if neither has the shard's descriptor.
StatusOr<ReplicaDescription> DescribeReplica(const ReplicaKey& key,
                                             const ReplicaSalvageOptions& options);

}  // namespace vectron::worker
