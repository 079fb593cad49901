#include "gateway/replica_selector.h"

#include <tuple>
#include <utility>

namespace vectron::gateway {
namespace {

// The weight of a new sample in a node's average latency is 1 / kLatencySmoothing.
constexpr int kLatencySmoothing = 8;
// A read goes to a remote node instead of the local one only if the remote node is this many times
// faster.
constexpr int kRemoteSpeedupMin = 2;

bool IsServing(const cluster::ShardReplica& replica) {
  return replica.state != cluster::ReplicaState::kJoining;
}

}  // namespace

uint64_t ReplicaSelector::NewRankingSeed() {
  MutexLock lock(mutex_);
  return random_.Next();
}

// Rendezvous hashing (Thaler and Ravishankar, 1998): over many rankings, each replica of a shard is
// first equally often.
size_t ReplicaSelector::Preferred(const std::vector<cluster::ShardReplica>& replicas,
                                  uint64_t ranking) const {
  const auto rank = [&](const cluster::ShardReplica& replica) {
    return std::tuple(IsServing(replica), replica.node == self_,
                      Random(ranking + replica.node.value()).Next());
  };
  size_t best = 0;
  for (size_t i = 1; i < replicas.size(); ++i) {
    if (rank(replicas[i]) > rank(replicas[best])) best = i;
  }
  return best;
}

size_t ReplicaSelector::Choose(const std::vector<cluster::ShardReplica>& replicas, uint64_t ranking,
                               TimePoint now) {
  const size_t preferred = Preferred(replicas, ranking);
  MutexLock lock(mutex_);
  const Duration latency = loads_[replicas[preferred].node].latency;
  if (latency < kBusyLatency) return preferred;
  // The preferred replica still gets a share of the reads, so its average stays current.
  const size_t other = random_.Below(replicas.size());
  if (other == preferred || !IsServing(replicas[other])) return preferred;
  if (replicas[preferred].node != self_) return other;
  NodeLoad& load = loads_[replicas[other].node];
  if (now >= load.probe_due) {
    // The remote node's average is outdated. Until that node responds, assume that it is as busy as
    // the local node, so that a node that hangs gets only the probes.
    load = {.latency = latency, .probe_due = now + kProbeInterval, .is_probing = true};
    return other;
  }
  return kRemoteSpeedupMin * load.latency < latency ? other : preferred;
}

void ReplicaSelector::Record(NodeId node, TimePoint sent, TimePoint now) {
  MutexLock lock(mutex_);
  NodeLoad& load = loads_[node];
  const Duration sample = now - sent;
  load.latency = std::exchange(load.is_probing, false)
                     ? sample
                     : load.latency + (sample - load.latency) / kLatencySmoothing;
  load.probe_due = now + kProbeInterval;
}

}  // namespace vectron::gateway
