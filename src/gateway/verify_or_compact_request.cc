#include "gateway/verify_or_compact_request.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>

#include "gateway/retry.h"

namespace vectron::gateway {
namespace {

// How long to retry a request to a replica. This node may still be reconnecting to a replica that
// has just restarted.
constexpr std::chrono::seconds kReplicaRetryTime{3};
constexpr std::chrono::milliseconds kReplicaRetryDelay{100};

// Sends `request` to the replica on `node`, and repeats it on retryable errors until `retry_until`.
template <typename Request, typename Response, typename Done>
void CallReplica(Core& core, NodeId node,
                 void (cluster::WorkerApi::*method)(Request, Callback<Response>),
                 const Request& request, Deadline retry_until, const Done& done) {
  cluster::WorkerApi* const worker = core.options().find_worker(node);
  if (worker == nullptr) {
    return done(MakeError(Reason::kUnavailable, fmt::format("unknown node {}", node.value())));
  }
  (worker->*method)(request,
                    [&core, node, method, request, retry_until, done](StatusOr<Response> response) {
                      const TimePoint when = core.clock().Now() + kReplicaRetryDelay;
                      const RetryAction action =
                          ClassifyError(response.status(), /*is_write=*/false, /*replica_count=*/1);
                      if (action != RetryAction::kRetry || when >= retry_until)
                        return done(std::move(response));
                      core.timers().RunAt(when, [&core, node, method, request, retry_until, done] {
                        CallReplica(core, node, method, request, retry_until, done);
                      });
                    });
}

// Sends `request` to all replicas, and calls `done` with a Report of their responses.
template <typename Report, typename Request, typename Response, typename Done>
void CallAllReplicas(Core& core, std::vector<cluster::ShardReplica> replicas,
                     void (cluster::WorkerApi::*method)(Request, Callback<Response>),
                     const Request& request, Done done) {
  const Deadline retry_until =
      std::min(request.read.deadline, core.clock().Now() + kReplicaRetryTime);
  struct Pending {
    Pending(size_t initial_count, Done callback)
        : remaining(initial_count), done(std::move(callback)) {}
    Report report;
    std::atomic<size_t> remaining;
    Done done;
  };
  const auto pending = std::make_shared<Pending>(replicas.size(), std::move(done));
  pending->report.index = request.marker_index;
  pending->report.replicas.resize(replicas.size());
  for (size_t i = 0; i < replicas.size(); ++i) {
    const auto respond = [pending, i, replica = replicas[i]](StatusOr<Response> response) {
      pending->report.replicas[i] = {replica, std::move(response)};
      if (--pending->remaining == 0) pending->done(std::move(pending->report));
    };
    CallReplica(core, replicas[i].node, method, request, retry_until, respond);
  }
}

// Adds a failure to `report` for each replica of `shard` that is in `map` but was not sent the
// compaction request. This includes removed replicas whose data has not been deleted yet.
void AddMissedReplicas(const cluster::ClusterMap& map, ShardId shard, CompactReport* report) {
  const auto add = [&](ReplicaId replica, NodeId node, std::string_view message) {
    for (const CompactReport::Replica& reported_replica : report->replicas) {
      if (reported_replica.info.replica == replica) return;
    }
    CompactReport::Replica& missed_replica = report->replicas.emplace_back();
    missed_replica.info.replica = replica;
    missed_replica.info.node = node;
    missed_replica.result = MakeError(Reason::kUnavailable, message);
  };
  for (const cluster::Tombstone& removed : map.tombstones) {
    if (removed.group != GroupOf(shard)) continue;
    add(removed.replica, removed.node, "the node has not yet deleted this former replica");
  }
  for (const auto& [name, collection] : map.collections) {
    const cluster::ShardInfo* const info = collection.FindShard(shard);
    if (info == nullptr) continue;
    for (const cluster::ShardReplica& replica : info->Copies()) {
      add(replica.replica, replica.node, "the replica was added during the compaction");
    }
  }
}

}  // namespace

VerifyOrCompactOperation::VerifyOrCompactOperation(std::string collection, ShardId shard,
                                                   Deadline replica_deadline,
                                                   RequestOptions options, AnyReply reply)
    : OperationBase{std::move(collection), std::move(options)},
      shard_(shard),
      replica_deadline_(replica_deadline),
      reply_(std::move(reply)) {}

Status VerifyOrCompactOperation::Validate(const cluster::CollectionInfo& info,
                                          const Limits&) const {
  if (info.FindShard(shard_) != nullptr) return OkStatus();
  return InvalidArgument(
      fmt::format("collection '{}' has no shard {}", info.config.name, shard_.value()));
}

// If the shard has been split or merged, routes the operation to another one. Finish then fails.
std::vector<std::pair<const cluster::ShardInfo*, ShardId>> VerifyOrCompactOperation::Split(
    ShardId shard_id, const ShardPointers& shards) const {
  // The shard may be the target of a resharding, which `shards` does not list.
  const bool is_rerouted = shards.front() != &collection_->shards.front();
  const cluster::ShardInfo* const shard = is_rerouted ? nullptr : collection_->FindShard(shard_id);
  return {{shard == nullptr ? shards.front() : shard, shard_id}};
}

void VerifyOrCompactOperation::Send(cluster::WorkerApi& worker,
                                    const Part<VerifyOrCompactOperation>& part, Deadline deadline,
                                    Callback<cluster::AppendMarkerResult> done) const {
  // Append a marker entry to the shard's Raft log. Finish then asks every replica to verify or
  // compact its data at the log index of that entry.
  worker.AppendMarker({part.Route(), deadline}, std::move(done));
}

void VerifyOrCompactOperation::Finish(Core& core,
                                      const std::vector<Part<VerifyOrCompactOperation>*>& parts) {
  const Part<VerifyOrCompactOperation>& part = *parts.front();
  if (!part.outcome.ok()) return Fail(core, part.outcome.status());
  if (part.shard().id != shard_) {
    return Fail(core, MakeError(Reason::kUnavailable,
                                fmt::format("shard {} has been split or merged", shard_.value())));
  }
  cluster::ReadOptions read;
  read.deadline = replica_deadline_;
  read.cancelled = options.cancelled;
  const LogIndex marker_index = part.outcome->index;
  if (auto* verify_reply = std::get_if<Callback<VerifyReport>>(&reply_)) {
    return CallAllReplicas<VerifyReport>(core, part.shard().Copies(), &cluster::WorkerApi::Verify,
                                         {part.Route(), read, marker_index},
                                         std::move(*verify_reply));
  }
  auto on_compacted =
      [&core, shard = shard_, replica_deadline = replica_deadline_,
       reply = std::get<Callback<CompactReport>>(std::move(reply_))](CompactReport report) mutable {
        constexpr std::chrono::seconds kMapTimeout{10};
        core.routing().Refresh(
            std::min(replica_deadline, core.clock().Now() + kMapTimeout),
            [shard, report = std::move(report),
             reply = std::move(reply)](const StatusOr<cluster::ClusterMapPtr>& map) mutable {
              if (!map.ok())
                return reply(Annotate(map.status(), "cannot confirm the list of replicas"));
              AddMissedReplicas(**map, shard, &report);
              reply(std::move(report));
            });
      };
  CallAllReplicas<CompactReport>(core, part.shard().Copies(), &cluster::WorkerApi::Compact,
                                 {part.Route(), read, marker_index}, std::move(on_compacted));
}

}  // namespace vectron::gateway
