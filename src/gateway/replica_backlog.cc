#include "gateway/replica_backlog.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <memory>
#include <utility>

#include "base/retry_window.h"
#include "base/task.h"

namespace vectron::gateway {
namespace {

// A replica that takes longer to report its statistics counts as down.
constexpr std::chrono::seconds kReplicaStatsTimeout{1};

// The replica responds once it has applied `min_index`.
void RequestReplicaStats(Core& core, const cluster::ShardInfo& shard, NodeId node,
                         LogIndex min_index, Deadline deadline,
                         Callback<cluster::CountResponse> done) {
  cluster::WorkerApi* const worker = core.options().find_worker(node);
  if (worker == nullptr) return done(MakeError(Reason::kUnavailable, "the node is unknown"));
  worker->Count({.route = {shard.id, shard.epoch.version},
                 .read = {.consistency = Consistency::kSession,
                          .min_index = min_index,
                          .deadline = deadline}},
                std::move(done));
}

struct ReplicaStats {
  const cluster::ShardInfo* shard = nullptr;
  cluster::ShardReplica replica;
  LogIndex min_index = {};  // Nonzero if it was found to lag behind another replica.
  StatusOr<ShardStats> stats{};

  // Whether it has given no statistics, although it is up and is going to serve searches.
  bool IsCatchingUp() const {
    if (stats.ok()) return false;
    const Reason reason = ReasonOf(stats.status());
    if (reason == Reason::kShardNotFound) return replica.state == cluster::ReplicaState::kJoining;
    const ErrorDetails details = DetailsOf(stats.status());
    return min_index != LogIndex() || reason == Reason::kStarting ||
           reason == Reason::kOverloaded ||
           std::any_of(details.begin(), details.end(),
                       [](const auto& detail) { return detail.first == kRecoveringDetail; });
  }
};

// Sets the `stats` of all `replicas` in parallel.
void RequestAllStats(Core& core, const std::vector<ReplicaStats*>& replicas, Deadline deadline,
                     Callback<bool> done) {
  if (replicas.empty()) return done(true);
  const TimePoint now = core.clock().Now();
  deadline = now + std::min<Duration>((deadline - now) / 2, kReplicaStatsTimeout);
  struct Pending {
    std::atomic<size_t> count;
    Callback<bool> done;
  };
  const auto pending = std::make_shared<Pending>();
  pending->count = replicas.size();
  pending->done = std::move(done);
  for (ReplicaStats* each : replicas) {
    RequestReplicaStats(core, *each->shard, each->replica.node, each->min_index, deadline,
                        [pending, each](StatusOr<cluster::CountResponse> response) {
                          if (response.ok()) {
                            each->stats = std::move(response->stats);
                          } else {
                            each->stats = response.status();
                          }
                          if (--pending->count == 0) pending->done(true);
                        });
  }
}

// Combines the counts of one shard's `replicas` in `all`.
void CombineBacklogs(const std::vector<ReplicaStats>& replicas, ShardStats* all) {
  uint64_t vector_count = all->indexed_vector_count + all->unindexed_vector_count;
  uint64_t indexed_count = UINT64_MAX;
  bool is_catching_up = false;
  for (const ReplicaStats& each : replicas) {
    is_catching_up |= each.IsCatchingUp();
    if (!each.stats.ok()) continue;
    const ShardStats& stats = *each.stats;
    vector_count = std::max(vector_count, stats.indexed_vector_count);
    indexed_count = std::min(indexed_count, stats.indexed_vector_count);
    all->unindexed_vector_count =
        std::max(all->unindexed_vector_count, stats.unindexed_vector_count);
    all->unindexed_payload_count =
        std::max(all->unindexed_payload_count, stats.unindexed_payload_count);
  }
  if (is_catching_up && vector_count > 0) {
    all->unindexed_vector_count = std::max<uint64_t>(all->unindexed_vector_count, 1);
    --vector_count;
  }
  all->indexed_vector_count = std::min(indexed_count, vector_count);
}

Task<std::vector<ReportedShard>> AskAllReplicas(Core* core, std::vector<ReportedShard> shards,
                                                Deadline deadline) {
  std::vector<std::vector<ReplicaStats>> replicas(shards.size());
  std::vector<ReplicaStats*> asked;
  const auto ask = [&](auto done) { RequestAllStats(*core, asked, deadline, std::move(done)); };
  for (size_t i = 0; i < shards.size(); ++i) {
    for (const cluster::ShardReplica& replica : shards[i].info.Copies())
      replicas[i].push_back({&shards[i].info, replica});
    for (ReplicaStats& each : replicas[i]) {
      if (each.replica.node == shards[i].node) {
        each.stats = shards[i].stats;
      } else {
        asked.push_back(&each);
      }
    }
  }
  (co_await AwaitCall<bool>(ask)).IgnoreError();

  // A replica may have no backlog only because it has not applied the last writes yet.
  asked.clear();
  for (std::vector<ReplicaStats>& of_shard : replicas) {
    LogIndex newest;
    for (const ReplicaStats& each : of_shard) {
      if (each.stats.ok()) newest = std::max(newest, each.stats->applied);
    }
    for (ReplicaStats& each : of_shard) {
      if (!each.stats.ok() || each.stats->applied == newest) continue;
      if (each.stats->unindexed_vector_count > 0) continue;
      each.min_index = newest;
      asked.push_back(&each);
    }
  }
  (co_await AwaitCall<bool>(ask)).IgnoreError();
  for (size_t i = 0; i < shards.size(); ++i) CombineBacklogs(replicas[i], &shards[i].stats);
  co_return std::move(shards);
}

}  // namespace

void IncludeBacklogOfAllReplicas(Core* core, std::vector<ReportedShard> shards, Deadline deadline,
                                 Callback<std::vector<ReportedShard>> done) {
  AskAllReplicas(core, std::move(shards), deadline).Start(std::move(done));
}

void CheckBacklogsAfterSearch(Core* core, const cluster::ShardInfo& shard, NodeId node,
                              uint64_t work_used) {
  if (shard.copy_count() == 1) return;
  const TimePoint now = core->clock().Now();
  for (const NodeId due : core->replica_selector().TakeDueChecks(shard, node, work_used, now)) {
    // No request waits for the response, so it can arrive after the gateway has been destroyed.
    RequestReplicaStats(*core, shard, due, LogIndex(), now + kReplicaStatsTimeout,
                        [selector = core->shared_replica_selector(), id = shard.id, due,
                         now](const StatusOr<cluster::CountResponse>& response) {
                          if (response.ok()) selector->RecordBacklog(id, due, response->stats, now);
                        });
  }
}

}  // namespace vectron::gateway
