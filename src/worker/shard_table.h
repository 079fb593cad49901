#pragma once

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "cluster/placement_api.h"
#include "model/collection.h"
#include "model/payload/filter_ref.h"
#include "shard/shard.h"

namespace vectron::worker {

// The part that the cluster map gives a shard in a resharding (model/resharding.h).
enum class ReshardingRole : uint8_t { kNone, kTarget, kSource, kSwitchingSource };

// A shard replica that is serving on this node, with its metadata from one version of the cluster
// map (the cluster's collections, shards and replica locations). Immutable: when that metadata
// changes, a new HostedShard replaces the old one. A running request keeps its HostedShard alive.
struct HostedShard {
  // If `info.range` differs from the hash range in the shard's descriptor, use the latter.
  cluster::ShardInfo info;
  ReplicaId replica;
  std::shared_ptr<const CollectionConfig> collection;
  std::shared_ptr<shard::Shard> shard;
  ReshardingRole role = ReshardingRole::kNone;
  model::Expiry expiry = {};
  bool is_read_only = false;  // The collection is a mirror (model/standby.h).

  GroupId group() const { return GroupOf(info.id); }
  bool is_resharding() const { return role != ReshardingRole::kNone; }
  // Whether this is a source that may have lost its seal in a salvage or an unsafe recovery, so
  // that its targets may be serving already.
  bool MayHaveLostSeal(const shard::AppliedState& state) const {
    if (role != ReshardingRole::kSwitchingSource) return false;
    return state.resharding.feed_start() == 0 ||
           std::any_of(info.replicas.begin(), info.replicas.end(),
                       [](const auto& voter) { return voter.recovered_from != ReplicaId(); });
  }
  // Like state.CheckOwnsRange(), but also returns UNAVAILABLE until such a source is sealed again.
  Status CheckOwnsRange(const shard::AppliedState& state) const {
    VECTRON_RETURN_IF_ERROR(state.CheckOwnsRange());
    if (!MayHaveLostSeal(state)) return OkStatus();
    return MakeError(Reason::kUnavailable, "the shard is being split or merged");
  }
  // Returns true while a vector field is being added or removed, that is, while the cluster map and
  // the shard list different vector fields.
  bool IsChangingVectorFields() const {
    const shard::AppliedState state = shard->applied();
    // The cluster map version of the last metadata change that the shard has applied.
    const uint64_t applied = state.fence.version();
    const shard::ShardDescriptorPtr& descriptor = state.descriptor;
    return descriptor != nullptr && applied != info.fence.version() &&
           WithDesiredVectorFields(*descriptor, collection->vectors, applied, info.fence.version(),
                                   UINT64_MAX) != *descriptor;
  }
};
using HostedShardPtr = std::shared_ptr<const HostedShard>;

// The serving shards by id, for request lookup. Thread-safe.
class ShardTable {
 public:
  // Returns null if the shard is not serving on this node.
  HostedShardPtr Find(ShardId shard) const {
    MutexLock lock(mutex_);
    const auto found = shards_.find(shard);
    return found == shards_.end() ? nullptr : found->second;
  }

  void Put(HostedShardPtr shard) {
    MutexLock lock(mutex_);
    shards_.insert_or_assign(shard->info.id, std::move(shard));
  }

  void Remove(ShardId shard) {
    HostedShardPtr removed;  // destroyed after the lock is released
    MutexLock lock(mutex_);
    const auto found = shards_.find(shard);
    if (found == shards_.end()) return;
    removed = std::move(found->second);
    shards_.erase(found);
  }

  std::vector<HostedShardPtr> All() const {
    MutexLock lock(mutex_);
    std::vector<HostedShardPtr> all;
    all.reserve(shards_.size());
    for (const auto& [id, shard] : shards_) all.push_back(shard);
    return all;
  }

 private:
  mutable Mutex mutex_;
  absl::flat_hash_map<ShardId, HostedShardPtr> shards_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::worker
