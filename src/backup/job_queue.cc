#include "backup/job_queue.h"

#include <fmt/format.h>

#include <utility>

#include "base/logging.h"

namespace vectron::backup {
namespace {

constexpr size_t kQueuedJobsMax = 32;
// Larger than the maximum number of queued and running jobs, so that only finished jobs are evicted
// from the history.
constexpr size_t kJobHistoryMax = 128;

}  // namespace

std::string_view JobKindName(JobKind kind) {
  switch (kind) {
    case JobKind::kCreate:
      return "create";
    case JobKind::kRestore:
      return "restore";
    case JobKind::kVerify:
      return "verify";
    case JobKind::kDelete:
      return "delete";
    case JobKind::kClone:
      return "clone";
  }
  return "unknown";
}

JobQueue::JobQueue(Runtime* runtime, MetricsRegistry* metrics)
    : runtime_(*runtime),
      finished_jobs_counter_(
          prometheus::BuildCounter()
              .Name("vectron_backup_jobs_total")
              .Help("Backup jobs that this node has finished, by kind and result")
              .Register(*metrics)),
      pool_(runtime, {.name = "backup",
                      .queue_length_max = kQueuedJobsMax,
                      .priority = ThreadPriority::kBackground}),
      clone_pool_(runtime, {.name = "clone", .queue_length_max = kQueuedJobsMax}) {
  // Create all series at zero, so that alerts on increase() see the first increment.
  for (const JobKind kind :
       {JobKind::kCreate, JobKind::kRestore, JobKind::kVerify, JobKind::kDelete, JobKind::kClone}) {
    for (const char* result : {"succeeded", "failed"}) {
      finished_jobs_counter_.Add({{"kind", std::string(JobKindName(kind))}, {"result", result}});
    }
  }
}

StatusOr<JobInfo> JobQueue::Submit(JobKind kind, BackupRef backup, std::string_view details,
                                   std::function<Status(Job*)> run, Callback<JobInfo> done) {
  JobInfo info;
  info.id = fmt::format("{:016x}", runtime_.NewSeed());
  info.kind = kind;
  info.backup = std::move(backup);
  info.phase = "queued";
  info.description = fmt::format("job {}: {}", info.id, JobKindName(kind));
  if (kind != JobKind::kClone)
    info.description +=
        fmt::format(" backup {} in target {}", info.backup.name, info.backup.target);
  info.description += details;
  const auto job = std::make_shared<Job>(&runtime_, info);
  auto task = [this, job, run = std::move(run),
               done = std::make_shared<Callback<JobInfo>>(std::move(done))] {
    Run(job.get(), run);
    if (*done) (*done)(job->info());
  };
  MutexLock lock(mutex_);
  if (stopping_) return MakeError(Reason::kShuttingDown, "the node is shutting down");
  if (!(kind == JobKind::kClone ? clone_pool_ : pool_).TrySubmit(std::move(task))) {
    return MakeError(Reason::kOverloaded,
                     fmt::format("{} backup jobs are already queued on this node", kQueuedJobsMax),
                     {{"retry_after_ms", "1000"}});
  }
  jobs_.push_back(job);
  if (jobs_.size() > kJobHistoryMax) jobs_.pop_front();
  return info;
}

void JobQueue::Run(Job* job, const std::function<Status(Job*)>& run) {
  job->Update([this](JobInfo& info) {
    info.state = JobState::kRunning;
    info.phase = "starting";
    info.started_at_ms = runtime_.WallTimeMs();
  });
  Status status = job->CheckCancelled();
  if (status.ok()) status = run(job);
  if (ReasonOf(status) == Reason::kCancelled) {
    MutexLock lock(mutex_);
    if (stopping_) status = MakeError(Reason::kShuttingDown, "the node stopped during the job");
  }
  const JobInfo job_info = job->info();
  const char* const result = status.ok() ? "succeeded" : "failed";
  finished_jobs_counter_
      .Add({{"kind", std::string(JobKindName(job_info.kind))}, {"result", result}})
      .Increment();
  const std::string summary = fmt::format("backup: {} {}", job_info.description, result);
  if (status.ok()) {
    VECTRON_LOG_INFO("{}", summary);
  } else {
    VECTRON_LOG_WARN("{}: {}", summary, status.ToString());
  }
  job->Update([&](JobInfo& info) {
    info.state = status.ok() ? JobState::kSucceeded : JobState::kFailed;
    info.error = status;
    if (status.ok()) info.phase = "done";
    info.finished_at_ms = runtime_.WallTimeMs();
  });
}

std::vector<JobInfo> JobQueue::All() const {
  MutexLock lock(mutex_);
  std::vector<JobInfo> all;
  for (const std::shared_ptr<Job>& job : jobs_) all.push_back(job->info());
  return all;
}

std::shared_ptr<Job> JobQueue::Find(const std::string& id) const {
  MutexLock lock(mutex_);
  for (const std::shared_ptr<Job>& job : jobs_) {
    if (job->info().id == id) return job;
  }
  return nullptr;
}

void JobQueue::Stop() {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    for (const std::shared_ptr<Job>& job : jobs_) job->Interrupt();
  }
  pool_.Stop();
  clone_pool_.Stop();
}

}  // namespace vectron::backup
