#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/mutex.h"
#include "cluster/placement_api.h"

namespace vectron::worker::testing {

// A fake placement driver whose cluster map the test controls. It records workers' requests. Like
// the real driver, it finalizes a membership change when the shard's leader reports the new
// conf_version, and keeps a removed replica's tombstone until the node has destroyed the replica.
// Thread-safe.
class FakePlacement : public cluster::PlacementApi {
 public:
  explicit FakePlacement(std::string cluster_id = "c1") { map_.cluster_id = cluster_id; }

  // Replaces the collections and notifies watchers.
  void SetCollections(std::vector<cluster::CollectionInfo> collections) {
    UpdateMap([&](cluster::ClusterMap* map) {
      std::set<cluster::Tombstone> removed = ReplicasOf(*map);
      map->collections.clear();
      for (cluster::CollectionInfo& info : collections) {
        const std::string name = info.config.name;
        map->collections.emplace(name, std::move(info));
      }
      for (const cluster::Tombstone& replica : ReplicasOf(*map)) removed.erase(replica);
      // A replica gets no tombstone if a new replica takes over its data in an unsafe recovery.
      for (const auto& [name, info] : map->collections) {
        for (const cluster::ShardInfo& shard : info.shards) {
          for (const cluster::ShardReplica& replica : shard.replicas) {
            removed.erase({GroupOf(shard.id), replica.recovered_from, replica.node});
          }
        }
      }
      map->tombstones.insert(map->tombstones.end(), removed.begin(), removed.end());
    });
  }

  // AddReplica and RemoveReplica change the shard's desired members and increment its conf_version.
  void AddReplica(ShardId shard, ReplicaId replica, NodeId node) {
    ChangeMembers(shard, [&](std::vector<cluster::ShardReplica>* replicas) {
      replicas->push_back({replica, node, cluster::ReplicaState::kJoining});
    });
  }
  void RemoveReplica(ShardId shard, ReplicaId replica) {
    ChangeMembers(shard, [&](std::vector<cluster::ShardReplica>* replicas) {
      for (cluster::ShardReplica& existing : *replicas) {
        if (existing.replica == replica) existing.state = cluster::ReplicaState::kLeaving;
      }
    });
  }

  // While down, every call fails.
  void SetDown(bool down) {
    MutexLock lock(mutex_);
    down_ = down;
  }
  // Stops notifying watchers.
  void PauseWatches() {
    MutexLock lock(mutex_);
    watches_paused_ = true;
  }
  // Simulates the placement driver losing all worker registrations.
  void ClearRegistrations() {
    MutexLock lock(mutex_);
    registered_.clear();
  }
  // Adds the leader transfer to the next heartbeat response.
  void RequestTransfer(const cluster::LeaderTransfer& transfer) {
    MutexLock lock(mutex_);
    transfers_.push_back(transfer);
  }

  int register_count() const {
    MutexLock lock(mutex_);
    return register_count_;
  }
  cluster::RegisterRequest last_register() const {
    MutexLock lock(mutex_);
    return last_register_;
  }
  cluster::HeartbeatRequest last_heartbeat() const {
    MutexLock lock(mutex_);
    return last_heartbeat_;
  }
  int heartbeat_count() const {
    MutexLock lock(mutex_);
    return heartbeat_count_;
  }
  uint64_t map_version() const {
    MutexLock lock(mutex_);
    return map_.version;
  }
  cluster::ClusterMap map() const {
    MutexLock lock(mutex_);
    return map_;
  }
  // Returns true if all membership changes are complete and all removed replicas are destroyed.
  bool IsSettled() const {
    MutexLock lock(mutex_);
    bool is_settled = map_.tombstones.empty();
    for (const auto& [name, collection] : map_.collections) {
      for (const cluster::ShardInfo& shard : collection.shards) {
        for (const cluster::ShardReplica& replica : shard.replicas) {
          is_settled &= replica.state == cluster::ReplicaState::kMember;
        }
      }
    }
    return is_settled;
  }

  void CreateCollection(cluster::CollectionSettings, Deadline,
                        Callback<cluster::CollectionInfo> done) override {
    done(Unsupported());
  }
  void DropCollection(std::string, Deadline, Callback<bool> done) override { done(Unsupported()); }
  void GetMap(Deadline, Callback<cluster::ClusterMapPtr> done) override {
    StatusOr<cluster::ClusterMapPtr> map = DownError();
    {
      MutexLock lock(mutex_);
      if (!down_) map = std::make_shared<cluster::ClusterMap>(map_);
    }
    done(std::move(map));
  }
  void WatchMap(uint64_t known_version, Deadline, Callback<cluster::ClusterMapPtr> done) override {
    StatusOr<cluster::ClusterMapPtr> map = DownError();
    {
      MutexLock lock(mutex_);
      if (!down_ && (watches_paused_ || map_.version <= known_version)) {
        watchers_.push_back(std::move(done));
        return;
      }
      if (!down_) map = std::make_shared<cluster::ClusterMap>(map_);
    }
    done(std::move(map));
  }
  void ChangeCluster(cluster::ClusterChange, Deadline, Callback<uint64_t> done) override {
    done(Unsupported());
  }
  void Register(cluster::RegisterRequest request, Deadline,
                Callback<cluster::RegisterResponse> done) override {
    StatusOr<cluster::RegisterResponse> response = DownError();
    {
      MutexLock lock(mutex_);
      ++register_count_;
      last_register_ = request;
      if (!request.cluster_id.empty() && request.cluster_id != map_.cluster_id) {
        response = InvalidArgument("the worker's data directory belongs to another cluster");
      } else if (!down_) {
        registered_.insert(request.node);
        response = cluster::RegisterResponse{request.node, map_.cluster_id};
      }
    }
    done(std::move(response));
  }
  void Heartbeat(cluster::HeartbeatRequest request,
                 Callback<cluster::HeartbeatResponse> done) override {
    StatusOr<cluster::HeartbeatResponse> response = DownError();
    bool needs_update = false;
    {
      MutexLock lock(mutex_);
      if (!down_ && !registered_.contains(request.node)) {
        response = InvalidArgument("not registered");
      } else if (!down_) {
        ++heartbeat_count_;
        last_heartbeat_ = request;
        needs_update = RequiresMapUpdate(request);
        response = cluster::HeartbeatResponse{map_.version, std::exchange(transfers_, {})};
      }
    }
    if (needs_update) UpdateMap([&](cluster::ClusterMap* map) { ApplyHeartbeat(request, map); });
    done(std::move(response));
  }
  void GetStatus(Deadline, Callback<cluster::ClusterStatus> done) override { done(Unsupported()); }

