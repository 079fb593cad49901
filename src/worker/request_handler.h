#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "common/budget.h"
#include "common/clock.h"
#include "common/fair_executor.h"
#include "common/limits.h"
#include "common/thread_pool.h"
#include "consensus/host.h"
#include "rpc/worker_api.h"
#include "worker/compactor.h"
#include "worker/index_threads.h"
#include "worker/request_tracker.h"
#include "worker/shard_lifecycle.h"
#include "worker/shard_table.h"
#include "worker/worker_metrics.h"
#include "worker/write_gate.h"

namespace vectron::worker {

Status ShuttingDown();
// Why nobody goes on with a read; OK while somebody waits for it.
Status WhyNotNow(const rpc::ReadOptions& read, TimePoint now);

// The data path: checks a request, finds its read point or proposes it, answers.
//
// A write: shard, route, ids' range, contents -> room and tail (WriteGate) -> the group's
// log -> the shard's outcome. A read: shard, route, contents -> read point -> the shard,
// on the caller's thread where it is a small one and the read point is known at once, else
// on the executor's: the host's threads are not for searching. A read that looks small gets
// a small budget first. If it exceeds that, it starts again among its collection's large reads.
//
// Thread-safe. Requests hold it by shared_ptr while they run.
class RequestHandler : public std::enable_shared_from_this<RequestHandler> {
 public:
  // None of it is owned.
  struct Environment {
    const Clock* clock = nullptr;
    consensus::Host* host = nullptr;
    const ShardTable* table = nullptr;
    std::shared_ptr<ShardLifecycle> lifecycle;
    FairExecutor* executor = nullptr;
    std::shared_ptr<RequestMemoryPool> request_memory;
    ThreadPool* background = nullptr;
    MemoryLimit* memory = nullptr;  // null: no limit
    Compactor* compactor = nullptr;
    WriteGate* gate = nullptr;
    IndexThreads* index_threads = nullptr;
    WorkerMetrics* metrics = nullptr;
    std::shared_ptr<RequestTracker> tracker;
  };

  RequestHandler(const Limits& limits, const Environment& environment)
      : limits_(limits), environment_(environment) {}

  void Write(rpc::WriteRequest request, Callback<WriteResult> done);
  void Search(rpc::SearchRequest request, Callback<rpc::SearchResponse> done);
  void Get(rpc::GetRequest request, Callback<rpc::GetResponse> done);
  void Scroll(rpc::ScrollRequest request, Callback<rpc::ScrollResponse> done);
  void Count(rpc::CountRequest request, Callback<rpc::CountResponse> done);
  void Tally(rpc::TallyRequest request, Callback<rpc::TallyResponse> done);
  void Mark(rpc::MarkRequest request, Callback<rpc::MarkResult> done);
  void Compact(rpc::CompactRequest request, Callback<rpc::CompactResult> done);
  void Verify(rpc::VerifyRequest request, Callback<rpc::ContentHash> done);

 private:
  struct WriteCall;
  struct VerifyCall;
  template <typename Request, typename Response>
  struct ReadCall;

  // `done`, measured, with the request counted until it was answered.
  template <typename T>
  Callback<T> Counted(Operation operation, RequestTracker::Ticket ticket, Callback<T> done) {
    return [self = shared_from_this(), operation, begin = environment_.clock->Now(),
            ticket = std::move(ticket), done = std::move(done)](StatusOr<T> result) mutable {
      self->environment_.metrics->OnRequest(operation, result.status(),
                                            self->environment_.clock->Now() - begin);
      done(std::move(result));
      ticket = {};
    };
  }

  // The shard, if the route to it is right.
  StatusOr<HostedShardPtr> FindShard(const rpc::ShardRoute& route) const;
  // What the group of a shard said. One that stops says SHUTTING_DOWN; when only the
  // shard leaves this worker, the caller is told so and looks at a newer map.
  Status WhyDropped(const Status& status, ShardId shard) const;

  void Propose(const std::shared_ptr<WriteCall>& call);
  bool Leads(const HostedShard& hosted) const;
  // UNAVAILABLE while reads of any consistency are better off at another replica.
  Status CheckCaughtUp(const HostedShard& hosted) const;
  StatusOr<Duration> Admit(const WriteOp& op, const HostedShard& hosted, Deadline deadline) const;

  // `validate(config, request)` and `execute(shard, request, read_index)` are the parts
  // in which reads differ.
  template <typename Request, typename Response, typename Validate, typename Execute>
  void Read(Operation operation, Request request, Callback<Response> done, Validate validate,
            Execute execute);
  // Runs `body` within the read's budget. Returns nothing if `is_small` turns out to be wrong.
  template <typename Response, typename Body>
  std::optional<StatusOr<Response>> Attempt(const rpc::ReadOptions& read, bool is_small,
                                            const Body& body) const;
  // Queues an attempt at `run(shard, request, index, is_small)` and responds with its result.
  template <typename Call, typename Run>
  void Enqueue(const std::shared_ptr<Call>& call, const Run& run, LogIndex index, bool is_small);
  // The read point, if it needs no waiting.
  template <typename Request>
  std::optional<LogIndex> ReadPointNow(const HostedShard& hosted, const Request& request) const;
  void AwaitReadPoint(const HostedShard& hosted, const rpc::ReadOptions& read,
                      Callback<LogIndex> done);

  // Of a verification, on a thread of the background.
  StatusOr<rpc::ContentHash> VerifyNow(const VerifyCall& call) const;

  const Limits limits_;
  const Environment environment_;
  // One at a time: the background's other threads have flushes to do.
  std::atomic<bool> verifies_{false};
};

}  // namespace vectron::worker
