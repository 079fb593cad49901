#include "embedding/model_queue.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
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
// Unless the provider names a delay, pauses for a rate limit double between these bounds.
constexpr Duration kPauseMin = std::chrono::milliseconds(200);
constexpr Duration kPauseMax = std::chrono::seconds(5);
// Someone is waiting for the result of a query.
constexpr Duration kQueryPatience = std::chrono::seconds(5);

Status ShuttingDownError() { return MakeError(Reason::kShuttingDown, "the node is shutting down"); }

}  // namespace

struct ModelQueue::Job {
  gateway::EmbeddingRequest request;
  Callback<gateway::Embeddings> done;
  size_t bytes = 0;         // Of the texts and their vectors.
  Deadline pause_deadline;  // Leaves a quarter of the request's time for the work after a pause.

  // Guarded by the queue's mutex from when the job is first queued until it is retired.
  std::deque<Batch> batches;  // The job is in the queue unless this is empty. Their `job` is null.
  size_t running_count = 0;   // Batches in flight. They read `request.cancelled`, so `done` waits.
  TimePoint paused_until;
  std::optional<TimePoint> limited_since;  // The first rate limit since a batch last succeeded.
  gateway::Embeddings vectors;             // Empty for the texts that are not finished.
  Status status;
  // For a reranker.
  size_t text_bytes_max = SIZE_MAX;         // Longer texts are cut to this length.
  size_t accepted_bytes = kShortTextBytes;  // A text of this length is known not to be too long.
  bool is_trial_running = false;
};

std::string_view ModelQueue::Batch::Text(size_t index) const {
  return TruncateUtf8(job->request.texts[index]->text, text_bytes_max);
}

size_t ModelQueue::Batch::LongestText() const {
  return *std::max_element(texts.begin(), texts.end(),
                           [this](size_t a, size_t b) { return Text(a).size() < Text(b).size(); });
}

ModelQueue::ModelQueue(const ModelConfig& config, Runtime* runtime, MetricsRegistry* metrics)
    : batch_size_(config.batch_size),
      concurrency_(config.concurrency),
      batch_timeout_(config.timeout),
      runtime_(*runtime),
      client_(config, runtime, metrics),
      retry_cache_(runtime),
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
  job->pause_deadline = request.deadline - (request.deadline - runtime_.Now()) / 4;
  job->request = std::move(request);
  job->done = std::move(done);
  if (const Status admitted = Admit(job.get()); !admitted.ok()) return job->done(admitted);
  job->vectors = retry_cache_.Take(job->request);
  PlanBatches(job.get());
  {
    MutexLock lock(mutex_);
    if (is_stopping_) FailJob(job, ShuttingDownError());
    if (!TryRetire(*job)) {
      queue_.push_back(job);
      ScheduleSweep();
      wake_.NotifyAll();
      return;
    }
  }
  Respond(job.get());
}

void ModelQueue::KeepForRetry(const gateway::EmbeddingRequest& request,
                              gateway::Embeddings vectors) {
  retry_cache_.Put(request, std::move(vectors));
  MutexLock lock(mutex_);
  ScheduleSweep();
}

Status ModelQueue::Admit(Job* job) {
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
  return OkStatus();
}

void ModelQueue::PlanBatches(Job* job) const {
  size_t bytes = 0;
  for (size_t i = 0; i < job->vectors.size(); ++i) {
    if (!job->vectors[i].empty()) continue;
    const size_t text_bytes = job->request.texts[i]->text.size();
    bytes += text_bytes;
    if (job->batches.empty() || job->batches.back().texts.size() == batch_size_ ||
        bytes > kBatchBytesMax) {
      job->batches.emplace_back();
      bytes = text_bytes;
    }
    job->batches.back().texts.push_back(i);
  }
}

void ModelQueue::RunBatches() {
  while (std::optional<Batch> batch = TakeBatch()) {
    const Job& job = *batch->job;
    const auto check = [&] { return CheckJob(job); };
    std::vector<std::string_view> texts;
    texts.reserve(batch->texts.size());
    for (const size_t i : batch->texts) texts.push_back(batch->Text(i));
    const Status status = check();
    const bool expects_rejection = batch->is_trial && batch->text_bytes_max != SIZE_MAX;
    ProviderClient::Result result =
        status.ok() ? client_.Embed(job.request, texts, check, expects_rejection)
                    : ProviderClient::Result{status};
    FinishBatch(*std::move(batch), std::move(result));
  }
}

