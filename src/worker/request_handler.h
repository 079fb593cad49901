#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "base/budget.h"
#include "base/clock.h"
#include "base/fair_executor.h"
#include "base/scheduler.h"
#include "cluster/worker_api.h"
#include "consensus/host.h"
#include "model/limits.h"
#include "shard/apply/command.h"
#include "worker/admission_control.h"
#include "worker/cluster_time.h"
#include "worker/compactor.h"
#include "worker/contention_detector.h"
#include "worker/hash_reporter.h"
#include "worker/recall_monitor.h"
#include "worker/request_tracker.h"
#include "worker/resharder.h"
#include "worker/shard_lifecycle.h"
#include "worker/shard_table.h"
#include "worker/worker_metrics.h"
#include "worker/write_queue.h"

namespace vectron::worker {

Status ShuttingDown();
// Returns CANCELLED or DEADLINE_EXCEEDED if the read was cancelled or has timed out, otherwise OK.
Status CheckReadActive(const cluster::ReadOptions& read, TimePoint now);

// The worker's data path: validates requests, then proposes writes or executes reads.
//
// A write is validated, checked by AdmissionControl, waits for its turn in the WriteQueue, and is
// appended to the shard's Raft log. The response is the result of applying the log entry.
//
// A read is validated, obtains a read index, and runs on the shard. It is classified as small or
// large by its estimated cost. A small read runs on the caller's thread, at once if the read
// index is available, and otherwise later if that is a RequestThread. All other reads run on the
// executor, never on the Raft threads. A small read has a low work budget (a limit on CPU work). If
// it exceeds that budget, it restarts in the executor's queue for the collection's large reads. A
// search may run while its read index is being confirmed (ADR 68).
//
// Thread-safe. Requests in flight hold a shared_ptr to the handler.
class RequestHandler : public std::enable_shared_from_this<RequestHandler> {
 public:
  // Dependencies. Raw pointers are not owned.
  struct Environment {
    const Clock* clock = nullptr;
    TimerQueue* timers = nullptr;
    const ClusterTime* time = nullptr;
    consensus::Host* host = nullptr;
    const ShardTable* table = nullptr;
    std::shared_ptr<ShardLifecycle> lifecycle;
    FairExecutor* executor = nullptr;
    std::shared_ptr<RequestMemoryPool> request_memory;
    Scheduler* scheduler = nullptr;
    MemoryGovernor* memory = nullptr;
    Compactor* compactor = nullptr;
    const Resharder* resharder = nullptr;
    HashReporter* hashes = nullptr;
    AdmissionControl* admission = nullptr;
    WorkerMetrics* metrics = nullptr;
    RecallMonitor* recall = nullptr;
    std::shared_ptr<RequestTracker> tracker;
  };

  RequestHandler(const Limits& limits, const Environment& environment)
      : limits_(limits), environment_(environment) {}

  void Write(cluster::WriteRequest request, Callback<WriteResult> done);
  void Search(cluster::SearchRequest request, Callback<cluster::SearchResponse> done);
  void Get(cluster::GetRequest request, Callback<cluster::GetResponse> done);
  void Scroll(cluster::ScrollRequest request, Callback<cluster::ScrollResponse> done);
  void Count(cluster::CountRequest request, Callback<cluster::CountResponse> done);
  void Aggregate(cluster::AggregationRequest request, Callback<cluster::AggregationResponse> done);
  // Commits a marker entry to the Raft log and returns its log index. Compact and Verify requests
  // carry this index, and the replica waits until it has applied the marker before it runs them.
  void AppendMarker(cluster::AppendMarkerRequest request,
                    Callback<cluster::AppendMarkerResult> done);
  void Compact(cluster::CompactRequest request, Callback<cluster::CompactResult> done);
  void Verify(cluster::VerifyRequest request, Callback<cluster::ContentHash> done);
  void Feed(cluster::FeedRequest request, Callback<cluster::FeedResponse> done);
  void ReadChanges(cluster::ChangesRequest request, Callback<cluster::ChangesResponse> done);

 private:
  struct WriteCall;
  struct VerifyCall;
  template <typename Request, typename Response>
  struct ReadCall;
  struct AdmittedRead {
    HostedShardPtr hosted;
    // The replica's applied index, if the read may run while its read index is being confirmed.
    std::optional<LogIndex> speculation_index;
  };

  // Wraps `done` to record metrics and to hold `ticket` until the response has been delivered.
  template <typename T>
  Callback<T> WithMetrics(Operation operation, RequestTracker::Ticket ticket, Callback<T> done) {
    return [self = shared_from_this(), operation, begin = environment_.clock->Now(),
            ticket = std::move(ticket), done = std::move(done)](StatusOr<T> result) mutable {
      self->environment_.metrics->OnRequest(operation, result.status(),
                                            self->environment_.clock->Now() - begin);
      done(std::move(result));
      ticket = {};
    };
  }

  // Returns the shard if it is serving here and the route is not stale.
  StatusOr<HostedShardPtr> FindShard(const cluster::ShardRoute& route) const;
  // A Raft group returns SHUTTING_DOWN whenever it stops, even if the worker keeps running. If the
  // worker no longer serves `shard`, replaces that error with ShardLifecycle::NotServingError, so
  // that the caller refreshes its cluster map. Returns other errors unchanged.
  Status TranslateGroupError(const Status& status, ShardId shard) const;

