#include "gateway/replica_selector.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace vectron::gateway {
namespace {

// The weight of a new sample in a node's average latency is 1 / kLatencySmoothing.
constexpr int kLatencySmoothing = 8;
// A read goes to a remote node instead of the local one only if the remote node is more than this
// many times as fast.
constexpr int kRemoteSpeedupMin = 2;

bool IsServing(const cluster::ShardReplica& replica) {
  return replica.state != cluster::ReplicaState::kJoining;
}

}  // namespace

uint64_t ReplicaSelector::NewRankingSeed() {
  MutexLock lock(mutex_);
  return random_.Next();
}

bool ReplicaSelector::IsIndexing(ShardId shard, NodeId node, TimePoint now) const {
  if (backlogs_.empty()) return false;
  const auto found = backlogs_.find(std::pair(shard, node));
  return found != backlogs_.end() && now < found->second.indexing_until;
}

// Prefers serving replicas over joining ones, then indexed over indexing ones, and then the local
// replica over remote ones. Breaks ties by rendezvous hashing (Thaler and Ravishankar, 1998) of
// `ranking_seed` and the node id, so that over many seeds, each of the tied replicas is chosen
// equally often.
size_t ReplicaSelector::Preferred(const cluster::ShardInfo& shard, uint64_t ranking_seed,
                                  TimePoint now) const {
  size_t best = 0;
  std::tuple<bool, bool, bool, uint64_t> best_rank;
  for (size_t i = 0; i < shard.copy_count(); ++i) {
    const cluster::ShardReplica& replica = shard.copy(i);
    const std::tuple rank(IsServing(replica), !IsIndexing(shard.id, replica.node, now),
                          replica.node == self_,
                          Random(ranking_seed + replica.node.value()).Next());
    if (rank <= best_rank) continue;
    best = i;
    best_rank = rank;
  }
  return best;
}

size_t ReplicaSelector::Choose(const cluster::ShardInfo& shard, uint64_t ranking_seed,
                               TimePoint now) {
  MutexLock lock(mutex_);
  const size_t preferred = Preferred(shard, ranking_seed, now);
  const Duration latency = loads_[shard.copy(preferred).node].latency;
  if (latency < kBusyLatency) return preferred;
  // The preferred replica is busy, so consider a random replica instead. The random choice includes
  // the preferred replica, so that it still gets some reads and its average latency stays current.
  const size_t other = random_.Below(shard.copy_count());
  if (other == preferred || !IsServing(shard.copy(other))) return preferred;
  if (IsIndexing(shard.id, shard.copy(other).node, now) &&
      !IsIndexing(shard.id, shard.copy(preferred).node, now)) {
    return preferred;
  }
  if (shard.copy(preferred).node != self_) return other;
  NodeLoad& load = loads_[shard.copy(other).node];
  if (now >= load.probe_due) {
    // The remote node's average latency is outdated, so send it this read as a probe. Until it
    // responds, assume that it is as slow as the local node. If the remote node hangs, it therefore
    // gets only one read per kProbeInterval.
    load = {.latency = latency, .probe_due = now + kProbeInterval, .is_probing = true};
    return other;
  }
  return kRemoteSpeedupMin * load.latency < latency ? other : preferred;
}

void ReplicaSelector::RecordLatency(NodeId node, TimePoint sent, TimePoint now) {
  MutexLock lock(mutex_);
  NodeLoad& load = loads_[node];
  const Duration sample = now - sent;
  load.latency = std::exchange(load.is_probing, false)
                     ? sample
                     : load.latency + (sample - load.latency) / kLatencySmoothing;
  load.probe_due = now + kProbeInterval;
}

std::vector<NodeId> ReplicaSelector::TakeDueChecks(const cluster::ShardInfo& shard, NodeId node,
                                                   uint64_t work_used, TimePoint now) {
  MutexLock lock(mutex_);
  if (!backlogs_.empty() && now >= backlog_cleanup_due_) {
    backlog_cleanup_due_ = now + kBacklogLifetime;
    absl::erase_if(backlogs_, [now](const auto& entry) {
      return now >= std::max(entry.second.check_due, entry.second.indexing_until);
    });
  }
  std::vector<NodeId> due;
  for (size_t i = 0; i < shard.copy_count(); ++i) {
    const NodeId each = shard.copy(i).node;
    // An indexing replica gets no searches that could show when it has finished.
    const bool was_expensive = each == node && work_used >= kExpensiveSearchWork;
    if (!was_expensive && !IsIndexing(shard.id, each, now)) continue;
    Backlog& backlog = backlogs_[std::pair(shard.id, each)];
    if (now < backlog.check_due) continue;
    backlog.check_due = now + kBacklogCheckInterval;
    due.push_back(each);
  }
  return due;
}

void ReplicaSelector::RecordBacklog(ShardId shard, NodeId node, const ShardStats& stats,
                                    TimePoint requested_at) {
  const bool is_indexing =
      std::max(stats.unindexed_vector_count, stats.unindexed_payload_count) > kIndexingBacklogMin;
  MutexLock lock(mutex_);
  backlogs_[std::pair(shard, node)].indexing_until =
      is_indexing ? requested_at + kBacklogLifetime : TimePoint();
}

}  // namespace vectron::gateway
