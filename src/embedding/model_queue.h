#pragma once

#include <atomic>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/fair_share.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "base/thread.h"
#include "base/timer_queue.h"
#include "embedding/provider_client.h"
#include "embedding/retry_cache.h"

namespace vectron::embedding {

// The requests that wait for one model, and the threads that call its provider. Models share
// nothing, so a stalled provider delays only its own requests.
//
// Requests take turns, one batch at a time, so a query does not wait for a whole bulk write. No
// client gets two turns in a row while another waits. A background request gets a turn only if no
// other request waits, not even for a rate limit.
//
// A batch whose input the provider rejects is split in halves, until a single text is rejected. But
// one long stored text must not fail every query that finds it. So a reranker first gets the
// longest text alone, in ever shorter beginnings, and the length that it accepts then applies to
// all texts of the request. A batch that meets a rate limit pauses its request, which holds no
// thread meanwhile. Any other error fails the request once its calls in flight have ended, and the
// RetryCache keeps what was computed.
//
// The queue of kAnyModel serves many models. It has spare threads, which give a model one call even
// if others use all of `concurrency`. Thread-safe.
class ModelQueue {
 public:
  // `runtime` and `metrics` must outlive the queue.
  ModelQueue(const ModelConfig& config, Runtime* runtime, MetricsRegistry* metrics);
  // Calls Stop.
  ~ModelQueue();

  // See gateway::Embedder::Embed.
  void Embed(gateway::EmbeddingRequest request, Callback<gateway::Embeddings> done);
  // See gateway::Embedder::KeepForRetry.
  void KeepForRetry(const gateway::EmbeddingRequest& request, gateway::Embeddings vectors);
  // Fails all current and later requests with SHUTTING_DOWN, and joins the threads. Idempotent.
  void Stop();

 private:
  struct Job;
  using JobPtr = std::shared_ptr<Job>;
  struct Batch {
    JobPtr job = nullptr;
    std::vector<size_t> texts;  // Indexes into the texts of the job's request. Not empty.
    bool is_trial = false;  // Finds out how long a text may be, while the job's other batches wait.
    size_t text_bytes_max = SIZE_MAX;  // The job's limit when the batch was sent.

    std::string_view Text(size_t index) const;
    size_t LongestText() const;  // Returns an element of `texts`.
  };

  Status Admit(Job* job);
  // Divides the texts that have no vector yet into batches.
  void PlanBatches(Job* job) const;
  void RunBatches();
  // Waits for a batch. Returns nothing once the queue has stopped and has none for this thread.
  std::optional<Batch> TakeBatch();
  // Returns the job whose turn it is, or the end of the queue if no job may start a batch.
  std::deque<JobPtr>::iterator FindNextJob() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void FinishBatch(Batch batch, ProviderClient::Result result);
  // Queues a failed batch again if that may help, and otherwise fails its job.
  void RetryOrFail(Batch batch, const ProviderClient::Result& result)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Changes a rejected batch so that it may succeed, and queues the texts that it removes. Returns
  // false if nothing can help.
  static bool TryReduce(Batch* batch);
  // Pauses `job` after a rate limit. Returns false if it cannot wait for so long.
  bool TryPause(Job* job, Duration retry_after) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns an error if `job` should be abandoned.
  Status CheckJob(const Job& job) const;
  // Fails abandoned jobs, which would otherwise wait for as long as the provider is stalled.
  // Also resumes paused jobs, and frees expired vectors.
  void Sweep();
  void ScheduleSweep() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void FailJob(const JobPtr& job, Status status) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Releases the capacity of `job` if it has no batches left. The caller must then respond to it.
  bool TryRetire(const Job& job) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Respond(Job* job);

  const size_t batch_size_;
  const size_t concurrency_;
  const Duration batch_timeout_;
  Runtime& runtime_;
  ProviderClient client_;
  RetryCache retry_cache_;
  prometheus::Gauge& pending_gauge_;
  std::atomic<bool> is_stopping_{false};

  Mutex mutex_;
  CondVar wake_;
  std::deque<JobPtr> queue_ ABSL_GUARDED_BY(mutex_);  // Jobs that have batches left to send.
  std::vector<std::string> running_models_ ABSL_GUARDED_BY(mutex_);  // One per batch in flight.
  ClientId last_client_ ABSL_GUARDED_BY(mutex_);
  // Totals over the jobs that were admitted and are not yet retired.
  FairShare job_count_ ABSL_GUARDED_BY(mutex_);
  FairShare job_bytes_ ABSL_GUARDED_BY(mutex_);
  bool is_sweep_scheduled_ ABSL_GUARDED_BY(mutex_) = false;

  TimerQueue timers_;
  std::vector<Thread> threads_;
};

}  // namespace vectron::embedding
