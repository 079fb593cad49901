#include "gateway/verify_or_compact_request.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <set>

#include "base/responder.h"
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

// Completes the report of a shard's compaction with every other place where the cluster may have
// the shard's deleted data. Its callbacks keep it alive.
class ErasureCheck : public std::enable_shared_from_this<ErasureCheck> {
 public:
  ErasureCheck(Core* core, ShardId shard, cluster::ReadOptions read, CompactReport report,
               Callback<CompactReport> done)
      : core_(*core),
        shard_(shard),
        read_(std::move(read)),
        wait_end_(std::min(read_.deadline, core->clock().Now() + kDeletionWait)),
        report_(std::move(report)),
        done_(std::move(done)) {}

  void Run() {
    constexpr std::chrono::seconds kRefreshTimeout{10};
    core_.routing().Refresh(
        std::min(read_.deadline, core_.clock().Now() + kRefreshTimeout),
        [self = shared_from_this()](const StatusOr<cluster::ClusterMapPtr>& map) {
          if (map.ok()) return self->OnMap(**map);
          self->done_(Annotate(map.status(), "cannot confirm the list of replicas"));
        });
  }

 private:
  // How long nodes get to delete their former replicas.
  static constexpr std::chrono::seconds kDeletionWait{10};

  void OnMap(const cluster::ClusterMap& map) {
    std::set<GroupId> unrelated = {kPlacementGroup};
    const cluster::CollectionInfo* owner = nullptr;
    for (const auto& [name, collection] : map.collections) {
      if (collection.FindShard(shard_) != nullptr) owner = &collection;
      for (const cluster::ShardInfo* shard : collection.AllShards()) {
        if (shard->id != shard_) unrelated.insert(GroupOf(shard->id));
      }
    }
    // The feeds may have copied the data to shards that the caller does not know of.
    if (owner == nullptr || owner->IsSource(shard_) || owner->IsTarget(shard_)) {
      return done_(MakeError(Reason::kUnavailable,
                             fmt::format("shard {} is being split or merged", shard_.value())));
    }
    // The map does not say whose a former shard was, so it may have been a source of this one.
    for (const cluster::Tombstone& removed : map.tombstones) {
      if (unrelated.contains(removed.group) || HasFailed(removed.node)) continue;
      if (core_.clock().Now() < wait_end_) {
        core_.timers().RunAfter(kReplicaRetryDelay, [self = shared_from_this()] { self->Run(); });
        return;
      }
      AddFailure({removed.replica, removed.node},
                 fmt::format("the node has not yet deleted its former replica of shard {}",
                             removed.group.value()));
    }
    for (const cluster::ShardReplica& replica : owner->FindShard(shard_)->Copies()) {
      const bool is_reported =
          std::any_of(report_.replicas.begin(), report_.replicas.end(),
                      [&](const auto& other) { return other.info.replica == replica.replica; });
      if (!is_reported) AddFailure(replica, "the replica was added during the compaction");
    }
    CompactNodes(map);
  }

  // Any worker may have hosted the data, and only it knows what is left of that.
  void CompactNodes(const cluster::ClusterMap& map) {
    std::vector<cluster::ShardReplica> nodes;
    for (const cluster::NodeInfo& node : map.nodes) {
      if (node.roles.worker && node.state != cluster::NodeState::kRemoved && !HasFailed(node.node))
        nodes.push_back({ReplicaId(), node.node});
    }
    if (nodes.empty() || !IsEnabled(kNodeCompaction, map.cluster_version))
      return done_(std::move(report_));
    CallAllReplicas<CompactReport>(core_, std::move(nodes), &cluster::WorkerApi::Compact,
                                   {{}, read_, {}},
                                   [self = shared_from_this()](const CompactReport& of_nodes) {
                                     for (const CompactReport::Replica& node : of_nodes.replicas) {
                                       if (!node.result.ok())
                                         self->report_.replicas.push_back(node);
                                     }
                                     self->done_(std::move(self->report_));
                                   });
  }

  bool HasFailed(NodeId node) const {
    return std::any_of(report_.replicas.begin(), report_.replicas.end(), [&](const auto& replica) {
      return replica.info.node == node && !replica.result.ok();
    });
  }
  void AddFailure(const cluster::ShardReplica& replica, std::string_view message) {
    report_.replicas.push_back({replica, MakeError(Reason::kUnavailable, message)});
  }

  Core& core_;
  const ShardId shard_;
  const cluster::ReadOptions read_;
  const TimePoint wait_end_;
  CompactReport report_;
  Responder<CompactReport> done_;
};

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
  auto on_compacted = [&core, shard = shard_, read,
                       reply = std::get<Callback<CompactReport>>(std::move(reply_))](
                          CompactReport report) mutable {
    std::make_shared<ErasureCheck>(&core, shard, read, std::move(report), std::move(reply))->Run();
  };
  CallAllReplicas<CompactReport>(core, part.shard().Copies(), &cluster::WorkerApi::Compact,
                                 {part.Route(), read, marker_index}, std::move(on_compacted));
}

}  // namespace vectron::gateway
