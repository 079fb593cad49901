#include "worker/compactor.h"

#include <prometheus/counter.h>
#include <prometheus/gauge.h>

#include <algorithm>
#include <utility>

#include "base/coverage_mark.h"
#include "base/logging.h"
#include "base/responder.h"
#include "base/thread.h"
#include "shard/maintenance/compaction.h"

namespace vectron::worker {
namespace {

// An automatic run (RunDueCompactions) compacts one shard after another for this long. Each
// compaction truncates its shard's Raft log. The run then purges the log, that is, rewrites the log
// files, which all shards share, without the truncated entries.
constexpr std::chrono::seconds kAutomaticRunTimeMax{10};
// The pause between two automatic runs is as long as the first one took, up to this limit. There is
// no pause while the process is near its memory limit.
constexpr Duration kPauseMax = std::chrono::minutes(1);
// How long to wait before purging discarded log entries, such as those of a deleted Raft group. The
// delay lets one purge cover all shards of a dropped collection.
constexpr std::chrono::seconds kDiscardedEntriesPurgeDelay{10};
// How long a compaction waits for the Raft log to be truncated. Lagging replicas and snapshot
// transfers delay the truncation. An interrupted snapshot transfer can delay it by one minute, so a
// compaction that a client requested waits longer than that.
constexpr std::chrono::seconds kAutomaticTruncationTimeout{10};
constexpr std::chrono::seconds kRequestedTruncationTimeout{90};
// How long an automatic compaction waits for an export that still reads the garbage. One that a
// client requested, or that must free memory, does not wait.
constexpr Duration kViewWaitMax = std::chrono::minutes(1);
constexpr std::chrono::milliseconds kPollPeriod{50};

// Deleted records can remain in RocksDB's block cache. Clearing the cache slows down all shards, so
// compactions clear it only if they removed at least this many bytes of records.
constexpr uint64_t kStaleCacheBytes = 16 << 20;

prometheus::Counter& CompactionCounter(MetricsRegistry* metrics, const char* outcome) {
  return prometheus::BuildCounter()
      .Name("vectron_compactions_total")
      .Help("Compactions of shard replicas, by outcome")
      .Register(*metrics)
      .Add({{"outcome", outcome}});
}

}  // namespace

struct Compactor::Job {
  ShardId shard;
  cluster::ReadOptions read;
  HostedShardPtr hosted;  // Null if the shard is no longer on this worker.
  std::atomic<bool> cancelled{false};
  std::optional<shard::Compaction> compaction;
  Status status;
};

Compactor::Compactor(const Environment& environment, Duration delay_max, bool always_erases)
    : environment_(environment),
      delay_max_(delay_max),
      always_erases_(always_erases),
      completed_(CompactionCounter(environment.metrics, "completed")),
      failed_(CompactionCounter(environment.metrics, "failed")),
      shards_with_garbage_(prometheus::BuildGauge()
                               .Name("vectron_worker_shards_with_garbage")
                               .Help("Shard replicas that still hold deleted or overwritten data")
                               .Register(*environment.metrics)
                               .Add({})),
      log_clean_at_(environment.runtime->Now()),
      thread_(environment.runtime, {.name = "compactor", .queue_length_max = 64}) {}

Compactor::~Compactor() { Stop(); }

void Compactor::Stop() {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    for (Job* job : jobs_) job->cancelled = true;
  }
  thread_.Stop();
}

bool Compactor::ShouldRun(const Job& job) const {
  const HostedShardPtr current = environment_.table->Find(job.shard);
  return !stopping_ && current != nullptr && current->shard == job.hosted->shard &&
         environment_.runtime->Now() < job.read.deadline &&
         (job.read.cancelled == nullptr || !*job.read.cancelled);
}

bool Compactor::IsMemoryFull() const {
  return environment_.memory != nullptr &&
         environment_.memory->Pressure() != MemoryPressure::kNormal;
}

