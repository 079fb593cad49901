#include "embedding/model_queue.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "model/collection.h"

namespace vectron::embedding {
namespace {

// A waiting request holds a connection and memory that other requests need. These limits keep a
// stalled provider from taking all of either. Each client gets a share of them. The first job
// always fits, and small ones may exceed the byte limit, so that a bulk write cannot lock out
// queries.
constexpr size_t kJobCountMax = 512;
constexpr size_t kJobBytesMax = 32 << 20;
constexpr size_t kSmallJobBytesMax = 32 << 10;

// Providers limit the size of a call. A longer text is sent alone.
constexpr size_t kBatchBytesMax = 512 << 10;
constexpr std::chrono::milliseconds kSweepPeriod{100};
constexpr uint32_t kSpareThreadCount = 4;

Status ShuttingDownError() { return MakeError(Reason::kShuttingDown, "the node is shutting down"); }

}  // namespace

struct ModelQueue::Job {
  gateway::EmbeddingRequest request;
  Callback<gateway::Embeddings> done;
  size_t bytes = 0;  // Of the texts and their vectors.
  std::atomic<bool> has_failed{false};

  // Guarded by the queue's mutex until the job is retired.
  size_t next_text = 0;      // The job is in the queue while this is below the number of texts.
  size_t running_count = 0;  // Batches in flight. They read `request.cancelled`, so `done` waits.
  gateway::Embeddings vectors;
  Status status;
};

ModelQueue::ModelQueue(const ModelConfig& config, Runtime* runtime, MetricsRegistry* metrics)
    : batch_size_(config.batch_size),
      concurrency_(config.concurrency),
      runtime_(*runtime),
      client_(config, runtime, metrics),
      pending_gauge_(prometheus::BuildGauge()
                         .Name("vectron_embedding_pending_requests")
                         .Help("Requests that are waiting for an embedding provider")
                         .Register(*metrics)
                         .Add({{"model", config.name}})),
      job_count_(kJobCountMax),
      job_bytes_(kJobBytesMax, kSmallJobBytesMax),
      timers_(runtime, "embed-timer") {
  const uint32_t spare_count = config.name == kAnyModel ? kSpareThreadCount : 0;
  for (uint32_t i = 0; i < config.concurrency + spare_count; ++i) {
    threads_.push_back(runtime->StartThread(fmt::format("embed-{}", i), ThreadPriority::kNormal,
                                            [this] { RunBatches(); }));
  }
}

ModelQueue::~ModelQueue() { Stop(); }

void ModelQueue::Stop() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
  }
  wake_.NotifyAll();
  for (Thread& thread : threads_) thread.Join();
  timers_.Stop();
}

void ModelQueue::Embed(gateway::EmbeddingRequest request, Callback<gateway::Embeddings> done) {
  const auto job = std::make_shared<Job>();
  for (const TextInputPtr& input : request.texts) {
    job->bytes += input->text.size() + request.dimension * sizeof(float);
  }
  job->vectors.resize(request.texts.size());
  job->request = std::move(request);
  job->done = std::move(done);
  const Status admitted = Admit(job);
  admitted.ok() ? wake_.NotifyAll() : job->done(admitted);
}

Status ModelQueue::Admit(const JobPtr& job) {
  MutexLock lock(mutex_);
  if (is_stopping_) return ShuttingDownError();
  const ClientId client = job->request.client;
  if (job_count_.used() == 0) job->bytes = std::min(job->bytes, kJobBytesMax / 2);
  const bool is_counted = job_count_.TryAdd(client, 1, 1);
  if (!is_counted || !job_bytes_.TryAdd(client, job->bytes, job->bytes)) {
    if (is_counted) job_count_.Remove(client, 1);
    return MakeError(Reason::kOverloaded, "too many texts are waiting for the provider",
                     {{"retry_after_ms", "1000"}});
  }
  pending_gauge_.Increment();
  queue_.push_back(job);
  ScheduleSweep();
  return OkStatus();
}

void ModelQueue::RunBatches() {
  while (const std::optional<Batch> batch = TakeBatch()) {
    const Job& job = *batch->job;
    const auto check = [&] { return CheckJob(job); };
    const auto texts = std::span(job.request.texts).first(batch->end).subspan(batch->begin);
    const Status status = check();
    FinishBatch(*batch, status.ok() ? client_.Embed(job.request, texts, check) : status);
  }
}