std::deque<ModelQueue::JobPtr>::iterator ModelQueue::FindNextJob() {
  auto first = queue_.end();
  const TimePoint now = runtime_.Now();
  const bool has_room_for_background =
      running_models_.size() < std::max<size_t>(concurrency_ - 1, 1) &&
      std::all_of(
          queue_.begin(), queue_.end(),
          [](const JobPtr& job) { return job->request.is_background; });
  for (auto job = queue_.begin(); job != queue_.end(); ++job) {
    if ((*job)->request.is_background && !has_room_for_background && !is_stopping_) continue;
    if (((*job)->paused_until > now || (*job)->is_trial_running) && !is_stopping_) continue;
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
  Batch batch = std::move(job->batches.front());
  job->batches.pop_front();
  batch.job = job;
  batch.text_bytes_max = job->text_bytes_max;
  job->is_trial_running |= batch.is_trial;
  ++job->running_count;
  running_models_.push_back(job->request.model);
  if (!job->batches.empty()) queue_.push_back(job);
  return batch;
}

void ModelQueue::FinishBatch(Batch batch, ProviderClient::Result result) {
  const JobPtr job = batch.job;
  {
    MutexLock lock(mutex_);
    --job->running_count;
    running_models_.erase(
        std::find(running_models_.begin(), running_models_.end(), job->request.model));
    if (batch.is_trial) job->is_trial_running = false;
    if (result.vectors.ok()) {
      job->accepted_bytes = std::max(job->accepted_bytes, batch.Text(batch.LongestText()).size());
      for (size_t i = 0; i < batch.texts.size(); ++i) {
        job->vectors[batch.texts[i]] = std::move((*result.vectors)[i]);
      }
      job->limited_since.reset();
    } else if (job->status.ok()) {
      RetryOrFail(std::move(batch), result);
    }
    if (!queue_.empty()) wake_.NotifyAll();
    if (!TryRetire(*job)) return;
  }
  Respond(job.get());
}

void ModelQueue::RetryOrFail(Batch batch, const ProviderClient::Result& result) {
  Job& job = *batch.job;
  const Status& error = result.vectors.status();
  const bool is_queued = !job.batches.empty();
  if (!result.is_input_rejected) {
    if (ReasonOf(error) != Reason::kRateLimited || !TryPause(&job, result.retry_after))
      return FailJob(batch.job, error);
  } else if (!TryReduce(&batch)) {
    const size_t index = batch.texts.front();
    if (job.request.on_rejected)
      return job.request.on_rejected(index, std::string(error.message()));
    const size_t query_bytes = job.request.rerank_query.size();
    return FailJob(
        batch.job,
        InvalidArgument(fmt::format(
            "{} (text {} of {}, with {} bytes{})", std::string(error.message()), index + 1,
            job.request.texts.size(), batch.Text(index).size(),
            query_bytes == 0 ? "" : fmt::format(", and a question of {} bytes", query_bytes))));
  }
  client_.RecordRetry();
  job.batches.push_front({.texts = std::move(batch.texts), .is_trial = batch.is_trial});
  if (!is_queued) queue_.push_back(batch.job);
  ScheduleSweep();
}

bool ModelQueue::TryReduce(Batch* batch) {
  Job& job = *batch->job;
  std::vector<size_t>& texts = batch->texts;
  const size_t longest = batch->LongestText();
  const size_t bytes = batch->Text(longest).size();
  // Another batch has lowered the limit since this one was sent.
  if (bytes > job.text_bytes_max) return true;
  const bool can_shorten = !job.request.rerank_query.empty() && bytes > kShortTextBytes;
  if (texts.size() == 1) {
    if (!can_shorten) return false;
    job.text_bytes_max = bytes / 2;
    job.accepted_bytes = std::min(job.accepted_bytes, job.text_bytes_max);
    batch->is_trial = true;
  } else if (can_shorten && bytes > job.accepted_bytes) {
    std::erase(texts, longest);
    job.batches.push_front({.texts = std::exchange(texts, {longest})});
    batch->is_trial = true;
  } else {
    const auto middle = texts.begin() + std::ssize(texts) / 2;
    job.batches.push_front({.texts = {middle, texts.end()}});
    texts.erase(middle, texts.end());
  }
  return true;
}

bool ModelQueue::TryPause(Job* job, Duration retry_after) {
  const TimePoint now = runtime_.Now();
  const TimePoint since = job->limited_since.value_or(now);
  job->limited_since = since;
  const Duration pause = retry_after > Duration::zero()
                             ? std::max(retry_after, kPauseMin)
                             : std::clamp<Duration>(now - since, kPauseMin, kPauseMax);
  job->paused_until = std::max(job->paused_until, now + pause);
  const Duration wait_max = job->request.role == TextRole::kQuery
                                ? std::min(batch_timeout_, kQueryPatience)
                                : batch_timeout_;
  return job->paused_until <= std::min(since + wait_max, job->pause_deadline);
}

Status ModelQueue::CheckJob(const Job& job) const {
  if (is_stopping_) return ShuttingDownError();
  if (runtime_.Now() >= job.request.deadline) {
    return MakeError(Reason::kDeadlineExceeded,
                     "the request timed out while it waited for the provider");
  }
  if (job.request.cancelled != nullptr && *job.request.cancelled) {
    return MakeError(Reason::kCancelled, "the request was cancelled");
  }
  return OkStatus();
}

void ModelQueue::Sweep() {
  retry_cache_.Evict();
  std::vector<JobPtr> retired;
  {
    MutexLock lock(mutex_);
    for (const JobPtr& job : std::vector(queue_.begin(), queue_.end())) {
      if (job->paused_until != TimePoint() || job->request.is_background) wake_.NotifyAll();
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
  if (queue_.empty() && retry_cache_.is_empty()) return;
  if (std::exchange(is_sweep_scheduled_, true)) return;
  timers_.RunAfter(kSweepPeriod, [this] { Sweep(); });
}

void ModelQueue::FailJob(const JobPtr& job, Status status) {
  if (!job->status.ok()) return;
  job->status = std::move(status);
  job->batches.clear();
  std::erase(queue_, job);
}

bool ModelQueue::TryRetire(const Job& job) {
  if (job.running_count > 0 || !job.batches.empty()) return false;
  pending_gauge_.Decrement();
  job_count_.Remove(job.request.client, 1);
  job_bytes_.Remove(job.request.client, job.bytes);
  return true;
}

void ModelQueue::Respond(Job* job) {
  const bool is_shortened = job->text_bytes_max != SIZE_MAX;
  if (job->status.ok()) {
    if (is_shortened && job->request.on_shortened) job->request.on_shortened();
    return job->done(std::move(job->vectors));
  }
  // A retry would take the score of a text's beginning for that of the whole text.
  if (!is_shortened) KeepForRetry(job->request, std::move(job->vectors));
  job->done(job->status);
}

}  // namespace vectron::embedding