// A task usually runs at background priority. While memory is full, it runs at normal priority,
// because writes depend on the memory that it frees. Each task gets a new thread, because an
// unprivileged thread that has lowered its priority cannot raise it again.
bool Compactor::TrySubmit(std::function<void()> task) {
  return thread_.TrySubmit([this, task = std::move(task)] {
    const auto priority = IsMemoryFull() ? ThreadPriority::kNormal : ThreadPriority::kBackground;
    environment_.runtime->StartThread("compaction", priority, task).Join();
  });
}

void Compactor::Tick() {
  const TimePoint now = environment_.runtime->Now();
  const bool is_memory_full = IsMemoryFull();
  MutexLock lock(mutex_);
  for (Job* job : jobs_) {
    if (!ShouldRun(*job)) job->cancelled = true;
  }
  if (!environment_.host->HasDiscardedEntries()) log_clean_at_ = now;
  bool has_work = now - log_clean_at_ >= kDiscardedEntriesPurgeDelay;
  std::map<ShardId, Replica> previous = std::exchange(replicas_, {});
  for (const HostedShardPtr& hosted : environment_.table->All()) {
    const shard::GarbageStats garbage = hosted->shard->applied().garbage;
    if (garbage.empty()) continue;
    Replica& replica = replicas_[hosted->info.id] = previous[hosted->info.id];
    const ShardStats stats = hosted->shard->Stats();
    const CompactionSchedule::ReplicaStats replica_stats{
        .garbage = garbage,
        .vector_count = stats.indexed_vector_count + stats.unindexed_vector_count,
        .store_bytes = stats.store_bytes + hosted->shard->StoreStats().memtable_bytes,
        .is_memory_full = is_memory_full};
    if (!replica.due_since && replica.schedule.IsDue(replica_stats, now, delay_max_)) {
      replica.due_since = now;
    }
    has_work |= replica.due_since.has_value();
  }
  shards_with_garbage_.Set(static_cast<double>(replicas_.size()));
  const bool may_run = is_memory_full ? next_run_ != TimePoint::max() : now >= next_run_;
  if (has_work && may_run && TrySubmit([this] { RunDueCompactions(); })) {
    next_run_ = TimePoint::max();
  }
}

std::optional<ShardId> Compactor::PopDueShard() {
  MutexLock lock(mutex_);
  for (const Job* job : jobs_) replicas_.erase(job->shard);
  std::optional<std::pair<TimePoint, ShardId>> oldest;
  for (const auto& [shard, replica] : replicas_) {
    if (replica.due_since && (!oldest || *replica.due_since < oldest->first)) {
      oldest.emplace(*replica.due_since, shard);
    }
  }
  if (!oldest) return std::nullopt;
  replicas_.erase(oldest->second);
  return oldest->second;
}

void Compactor::RunDueCompactions() {
  const TimePoint begin = environment_.runtime->Now();
  std::vector<std::unique_ptr<Job>> jobs;
  while (!stopping_ && environment_.runtime->Now() - begin < kAutomaticRunTimeMax) {
    const std::optional<ShardId> shard = PopDueShard();
    if (!shard) break;
    jobs.push_back(Begin(*shard, {}, kAutomaticTruncationTimeout,
                         IsMemoryFull() ? Duration() : kViewWaitMax, always_erases_));
    if (jobs.back()->status.ok()) CoverageMark("compacted_automatically");
  }
  Finish(jobs);
  const TimePoint end = environment_.runtime->Now();
  MutexLock lock(mutex_);
  log_clean_at_ = end;  // Set even if the purge failed, so that it is not retried immediately.
  next_run_ = end + std::min(end - begin, kPauseMax);
}