std::deque<ModelQueue::JobPtr>::iterator ModelQueue::FindNextJob() {
  auto first = queue_.end();
  for (auto job = queue_.begin(); job != queue_.end(); ++job) {
    const gateway::EmbeddingRequest& request = (*job)->request;
    const auto is_same = [&](const std::string& model) {
      return IsSameModel(model, request.model);
    };
    if (running_models_.size() >= concurrency_ &&
        std::any_of(running_models_.begin(), running_models_.end(), is_same)) {
      continue;
    }
    if (request.client != last_client_) return job;
    if (first == queue_.end()) first = job;
  }
  return first;
}

std::optional<ModelQueue::Batch> ModelQueue::TakeBatch() {
  MutexLock lock(mutex_);
  auto next = FindNextJob();
  for (; next == queue_.end() && !is_stopping_; next = FindNextJob()) wake_.Wait(mutex_);
  if (next == queue_.end()) return std::nullopt;
  const JobPtr job = std::move(*next);
  queue_.erase(next);
  last_client_ = job->request.client;
  const std::vector<TextInputPtr>& texts = job->request.texts;
  const size_t begin = job->next_text;
  size_t end = begin + 1;
  for (size_t bytes = texts[begin]->text.size(); end < std::min(texts.size(), begin + batch_size_);
       ++end) {
    bytes += texts[end]->text.size();
    if (bytes > kBatchBytesMax) break;
  }
  job->next_text = end;
  ++job->running_count;
  running_models_.push_back(job->request.model);
  if (end < texts.size()) queue_.push_back(job);
  return Batch{job, begin, end};
}

void ModelQueue::FinishBatch(const Batch& batch, StatusOr<gateway::Embeddings> vectors) {
  Job& job = *batch.job;
  {
    MutexLock lock(mutex_);
    --job.running_count;
    running_models_.erase(
        std::find(running_models_.begin(), running_models_.end(), job.request.model));
    if (!queue_.empty()) wake_.NotifyAll();
    if (vectors.ok()) {
      std::move(vectors->begin(), vectors->end(), &job.vectors[batch.begin]);
    } else {
      FailJob(batch.job, vectors.status());
    }
    if (!TryRetire(job)) return;
  }
  Respond(&job);
}

Status ModelQueue::CheckJob(const Job& job) const {
  if (is_stopping_) return ShuttingDownError();
  if (runtime_.Now() >= job.request.deadline) {
    return MakeError(Reason::kDeadlineExceeded,
                     "the request timed out while it waited for the provider");
  }
  if (job.has_failed || (job.request.cancelled != nullptr && *job.request.cancelled)) {
    return MakeError(Reason::kCancelled, "the request was cancelled");
  }
  return OkStatus();
}

void ModelQueue::Sweep() {
  std::vector<JobPtr> retired;
  {
    MutexLock lock(mutex_);
    for (const JobPtr& job : std::vector(queue_.begin(), queue_.end())) {
      Status status = CheckJob(*job);
      if (status.ok()) continue;
      FailJob(job, std::move(status));
      if (TryRetire(*job)) retired.push_back(job);
    }
    is_sweep_scheduled_ = false;
    ScheduleSweep();
  }
  for (const JobPtr& job : retired) Respond(job.get());
}

void ModelQueue::ScheduleSweep() {
  if (queue_.empty() || std::exchange(is_sweep_scheduled_, true)) return;
  timers_.RunAfter(kSweepPeriod, [this] { Sweep(); });
}

void ModelQueue::FailJob(const JobPtr& job, Status status) {
  if (job->has_failed.exchange(true)) return;
  job->status = std::move(status);
  job->next_text = job->request.texts.size();
  std::erase(queue_, job);
}

bool ModelQueue::TryRetire(const Job& job) {
  if (job.running_count > 0 || job.next_text < job.request.texts.size()) return false;
  pending_gauge_.Decrement();
  job_count_.Remove(job.request.client, 1);
  job_bytes_.Remove(job.request.client, job.bytes);
  return true;
}

void ModelQueue::Respond(Job* job) {
  if (job->status.ok()) return job->done(std::move(job->vectors));
  job->done(job->status);
}

}  // namespace vectron::embedding
