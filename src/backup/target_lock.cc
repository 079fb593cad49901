#include "backup/target_lock.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>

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
                                                             Runtime* runtime, Duration lease,
                                                             const CancellationCheck& check) {
  std::unique_ptr<TargetLock> lock(new TargetLock(store, mode, runtime, lease));
  VECTRON_RETURN_IF_ERROR(lock->Renew());
  lock->is_written_ = true;
  lock->renewal_.emplace(
      runtime, PeriodicTask::Options{"backup-lock", lease / 6}, [self = lock.get()] {
        const Status renewed = self->Renew();
        if (!renewed.ok()) VECTRON_LOG_WARN("backup: cannot renew a lock: {}", renewed.ToString());
      });
  VECTRON_ASSIGN_OR_RETURN(const bool has_conflict, lock->HasConflict(check));
  if (has_conflict) return nullptr;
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

StatusOr<bool> TargetLock::HasConflict(const CancellationCheck& check) {
  VECTRON_ASSIGN_OR_RETURN(const auto others, ListConflicting());
  if (others.empty()) return false;
  const int64_t lease_ms = std::chrono::ceil<std::chrono::milliseconds>(lease_).count();
  for (const auto& [key, modified_at_ms] : others) {
    if (std::abs(modified_at_ms - acquired_at_ms_) <= lease_ms) return true;
  }
  for (const Deadline end = runtime_.Now() + lease_ / 3; runtime_.Now() < end;) {
    VECTRON_RETURN_IF_ERROR(check());
    runtime_.SleepFor(std::chrono::milliseconds(100));
  }
  VECTRON_ASSIGN_OR_RETURN(const auto remaining, ListConflicting());
  if (!std::includes(others.begin(), others.end(), remaining.begin(), remaining.end())) return true;
  for (const auto& [key, modified_at_ms] : remaining) {
    StringSource empty("");
    gc_markers_.push_back(fmt::format("{}{:016x}", kGcMarkerPrefix, runtime_.NewSeed()));
    VECTRON_RETURN_IF_ERROR(store_.Put(gc_markers_.back(), 0, &empty));
    VECTRON_RETURN_IF_ERROR(store_.Delete(key));
  }
  return false;
}

StatusOr<std::map<std::string, int64_t>> TargetLock::ListConflicting() {
  VECTRON_ASSIGN_OR_RETURN(const std::vector<ObjectInfo> objects, store_.List(kLocksPrefix));
  std::map<std::string, int64_t> conflicting;
  gc_markers_.clear();
  bool is_listed = false;
  for (const ObjectInfo& object : objects) {
    if (object.key == key_) {
      is_listed = true;
      acquired_at_ms_ = object.modified_at_ms;
    } else if (object.key.starts_with(kGcMarkerPrefix)) {
      gc_markers_.push_back(object.key);
    } else if (object.key.starts_with(LockPrefix(Mode::kExclusive)) ||
               (mode_ == Mode::kExclusive && object.key.starts_with(LockPrefix(Mode::kShared)))) {
      conflicting[object.key] = object.modified_at_ms;
    }
  }
  if (is_listed) return conflicting;
  return MakeError(Reason::kUnavailable,
                   "the backup target's object listing omits the lock that was just written");
}

}  // namespace vectron::backup