void Compactor::Compact(ShardId shard, const cluster::ReadOptions& read,
                        Callback<cluster::CompactResult> done) {
  auto responder = std::make_shared<Responder<cluster::CompactResult>>(std::move(done));
  const bool queued = TrySubmit([this, shard, read, responder] {
    std::vector<std::unique_ptr<Job>> jobs;
    const Job& job = *jobs.emplace_back(
        Begin(shard, read, kRequestedTruncationTimeout, {}, /*is_erasure=*/true));
    Finish(jobs);
    if (!job.status.ok()) return (*responder)(job.status);
    (*responder)(cluster::CompactResult{job.hosted->shard->Stats().store_bytes});
  });
  if (!queued && !stopping_)
    (*responder)(MakeError(Reason::kOverloaded, "too many compactions are queued"));
}

void Compactor::PurgeDiscardedEntries(Callback<cluster::CompactResult> done) {
  auto responder = std::make_shared<Responder<cluster::CompactResult>>(std::move(done));
  const bool queued = TrySubmit([this, responder] {
    consensus::Host& host = *environment_.host;
    const Status purged = host.HasDiscardedEntries() ? host.PurgeLog(stopping_) : OkStatus();
    purged.ok() ? (*responder)(cluster::CompactResult()) : (*responder)(purged);
  });
  if (!queued && !stopping_)
    (*responder)(MakeError(Reason::kOverloaded, "too many compactions are queued"));
}

std::unique_ptr<Compactor::Job> Compactor::Begin(ShardId shard, const cluster::ReadOptions& read,
                                                 Duration log_timeout, Duration view_wait_max,
                                                 bool is_erasure) {
  auto job = std::make_unique<Job>();
  job->shard = shard;
  job->read = read;
  job->hosted = environment_.table->Find(shard);
  if (job->hosted == nullptr) {
    job->status = MakeError(Reason::kShardNotFound, "the replica is no longer on this worker");
    return job;
  }
  {
    MutexLock lock(mutex_);
    job->cancelled = !ShouldRun(*job);
    jobs_.insert(job.get());
  }
  job->status = job->compaction.emplace(job->hosted->shard.get(), &job->cancelled, is_erasure)
                    .Run(view_wait_max);
  if (!job->status.ok()) {
    // Destroy the compaction now. If a snapshot has replaced the shard's data, the compaction's
    // reference would keep the old data from being freed.
    job->compaction.reset();
    return job;
  }
  const Deadline deadline = environment_.runtime->Now() + log_timeout;
  while (true) {
    job->status = environment_.host->RequestLogTruncation(GroupOf(shard), job->compaction->index());
    if (ReasonOf(job->status) != Reason::kUnavailable || job->cancelled ||
        environment_.runtime->Now() >= deadline) {
      return job;
    }
    environment_.runtime->SleepFor(kPollPeriod);
  }
}

void Compactor::Finish(const std::vector<std::unique_ptr<Job>>& jobs) {
  const bool has_discarded_entries = environment_.host->HasDiscardedEntries();
  uint64_t record_bytes = 0;
  Status purged;
  if (has_discarded_entries ||
      std::any_of(jobs.begin(), jobs.end(), [](const auto& job) { return job->status.ok(); })) {
    purged = environment_.host->PurgeLog(stopping_);
    if (!purged.ok()) VECTRON_LOG_WARN("cannot purge the Raft log: {}", purged.ToString());
  }
  for (const std::unique_ptr<Job>& job : jobs) {
    job->status.Update(purged);
    if (job->status.ok()) record_bytes += job->hosted->shard->applied().garbage.record_bytes;
    if (job->status.ok()) job->status = job->compaction->Commit();
    if (job->status.ok()) {
      completed_.Increment();
      VECTRON_LOG_INFO("shard {}: compacted up to log index {}", job->shard.value(),
                       job->compaction->index().value());
    } else if (!job->cancelled) {
      failed_.Increment();
      VECTRON_LOG_WARN("shard {}: compaction failed: {}", job->shard.value(),
                       job->status.ToString());
    }
    MutexLock lock(mutex_);
    jobs_.erase(job.get());
    replicas_.erase(job->shard);
  }
  if (has_discarded_entries || record_bytes >= kStaleCacheBytes)
    environment_.resources->DropCachedBlocks();
  ReleaseFreeHeap();
}

}  // namespace vectron::worker
