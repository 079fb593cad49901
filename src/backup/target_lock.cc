#include "backup/target_lock.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "backup/streams.h"
#include "base/logging.h"

namespace vectron::backup {
namespace {

std::string LockPrefix(TargetLock::Mode mode) {
  return std::string(kLocksPrefix) + (mode == TargetLock::Mode::kShared ? "shared-" : "exclusive-");
}

}  // namespace

TargetLock::TargetLock(ObjectStore* store, Mode mode, Runtime* runtime, Duration lease)
    : store_(*store),
      mode_(mode),
      runtime_(*runtime),
      lease_(lease),
      key_(fmt::format("{}{:016x}", LockPrefix(mode), runtime->NewSeed())),
      renewed_at_(runtime->Now()) {}

StatusOr<std::unique_ptr<TargetLock>> TargetLock::TryAcquire(ObjectStore* store, Mode mode,
                                                             Runtime* runtime, Duration lease) {
  std::unique_ptr<TargetLock> lock(new TargetLock(store, mode, runtime, lease));
  VECTRON_RETURN_IF_ERROR(lock->Renew());
  lock->is_written_ = true;
  VECTRON_ASSIGN_OR_RETURN(const bool has_conflict, lock->HasConflict());
  if (has_conflict) return nullptr;
  lock->renewal_.emplace(
      runtime, PeriodicTask::Options{"backup-lock", lease / 6}, [self = lock.get()] {
        const Status renewed = self->Renew();
        if (!renewed.ok()) VECTRON_LOG_WARN("backup: cannot renew a lock: {}", renewed.ToString());
      });
  return lock;
}

TargetLock::~TargetLock() {
  renewal_.reset();
  if (is_written_) store_.Delete(key_).IgnoreError();
}

Status TargetLock::CheckLease() const {
  MutexLock lock(mutex_);
  // Treat the lease as expired after three quarters of its duration. The last quarter is a safety
  // margin in which the caller's next request to the object store can complete.
  if (runtime_.Now() < renewed_at_ + lease_ * 3 / 4) return OkStatus();
  return MakeError(Reason::kUnavailable, "the backup target's lock could not be renewed in time");
}

Status TargetLock::Renew() {
  VECTRON_RETURN_IF_ERROR(CheckLease());
  const TimePoint begin = runtime_.Now();
  StringSource empty("");
  VECTRON_RETURN_IF_ERROR(store_.Put(key_, 0, &empty));
  VECTRON_RETURN_IF_ERROR(CheckLease());
  MutexLock lock(mutex_);
  renewed_at_ = begin;
  return OkStatus();
}

StatusOr<bool> TargetLock::HasConflict() {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<ObjectInfo> objects, store_.List(kLocksPrefix));
  const auto own = std::find_if(objects.begin(), objects.end(),
                                [this](const ObjectInfo& object) { return object.key == key_; });
  if (own == objects.end()) {
    return MakeError(Reason::kUnavailable,
                     "the backup target's object listing omits the lock that was just written");
  }
  const int64_t expiry_cutoff_ms =
      own->modified_at_ms - std::chrono::ceil<std::chrono::milliseconds>(lease_).count();
  for (const ObjectInfo& object : objects) {
    if (object.key == key_) continue;
    const bool is_exclusive = object.key.starts_with(LockPrefix(Mode::kExclusive));
    const bool is_lock = is_exclusive || object.key.starts_with(LockPrefix(Mode::kShared));
    // The same prefix also holds markers that request a garbage collection of the backup target.
    // They never conflict with a lock, and are reported in stale_keys() with the expired locks.
    if (!is_lock && !object.key.starts_with(kGcMarkerPrefix)) continue;
    if (!is_lock || object.modified_at_ms < expiry_cutoff_ms) {
      stale_keys_.push_back(object.key);
    } else if (is_exclusive || mode_ == Mode::kExclusive) {
      return true;
    }
  }
  return false;
}

}  // namespace vectron::backup
