#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "backup/backup_service.h"
#include "backup/cluster_access.h"
#include "base/clock.h"
#include "base/metrics.h"

namespace vectron::backup {

struct EngineOptions {
  std::map<std::string, std::string> targets;  // URLs for OpenObjectStore, by name.
  // If not empty, the directory of kDefaultTarget unless `targets` defines that, and the free space
  // that backups must leave there.
  std::string default_dir;
  uint64_t default_dir_reserve_bytes = 0;
  // How long a target's lock or a staging collection outlives a process that has died.
  std::chrono::milliseconds lease{60'000};
  // How often each target is checked for files that a failure or a crash has left.
  std::chrono::milliseconds garbage_period{600'000};
};

// The BackupService of a node. Start and Stop must be called from one thread.
class BackupEngine : public BackupService {
 public:
  // Returns INVALID_ARGUMENT for an invalid target. `clock` and `metrics` must outlive the engine.
  static StatusOr<std::unique_ptr<BackupEngine>> Open(const EngineOptions& options,
                                                      const Clock* clock, MetricsRegistry* metrics);

  // Until this is called, requests fail with STARTING.
  virtual void Start(ClusterAccess cluster) = 0;
  // Cancels the jobs and waits for them. Calls that they have abandoned may still complete later.
  // Idempotent. Called by the destructor.
  virtual void Stop() = 0;
};

}  // namespace vectron::backup
