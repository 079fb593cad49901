#include "backup/job.h"

#include "base/logging.h"

namespace vectron::backup {

JobInfo Job::info() const {
  MutexLock lock(mutex_);
  return info_;
}

void Job::Update(const std::function<void(JobInfo&)>& change) {
  MutexLock lock(mutex_);
  change(info_);
}

void Job::SetPhase(std::string phase) {
  MutexLock lock(mutex_);
  info_.phase = std::move(phase);
}

void Job::Warn(std::string warning) {
  constexpr size_t kWarningCountMax = 100;
  MutexLock lock(mutex_);
  VECTRON_LOG_WARN("backup: job {}: {}", info_.id, warning);
  if (info_.warnings.size() < kWarningCountMax) info_.warnings.push_back(std::move(warning));
}

void Job::RecordChange(std::string change) {
  MutexLock lock(mutex_);
  info_.changes.push_back(std::move(change));
}

Status Job::AddProgress(uint64_t bytes) {
  MutexLock lock(mutex_);
  info_.done_bytes += bytes;
  return CheckCancelled();
}

void Job::AddReused(uint64_t bytes) {
  MutexLock lock(mutex_);
  info_.reused_bytes += bytes;
}

Status Job::CheckCancelled() const {
  return cancelled_ ? MakeError(Reason::kCancelled, "the job was cancelled") : OkStatus();
}

Status Job::Sleep(Duration delay) const {
  runtime_.SleepFor(delay);
  return CheckCancelled();
}

}  // namespace vectron::backup
