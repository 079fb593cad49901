#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "backup/object_store.h"
#include "base/error.h"
#include "base/mutex.h"
#include "base/periodic_task.h"
#include "base/runtime.h"

namespace vectron::backup {

inline constexpr char kLocksPrefix[] = "locks/";
// Objects with this prefix are not locks. They record that the backup target may contain unused
// files, which garbage collection should delete.
inline constexpr char kGcMarkerPrefix[] = "locks/garbage-";

// A reader-writer lock among all processes that use a backup target (the directory or bucket that
// holds backups). As in the restic backup tool, a process writes its own lock object to the target
// and then lists all lock objects. If two processes do this at once, at least one sees the other.
//
// The lock is a lease, which a background thread renews by writing the object again. Other
// processes decide whether the lease has expired from the object store's modification times. The
// holder uses its own monotonic clock, and as a safety margin treats the lease as expired before
// they do. Thread-safe.
class TargetLock {
 public:
  enum class Mode { kShared, kExclusive };

  // Returns null if another process holds a conflicting lock. `store` and `runtime` must outlive
  // the lock.
  static StatusOr<std::unique_ptr<TargetLock>> TryAcquire(ObjectStore* store, Mode mode,
                                                          Runtime* runtime, Duration lease);
  // Releases the lock. If that fails, the lock is released when its lease expires.
  ~TargetLock();

  // Returns UNAVAILABLE if the lease was not renewed in time. All later calls then fail too.
  Status CheckLease() const;

  // The expired locks and garbage collection markers that existed when this lock was acquired.
  const std::vector<std::string>& stale_keys() const { return stale_keys_; }

 private:
  TargetLock(ObjectStore* store, Mode mode, Runtime* runtime, Duration lease);
  Status Renew();
  StatusOr<bool> HasConflict();

  ObjectStore& store_;
  const Mode mode_;
  Runtime& runtime_;
  const Duration lease_;
  const std::string key_;
  // is_written_ and stale_keys_ are constant once the lock is acquired.
  bool is_written_ = false;
  std::vector<std::string> stale_keys_;
  mutable Mutex mutex_;
  TimePoint renewed_at_ ABSL_GUARDED_BY(mutex_);
  std::optional<PeriodicTask> renewal_;
};

}  // namespace vectron::backup
