#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "backup/backup_service.h"
#include "backup/job.h"
#include "base/callback.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread_pool.h"

namespace vectron::backup {

// Runs jobs, such as backups and restores, one at a time and in order on a low-priority thread.
// Clones, which are short, have a thread of their own. Keeps a history of recent jobs. Thread-safe.
class JobQueue {
 public:
  // `runtime` and `metrics` must outlive the queue.
  JobQueue(Runtime* runtime, MetricsRegistry* metrics);

  // Queues a job that calls `run`. `details` ends its JobInfo::description. The return value and
  // `done` are as in BackupService::Create.
  StatusOr<JobInfo> Submit(JobKind kind, BackupRef backup, std::string_view details,
                           std::function<Status(Job*)> run, Callback<JobInfo> done);
  std::vector<JobInfo> All() const;
  // Returns null if the id is unknown.
  std::shared_ptr<Job> Find(const std::string& id) const;
  // Cancels all jobs, waits for them, and rejects new ones. Idempotent.
  void Stop();

 private:
  void Run(Job* job, const std::function<Status(Job*)>& run);

  Runtime& runtime_;
  prometheus::Family<prometheus::Counter>& finished_jobs_counter_;
  mutable Mutex mutex_;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  std::deque<std::shared_ptr<Job>> jobs_ ABSL_GUARDED_BY(mutex_);
  // Declared last because their tasks use the other members.
  ThreadPool pool_;
  ThreadPool clone_pool_;
};

}  // namespace vectron::backup
