#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "backup/backup_service.h"
#include "backup/cluster_access.h"
#include "base/metrics.h"
#include "base/runtime.h"

namespace vectron::backup {

struct EngineOptions {
  // The backup targets (storage locations), as a map from name to a URL for OpenObjectStore.
  std::map<std::string, std::string> targets;
  // Whether a request may give such a URL in place of a target's name. That lets a client read and
  // write this node's files, and use its S3 credentials.
  bool allows_urls = false;
  // Directory of the default target. Ignored if the string is empty or if `targets` has an entry
  // named kDefaultTarget.
  std::string default_dir;
  uint64_t default_dir_reserve_bytes = 0;  // Free space that backups must leave in `default_dir`.
  // Lease duration for the lock on a target (TargetLock) and for the temporary collection that a
  // restore fills (StagingCollection). Both expire this long after their owner crashes.
  std::chrono::milliseconds lease{60'000};
  // How often each target is checked for unreferenced files left by a failed job or a crash, and
  // for backups that other nodes have made.
  std::chrono::milliseconds gc_period{600'000};
  // Limit the rate and the number of the files that this node copies to and from all targets.
  uint64_t bytes_per_second_max = 0;  // 0 means no limit.
  int stream_count = 4;
};

// The BackupService of a node. Start and Stop must be called from one thread.
class BackupEngine : public BackupService {
 public:
  // Returns INVALID_ARGUMENT for an invalid target. `runtime` and `metrics` must outlive the
  // engine.
  static StatusOr<std::unique_ptr<BackupEngine>> Open(const EngineOptions& options,
                                                      Runtime* runtime, MetricsRegistry* metrics);

  // For this node's worker, which may use it before Start and after Stop.
  virtual cluster::TargetAccess* target_access() = 0;

  // Until this is called, requests fail with STARTING.
  virtual void Start(ClusterAccess cluster) = 0;
  // Cancels all jobs, such as backups and restores, and waits for them. Requests that the jobs have
  // already sent to the cluster may still complete later. Idempotent. Called by the destructor.
  virtual void Stop() = 0;
};

}  // namespace vectron::backup