  // Proposes the write once indexing and the feeds of a resharding keep up, or at `wait_end`.
  void WaitForIndexing(const std::shared_ptr<WriteCall>& call, TimePoint wait_end);
  // Proposes the write when it is its turn.
  void Schedule(const std::shared_ptr<WriteCall>& call);
  void AwaitTurn(const std::shared_ptr<WriteCall>& call);
  // Runs `step` on the executor, or fails the write if that is overloaded.
  void Offload(const std::shared_ptr<WriteCall>& call, FairExecutor::Task step);
  // Fills in the ids of the batch's steps that have a filter. See AtomicBatch::read_index.
  Status ResolveFilters(WriteCall* call, uint64_t work_max) const;
  void Propose(const std::shared_ptr<WriteCall>& call);
  // Ends the write's turn, but not before its log entry is applied. `status` is the proposal's.
  void EndTurn(WriteCall* call, const Status& status) const;
  shard::UsageRule UsageRuleOf(const HostedShard& hosted) const;
  bool IsLeader(const HostedShard& hosted) const;
  // Returns how long to delay the write, or the error with which admission control rejects it.
  StatusOr<Duration> Admit(const WriteOp& op, const HostedShard& hosted, Deadline deadline) const;

  // Returns an error if the shard should not apply this batch of a feed, or not now.
  Status AdmitFeed(const HostedShard& hosted, const shard::Command& command) const;
  // ReadChanges, for a shard that keeps its changes.
  void ReadChangeLog(cluster::ChangesRequest request, Callback<cluster::ChangesResponse> done);

  // Common implementation of all reads. `validate(hosted, request)` and `execute(hosted, request,
  // reader)` are specific to the request type.
  template <typename Request, typename Response, typename Validate, typename Execute>
  void Read(Operation operation, Request request, Callback<Response> done, Validate validate,
            Execute execute);
  // Returns an error if this replica cannot serve the read. Cheap enough for a network thread.
  StatusOr<AdmittedRead> AdmitRead(Operation operation, const cluster::ShardRoute& route,
                                   const cluster::ReadOptions& read, TimePoint now) const;
  // Returns whether even a small read must run on the executor. Call it once for each read.
  bool MustOffload(const HostedShard& hosted, const cluster::ReadOptions& read);
  // Runs `body` within the read's work and memory budgets. Returns nullopt if a small read exceeds
  // the lower work budget of small reads.
  template <typename Response, typename Body>
  std::optional<StatusOr<Response>> TryRead(const cluster::ReadOptions& read, bool is_small,
                                            const Body& body) const;
  // Returns an empty slot if even a small read must not run on the calling thread right now.
  template <typename Request>
  FairExecutor::Slot TryAcquireSlot(const HostedShard& hosted, const Request& request) const;
  // Calls `run(shard, request, is_small)` and responds with its result. A small read that exceeds
  // its work budget is submitted again as a large one.
  template <typename Call, typename Run>
  void RunAndRespond(const std::shared_ptr<Call>& call, const Run& run, bool is_small);
  // Queues the read's next step, which is RunAndRespond or Conclude, on the executor.
  template <typename Call, typename Run>
  void Submit(const std::shared_ptr<Call>& call, const Run& run, bool is_small);
  // Like Submit, but prefers the caller's thread.
  template <typename Call, typename Run>
  void Enqueue(const std::shared_ptr<Call>& call, const Run& run, bool is_small);
  // Like Enqueue, for a read that has no read index yet. Only a speculative read is queued at once.
  template <typename Call, typename Run>
  void EnqueueAfterReadIndex(const std::shared_ptr<Call>& call, const Run& run, bool is_small);
  // Responds to a speculative read, or repeats it. Call after both of its steps, and not on a Raft
  // thread.
  template <typename Call, typename Run>
  void Conclude(const std::shared_ptr<Call>& call, const Run& run);
  // Returns the read index if it is available without waiting.
  template <typename Request>
  std::optional<LogIndex> TryGetReadIndex(const HostedShard& hosted, const Request& request) const;
  void AwaitReadIndex(const HostedShard& hosted, const cluster::ReadOptions& read,
                      Callback<LogIndex> done);

  // Computes the hash of the replica's contents for Verify. Called on a background thread.
  StatusOr<cluster::ContentHash> RunVerification(const VerifyCall& call) const;
  // Returns the deadline by which the replica must apply the marker entry (see AppendMarker).
  Deadline CatchUpDeadline(const cluster::ReadOptions& read) const;

  const Limits limits_;
  const Environment environment_;
  const std::shared_ptr<WriteQueue> write_queue_ =
      std::make_shared<WriteQueue>(environment_.timers);
  ContentionDetector contention_;
  // Allows only one verification at a time, leaving the other background threads free for flushes.
  std::atomic<bool> is_verifying_{false};
  std::atomic<uint64_t> total_reserved_bytes_{0};  // Memory reserved for the writes in flight.
};

}  // namespace vectron::worker
