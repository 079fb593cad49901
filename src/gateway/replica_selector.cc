#include "gateway/replica_selector.h"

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

// Prefers serving replicas over joining ones, and then the local replica over remote ones. Breaks
// ties by rendezvous hashing (Thaler and Ravishankar, 1998) of `ranking_seed` and the node id, so
// that over many seeds, each of the tied replicas is chosen equally often.
size_t ReplicaSelector::Preferred(const cluster::ShardInfo& shard, uint64_t ranking_seed) const {
  const auto rank = [&](const cluster::ShardReplica& replica) {
    return std::tuple(IsServing(replica), replica.node == self_,
                      Random(ranking_seed + replica.node.value()).Next());
  };
  size_t best = 0;
  for (size_t i = 1; i < shard.copy_count(); ++i) {
    if (rank(shard.copy(i)) > rank(shard.copy(best))) best = i;
  }
  return best;
}

size_t ReplicaSelector::Choose(const cluster::ShardInfo& shard, uint64_t ranking_seed,
                               TimePoint now) {
  const size_t preferred = Preferred(shard, ranking_seed);
  MutexLock lock(mutex_);
  const Duration latency = loads_[shard.copy(preferred).node].latency;
  if (latency < kBusyLatency) return preferred;
  // The preferred replica is busy, so consider a random replica instead. The random choice includes
  // the preferred replica, so that it still gets some reads and its average latency stays current.
  const size_t other = random_.Below(shard.copy_count());
  if (other == preferred || !IsServing(shard.copy(other))) return preferred;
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

}  // namespace vectron::gateway