 private:
  static Status DownError() {
    return MakeError(Reason::kUnavailable, "the placement driver is down");
  }
  static Status Unsupported() {
    return MakeError(Reason::kUnsupported, "workers do not use this call");
  }

  static std::set<cluster::Tombstone> ReplicasOf(const cluster::ClusterMap& map) {
    std::set<cluster::Tombstone> replicas;
    for (const auto& [name, collection] : map.collections) {
      for (const cluster::ShardInfo& shard : collection.shards) {
        for (const auto& replica : shard.replicas) {
          replicas.insert({GroupOf(shard.id), replica.replica, replica.node});
        }
      }
    }
    return replicas;
  }

  static cluster::ShardInfo* Find(ShardId shard, cluster::ClusterMap* map) {
    for (auto& [name, collection] : map->collections) {
      for (cluster::ShardInfo& info : collection.shards) {
        if (info.id == shard) return &info;
      }
    }
    return nullptr;
  }

  void UpdateMap(const std::function<void(cluster::ClusterMap*)>& change) {
    std::vector<Callback<cluster::ClusterMapPtr>> watchers;
    cluster::ClusterMapPtr map;
    {
      MutexLock lock(mutex_);
      change(&map_);
      ++map_.version;
      map = std::make_shared<cluster::ClusterMap>(map_);
      if (!watches_paused_) watchers.swap(watchers_);
    }
    for (auto& watcher : watchers) watcher(map);
  }

  void ChangeMembers(ShardId shard,
                     const std::function<void(std::vector<cluster::ShardReplica>*)>& change) {
    UpdateMap([&](cluster::ClusterMap* map) {
      cluster::ShardInfo* info = Find(shard, map);
      VECTRON_CHECK(info != nullptr);
      change(&info->replicas);
      ++info->epoch.conf_version;
    });
  }

  static bool CompletesMembershipChange(const cluster::ReplicaReport& report,
                                        const cluster::ShardInfo* info) {
    return info != nullptr && report.is_leader && report.conf_version == info->epoch.conf_version &&
           std::any_of(info->replicas.begin(), info->replicas.end(), [](const auto& replica) {
             return replica.state != cluster::ReplicaState::kMember;
           });
  }

  bool RequiresMapUpdate(const cluster::HeartbeatRequest& request)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return !request.destroyed.empty() ||
           std::any_of(request.replicas.begin(), request.replicas.end(), [&](const auto& report) {
             return CompletesMembershipChange(report, Find(report.shard, &map_));
           });
  }

  static void ApplyHeartbeat(const cluster::HeartbeatRequest& request, cluster::ClusterMap* map) {
    for (const cluster::Tombstone& destroyed : request.destroyed)
      std::erase(map->tombstones, destroyed);
    for (const cluster::ReplicaReport& report : request.replicas) {
      cluster::ShardInfo* info = Find(report.shard, map);
      if (!CompletesMembershipChange(report, info)) continue;
      std::vector<cluster::ShardReplica> members;
      for (cluster::ShardReplica replica : info->replicas) {
        if (replica.state == cluster::ReplicaState::kLeaving) {
          map->tombstones.push_back({GroupOf(info->id), replica.replica, replica.node});
          continue;
        }
        replica.state = cluster::ReplicaState::kMember;
        members.push_back(replica);
      }
      info->replicas = std::move(members);
    }
  }

  mutable Mutex mutex_;
  cluster::ClusterMap map_ ABSL_GUARDED_BY(mutex_);
  bool down_ ABSL_GUARDED_BY(mutex_) = false;
  bool watches_paused_ ABSL_GUARDED_BY(mutex_) = false;
  std::set<NodeId> registered_ ABSL_GUARDED_BY(mutex_);
  int register_count_ ABSL_GUARDED_BY(mutex_) = 0;
  int heartbeat_count_ ABSL_GUARDED_BY(mutex_) = 0;
  cluster::RegisterRequest last_register_ ABSL_GUARDED_BY(mutex_);
  cluster::HeartbeatRequest last_heartbeat_ ABSL_GUARDED_BY(mutex_);
  std::vector<cluster::LeaderTransfer> transfers_ ABSL_GUARDED_BY(mutex_);
  std::vector<Callback<cluster::ClusterMapPtr>> watchers_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::worker::testing
