#pragma once

#include <cstdint>
#include <functional>
#include <map>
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

// Called periodically by long operations. Returning an error cancels the operation.
using CancellationCheck = std::function<Status()>;

inline constexpr char kLocksPrefix[] = "locks/";
// Objects with this prefix are not locks. They record that the backup target may contain unused
// files, which garbage collection should delete.
inline constexpr char kGcMarkerPrefix[] = "locks/garbage-";

// A reader-writer lock among all processes that use a backup target (the directory or bucket that
// holds backups). As in the restic backup tool, a process writes its own lock object to the target
// and then lists all lock objects. If two processes do this at once, at least one sees the other.
//
// The lock is a lease, which a background thread renews by writing the object again. Another
// process treats it as expired if its modification time is more than a lease before or after the
// store's present time, and then stays the same for two periods of renewal. A clock that jumps
// therefore neither ends a lock that is held nor prolongs one that is not. The holder uses its own
// monotonic clock, and as a safety margin treats the lease as expired before others do.
// Thread-safe.
class TargetLock {
 public:
  enum class Mode { kShared, kExclusive };

  // Returns null if another process holds a conflicting lock. Takes a third of the lease if such a
  // lock has expired, and replaces it with a garbage collection marker. `store` and `runtime` must
  // outlive the lock.
  static StatusOr<std::unique_ptr<TargetLock>> TryAcquire(ObjectStore* store, Mode mode,
                                                          Runtime* runtime, Duration lease,
                                                          const CancellationCheck& check);
  // Releases the lock. If that fails, the lock is released when its lease expires.
  ~TargetLock();

  // Returns UNAVAILABLE if the lease was not renewed in time. All later calls then fail too.
  Status CheckLease() const;

  const std::string& key() const { return key_; }
  // The keys of the garbage collection markers that existed when this lock was acquired.
  const std::vector<std::string>& gc_markers() const { return gc_markers_; }
  // The Unix time by the store's clock at which the lock was written.
  int64_t acquired_at_ms() const { return acquired_at_ms_; }

 private:
  TargetLock(ObjectStore* store, Mode mode, Runtime* runtime, Duration lease);
  Status Renew();
  StatusOr<bool> HasConflict(const CancellationCheck& check);
  // Returns the modification times of the other locks that conflict with this one, by key. Updates
  // gc_markers_ and acquired_at_ms_.
  StatusOr<std::map<std::string, int64_t>> ListConflicting();

  ObjectStore& store_;
  const Mode mode_;
  Runtime& runtime_;
  const Duration lease_;
  const std::string key_;
  // These three are constant once the lock is acquired.
  bool is_written_ = false;
  std::vector<std::string> gc_markers_;
  int64_t acquired_at_ms_ = 0;
  mutable Mutex mutex_;
  TimePoint renewed_at_ ABSL_GUARDED_BY(mutex_);
  std::optional<PeriodicTask> renewal_;
};

}  // namespace vectron::backup
